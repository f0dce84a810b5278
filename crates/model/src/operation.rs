//! Operator actions that are not commands, such as a membership change or a backup. The log carries them only for the audit.

use crate::ids::{Principal, RequestId};
use crate::time::Timestamp;

/// A log entry that adds an audit record and changes nothing else. Only nodes create it; the admin API accepts none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Wall time of the leader that proposed it.
    pub proposed_at: Timestamp,
    /// The authenticated caller.
    pub principal: Principal,
    /// Shared by the records of one action.
    pub request_id: RequestId,
    /// Verb and objects, such as `remove node 3`.
    pub action: String,
    /// How far the action got.
    pub status: OperationStatus,
}

/// How far an [`Operation`] got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationStatus {
    /// It is about to run.
    Started,
    /// It succeeded.
    Done,
    /// It failed with this error code.
    Failed(String),
}
