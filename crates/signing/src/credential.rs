//! Device credentials, format 1: `tgd1.PRODUCT/BATCH/ISSUED/DEVICE/PROOF`. `docs/reference/device-identity.md` specifies it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{ED25519, UnparsedPublicKey};
use tidegate_model::limits::DEVICE_KEY_BYTES_MAX;
use tidegate_model::{ProductTrust, PublicKey, Span, Timestamp};

use crate::key::SigningKey;

/// It is signed too, and no TUF metadata begins with it, so one key can sign both.
const PREFIX: &str = "tgd1.";
/// The proof begins with this many bytes of the issuer's key. They are whole base64 groups.
const HINT_BYTES: usize = 6;
const HINT_CHARS: usize = 8;
const PROOF_CHARS: usize = 94;
/// A credential from further in the future is refused, because it would outlive a revocation.
const CLOCK_SKEW_MAX: Span = Span::from_secs(60);

/// What an issuer states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claims<'a> {
    /// The product's id.
    pub product: &'a str,
    /// The batch's id.
    pub batch: &'a str,
    /// When it was first issued. A renewal keeps this time, so that it cannot escape a revocation.
    pub issued_at: Timestamp,
    /// The device key.
    pub device: &'a str,
}

impl Claims<'_> {
    /// The text that the issuer signs.
    #[must_use]
    pub fn message(&self) -> String {
        format!("{PREFIX}{}/{}/{}/{}", self.product, self.batch, self.issued_at.as_millis(), URL_SAFE_NO_PAD.encode(self.device))
    }

    /// The credential, given the signature of [`Self::message`].
    #[must_use]
    pub fn with_signature(&self, issuer: PublicKey, signature: &[u8]) -> String {
        format!("{}/{}", self.message(), URL_SAFE_NO_PAD.encode([&issuer.0[..HINT_BYTES], signature].concat()))
    }

    /// The credential.
    #[must_use]
    pub fn sign(&self, issuer: &SigningKey) -> String {
        self.with_signature(issuer.public(), &issuer.sign(self.message().as_bytes()))
    }
}

/// Why a device has not proven its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages document the variants")]
pub enum Unproven {
    #[error(
        "no valid device credential or token was sent; put one in the Authorization header, or present an X.509 v3 client certificate from a trusted CA"
    )]
    Missing,
    #[error(
        "the product is private, and no valid device credential or token was sent; give the device one, or let anybody in with `tidegate deploy --public`"
    )]
    Private,
    #[error("the device credential is truncated or malformed; copy it again")]
    Malformed,
    #[error("the device credential is for another product")]
    OtherProduct,
    #[error("the device credential is for another device key; use the key that it was issued for")]
    OtherDevice,
    #[error("the product does not list the credential's issuer; add it with `tidegate credential add-issuer`")]
    UnknownIssuer,
    #[error("the signature of the device credential is invalid; issue a new one")]
    BadSignature,
    #[error("the device credential was issued in the future; correct the issuer's clock and issue a new one")]
    FromFuture,
    #[error("the {0} of this credential was revoked; `tidegate trust status --product PRODUCT` lists the revocations")]
    Revoked(&'static str),
}

/// A parsed credential. Parsing allocates nothing and verifies nothing.
pub struct Credential<'a> {
    message: &'a str,
    product: &'a str,
    batch: &'a str,
    issued_at: Timestamp,
    device: ([u8; DEVICE_KEY_BYTES_MAX], usize),
    hint: [u8; HINT_BYTES],
    signature: &'a str,
}

impl<'a> Credential<'a> {
    /// Parses a secret.
    ///
    /// # Errors
    /// It is another kind of token, or damaged.
    pub fn parse(text: &'a str) -> Result<Self, Unproven> {
        if text.starts_with(PREFIX) { Self::split(text).ok_or(Unproven::Malformed) } else { Err(Unproven::Missing) }
    }

    fn split(text: &'a str) -> Option<Self> {
        let (message, proof) = text.split_at_checked(text.len().checked_sub(PROOF_CHARS + 1)?)?;
        let (hint_text, signature) = proof.strip_prefix('/')?.split_at_checked(HINT_CHARS)?;
        let mut fields = message.strip_prefix(PREFIX)?.splitn(4, '/');
        let (product, batch, issued_at) = (fields.next()?, fields.next()?, Timestamp::from_millis(fields.next()?.parse().ok()?));
        let (mut device, mut hint) = ([0; DEVICE_KEY_BYTES_MAX], [0; HINT_BYTES]);
        let length = URL_SAFE_NO_PAD.decode_slice(fields.next()?, &mut device).ok()?;
        URL_SAFE_NO_PAD.decode_slice(hint_text, &mut hint).ok()?;
        Some(Self { message, product, batch, issued_at, device: (device, length), hint, signature })
    }

