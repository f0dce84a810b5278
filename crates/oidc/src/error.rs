//! Why a login fails.

/// No message contains a token or a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The JWT or the request is not accepted.
    #[error("{0}")]
    Refused(String),
    /// The provider does not respond properly.
    #[error("cannot use the identity provider: {0}; existing tokens keep working")]
    Unavailable(String),
}
