//! Export failures, by whether `--follow` retries them.

use crate::exit::Failure;

/// Why an export stopped.
#[derive(Debug)]
pub enum Error {
    /// An outage of the cluster or the destination.
    Transient(Failure),
    /// Waiting does not help: wrong flags, credentials or destination.
    Permanent(Failure),
}

/// Result of an export step.
pub type Result<T = ()> = std::result::Result<T, Error>;

impl Error {
    /// A failure of the destination.
    pub fn local(error: anyhow::Error, is_permanent: bool) -> Self {
        if is_permanent { Self::Permanent(error.into()) } else { Self::Transient(error.into()) }
    }

    /// Prefixes a failure of the destination with its name.
    pub fn context(self, name: &str) -> Self {
        match self {
            Self::Transient(Failure::Local(error)) => Self::Transient(error.context(name.to_owned()).into()),
            Self::Permanent(Failure::Local(error)) => Self::Permanent(error.context(name.to_owned()).into()),
            other @ (Self::Transient(_) | Self::Permanent(_)) => other,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (Error::Transient(failure) | Error::Permanent(failure)) = error;
        failure
    }
}