    /// What it states.
    #[must_use]
    pub fn claims(&self) -> Claims<'_> {
        let device = str::from_utf8(&self.device.0[..self.device.1]).unwrap_or_default();
        Claims { product: self.product, batch: self.batch, issued_at: self.issued_at, device }
    }

    /// The beginning of its issuer's key.
    #[must_use]
    pub fn issuer_hint(&self) -> [u8; HINT_BYTES] {
        self.hint
    }

    /// Checks everything but the signature, and returns the key that must have made that. `device` is `None` if the request names none.
    ///
    /// # Errors
    /// [`Unproven`].
    pub fn issuer(
        &self,
        trust: &ProductTrust,
        product: &str,
        device: Option<&str>,
        now: Timestamp,
    ) -> Result<PublicKey, Unproven> {
        let (own, is_issuer) = (self.claims().device, |key: &&PublicKey| key.0.starts_with(&self.hint));
        match trust.issuers.iter().find(is_issuer) {
            _ if self.product != product => Err(Unproven::OtherProduct),
            _ if own.is_empty() || device.is_some_and(|device| device != own) => Err(Unproven::OtherDevice),
            None => {
                Err(trust.revoked_issuers.iter().find(is_issuer).map_or(Unproven::UnknownIssuer, |_| Unproven::Revoked("issuer")))
            }
            _ if self.issued_at > now.plus(CLOCK_SKEW_MAX) => Err(Unproven::FromFuture),
            _ if trust.revoked_batches.contains(self.batch) => Err(Unproven::Revoked("batch")),
            _ if trust.revoked_devices.get(own).is_some_and(|until| self.issued_at <= *until) => Err(Unproven::Revoked("device")),
            Some(key) => Ok(*key),
        }
    }

    /// Verifies the signature.
    #[must_use]
    pub fn is_signed_by(&self, issuer: PublicKey) -> bool {
        let verify =
            |signature: Vec<u8>| UnparsedPublicKey::new(&ED25519, issuer.0).verify(self.message.as_bytes(), &signature).is_ok();
        URL_SAFE_NO_PAD.decode(self.signature).is_ok_and(verify)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::BatchId;

    use super::*;

    const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);
    const CLAIMS: Claims<'_> = Claims { product: "pump", batch: "b1", issued_at: NOW, device: "Halle 3/Ö" };

    fn key(seed: u8) -> SigningKey {
        SigningKey::generate(|bytes| bytes.fill(seed)).0
    }

    fn verify(text: &str, change: impl FnOnce(&mut ProductTrust)) -> Result<(), Unproven> {
        let (credential, mut trust) =
            (Credential::parse(text)?, ProductTrust { issuers: [key(1).public()].into(), ..Default::default() });
        change(&mut trust);
        let issuer = credential.issuer(&trust, CLAIMS.product, Some(CLAIMS.device), NOW)?;
        credential.is_signed_by(issuer).then_some(()).ok_or(Unproven::BadSignature)
    }

    #[test]
    fn the_frozen_sample_is_written_and_read() {
        let sample = include_str!("../../../tests/compat/device-credential-1.txt").trim();
        assert_eq!((CLAIMS.sign(&key(1)).as_str(), verify(sample, |_| {})), (sample, Ok(())));
        let longest = Claims { device: &"d".repeat(DEVICE_KEY_BYTES_MAX), ..CLAIMS };
        assert_eq!(Credential::parse(&longest.sign(&key(1))).unwrap().claims(), longest);
    }

    #[test]
    fn each_wrong_claim_is_named() {
        for (claims, seed, cause) in [
            (Claims { product: "lamp", ..CLAIMS }, 1, Unproven::OtherProduct),
            (Claims { device: "d2", ..CLAIMS }, 1, Unproven::OtherDevice),
            (Claims { issued_at: NOW.plus(Span::from_secs(3_600)), ..CLAIMS }, 1, Unproven::FromFuture),
            (CLAIMS, 2, Unproven::UnknownIssuer),
        ] {
            assert_eq!(verify(&claims.sign(&key(seed)), |_| {}), Err(cause));
        }
    }

    #[test]
    fn revocations_apply_and_a_later_credential_of_the_device_works() {
        let text = CLAIMS.sign(&key(1));
        let until = |at| move |trust: &mut ProductTrust| trust.revoked_devices = [(CLAIMS.device.to_owned(), at)].into();
        assert_eq!(
            (verify(&text, until(NOW)), verify(&text, until(Timestamp::from_secs(1)))),
            (Err(Unproven::Revoked("device")), Ok(()))
        );
        assert_eq!(
            verify(&text, |trust| trust.revoked_batches = [BatchId::new("b1").unwrap()].into()),
            Err(Unproven::Revoked("batch"))
        );
        assert_eq!(
            verify(&text, |trust| trust.revoked_issuers = std::mem::take(&mut trust.issuers)),
            Err(Unproven::Revoked("issuer"))
        );
    }

    #[test]
    fn no_truncated_or_altered_credential_is_valid() {
        let text = CLAIMS.sign(&key(1));
        for at in 0..text.len() {
            let altered = ["0", "A", "/", "ä", ""].map(|other| [&text[..at], other, &text[at + 1..]].concat());
            for other in altered.iter().map(String::as_str).chain([&text[..at]]).filter(|other| *other != text) {
                assert!(verify(other, |_| {}).is_err(), "{other}");
            }
        }
    }
}
