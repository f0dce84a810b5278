//! The private keys that the nodes of a cluster share: its CA, and the keys that sign device credentials and TUF timestamps.
//!
//! They are never in the log. Each node has them in a file, and nodes merge their files over the peer connections. This crate does no
//! I/O. Start with [`Keyring`].

mod admin_request;
mod authority;
mod error;
mod keyring;
mod sealed;
#[cfg(test)]
mod tests;

pub use admin_request::AdminRequest;
pub use authority::{Authority, RENEWAL_INTERVAL, ServerKey, Usage, is_valid_name};
pub use error::Error;
pub use keyring::{Keyring, Root};
pub use sealed::RecoveryKey;
