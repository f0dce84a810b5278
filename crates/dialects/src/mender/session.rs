//! Who a Mender client is.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::text;
use crate::ddi::read_json;

/// Marks the format of a session token.
const PREFIX: &str = "tgm1.";

/// An authentication request. Its signature is not verified yet.
#[derive(Clone, PartialEq, Eq)]
pub struct Authentication {
    /// The part of the tenant token before any `/`; may be empty.
    pub product: String,
    /// The rest of the tenant token: a device token or credential, if the product needs one.
    pub secret: String,
    /// The values of its identity, in the order of their names and joined by `-`.
    pub device: String,
    /// Its public key in PEM format.
    pub public_key: String,
}

impl Authentication {
    /// Parses a request body.
    ///
    /// # Errors
    /// It has no identity or key.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let body = read_json(body)?;
        let identity = read_json(text(&body["id_data"]).as_bytes()).map_err(|rule| format!("id_data: {rule}"))?;
        let mut pairs = Vec::from_iter(identity.as_object().into_iter().flatten());
        pairs.sort_by_key(|(name, _)| *name);
        let device = Vec::from_iter(pairs.iter().map(|(_, value)| text(value)).filter(|value| !value.is_empty())).join("-");
        let (tenant, public_key) = (text(&body["tenant_token"]), text(&body["pubkey"]));
        if device.is_empty() || public_key.is_empty() {
            return Err("id_data and pubkey must not be empty".to_owned());
        }
        let (product, secret) = tenant.split_once('/').unwrap_or((&tenant, ""));
        Ok(Self { product: product.to_owned(), secret: secret.to_owned(), device, public_key })
    }
}

/// The content of a session token. Any node can read it, and compares `proof` with the device's stored state.
#[derive(Clone, PartialEq, Eq)]
pub struct Session {
    /// The product.
    pub product: String,
    /// The device key.
    pub device: String,
    /// A hash of the signature of the authentication request, which only the holder of the private key can make.
    pub proof: String,
    /// See [`Authentication::secret`]. It is checked at every request, so that a revocation takes effect at once.
    pub secret: String,
}

impl Session {
    /// The token.
    #[must_use]
    pub fn token(&self) -> String {
        let Self { product, device, proof, secret } = self;
        PREFIX.to_owned() + &URL_SAFE_NO_PAD.encode(format!("{product}\n{device}\n{proof}\n{secret}"))
    }

    /// Reads a token, or an `Authorization` value with one.
    #[must_use]
    pub fn parse(authorization: &str) -> Option<Self> {
        let authorization = authorization.trim();
        let token = authorization.split_once(' ').map_or(authorization, |(_, token)| token.trim_start());
        let bytes = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
        let mut parts = std::str::from_utf8(&bytes).ok()?.splitn(4, '\n').map(str::to_owned);
        Some(Self { product: parts.next()?, device: parts.next()?, proof: parts.next()?, secret: parts.next()? })
    }
}
