//! The result of checking one candidate.

use tidegate_model::Timestamp;

use crate::reason::Reason;

/// Why a candidate is not offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) reason: Reason,
    /// When that ends, if it is known.
    pub(super) next_eligible_at: Option<Timestamp>,
}

impl From<Reason> for Failure {
    fn from(reason: Reason) -> Self {
        Self { reason, next_eligible_at: None }
    }
}

/// `Ok(true)` if the candidate passes only because it is critical.
pub(super) type Verdict = Result<bool, Failure>;
