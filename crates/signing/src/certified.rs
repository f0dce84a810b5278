//! The identity in a verified device certificate, as a node or edge passes it on: `Certificate ISSUER,.../ISSUED/DEVICE`.
//!
//! It is no proof in itself. The device port removes it from requests, and nodes accept it only from edges.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tidegate_model::{ProductTrust, PublicKey, Timestamp};

use crate::credential::Unproven;

const SCHEME: &str = "Certificate ";

/// What a certificate states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedDevice {
    /// The SHA-256 of the public key of each CA in its chain. A product must list one of them, and have revoked none.
    pub issuers: Vec<PublicKey>,
    /// The start of its validity.
    pub issued_at: Timestamp,
    /// Its common name.
    pub device: String,
}

impl CertifiedDevice {
    /// Whether an `Authorization` value has this scheme.
    #[must_use]
    pub fn is_claimed_by(authorization: &[u8]) -> bool {
        authorization.trim_ascii_start().starts_with(SCHEME.as_bytes())
    }

    /// The `Authorization` value.
    #[must_use]
    pub fn to_authorization(&self) -> String {
        let issuers = Vec::from_iter(self.issuers.iter().map(PublicKey::to_string)).join(",");
        format!("{SCHEME}{issuers}/{}/{}", self.issued_at.as_millis(), URL_SAFE_NO_PAD.encode(&self.device))
    }

    /// Reads that value.
    #[must_use]
    pub fn from_authorization(authorization: &str) -> Option<Self> {
        let mut fields = authorization.strip_prefix(SCHEME)?.split('/');
        Some(Self {
            issuers: fields
                .next()?
                .split(',')
                .map(|pin| hex::FromHex::from_hex(pin).ok().map(PublicKey))
                .collect::<Option<_>>()?,
            issued_at: Timestamp::from_millis(fields.next()?.parse().ok()?),
            device: String::from_utf8(URL_SAFE_NO_PAD.decode(fields.next()?).ok()?).ok()?,
        })
    }

    /// Checks it against a product's issuers and revocations. `device` is `None` if the request names none.
    ///
    /// # Errors
    /// [`Unproven`].
    pub fn check(&self, trust: &ProductTrust, device: Option<&str>) -> Result<(), Unproven> {
        match trust.revoked_devices.get(&self.device) {
            _ if device.is_some_and(|device| device != self.device) => Err(Unproven::OtherDevice),
            _ if self.issuers.iter().any(|ca| trust.revoked_issuers.contains(ca)) => Err(Unproven::Revoked("issuer")),
            _ if !self.issuers.iter().any(|ca| trust.issuers.contains(ca)) => Err(Unproven::UnknownIssuer),
            Some(until) if self.issued_at <= *until => Err(Unproven::Revoked("device")),
            Some(_) | None => Ok(()),
        }
    }
}
