//! Ed25519 keys, and what machines prove their identity with: device credentials, certificates and join tokens.

mod certified;
mod credential;
mod device_key;
mod join_token;
mod key;

pub use certified::CertifiedDevice;
pub use credential::{Claims, Credential, Unproven};
pub use device_key::verified_key;
pub use join_token::{JoinToken, MalformedJoinToken};
pub use key::{KeyError, SigningKey, parse_public_key, pem_body, secret_hash};
