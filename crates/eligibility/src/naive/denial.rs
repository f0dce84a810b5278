//! A negative decision.

use tidegate_model::Timestamp;

use crate::reason::Reason;

/// The reason, and when it may end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Denial {
    pub(super) reason: Reason,
    pub(super) next: Option<Timestamp>,
}

impl From<Reason> for Denial {
    fn from(reason: Reason) -> Self {
        Self { reason, next: None }
    }
}
