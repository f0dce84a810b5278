//! Why a follower is not served.

/// Why a follower is not served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FollowError {
    /// There is no catalog to serve.
    #[error("not ready to serve the catalog")]
    NotReady,
    /// The follower's catalog is newer.
    #[error("config version {here} of epoch {epoch} is older than the follower's")]
    Behind {
        /// The epoch here.
        epoch: u64,
        /// The config version here.
        here: u64,
    },
    /// The follower limit is reached.
    #[error("too many followers")]
    Busy,
    /// The changes are no longer retained, or the follower was too slow. It must reconnect.
    #[error("changes from {from} on are no longer retained, must be >= {floor}")]
    Gone {
        /// The requested config version.
        from: u64,
        /// The oldest config version to resume from.
        floor: u64,
    },
    /// A request field is invalid.
    #[error("{field}: {value:?} {rule}")]
    Field {
        /// Its name.
        field: &'static str,
        /// Its value.
        value: String,
        /// The violated rule.
        rule: String,
    },
    /// Any other error.
    #[error("{message}")]
    Other {
        /// The code.
        code: String,
        /// The description.
        message: String,
    },
}
