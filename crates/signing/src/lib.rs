//! Ed25519 keys, and the device credentials that they sign.

mod credential;
mod key;

pub use credential::{Claims, Credential, Unproven};
pub use key::{KeyError, SigningKey, parse_public_key, pem_body, secret_hash};
