//! Audit records for operator actions that are not commands: membership changes, backups, reboot slots.
//!
//! Such an action cannot be atomic with its record. So it is recorded before it runs, and again with its result: an action that is
//! interrupted, or removes the node that runs it, still leaves the first record. A record that cannot be committed never blocks the
//! action, which may be what repairs the cluster; it goes to the node's log instead.

use tidegate_consensus::{Priority, ProposeError, RpcError, RpcRejection, Target};
use tidegate_machine::limits::AUDIT_REASON_CHARS_MAX;
use tidegate_model::{Operation, OperationStatus, Principal};
use tidegate_proto::LogEntry;
use tidegate_proto::peer::v1::{answer, question};
use tidegate_proto::types::v1 as types;
use tokio::time::Instant;

use crate::codec;
use crate::error::{RequestError, Result};
use crate::limits::{PEER_TIMEOUT, WRITE_RETRY_DELAY};
use crate::peer::invalid;
use crate::replica::Replica;

impl Replica {
    /// Runs `work` and records its start and result. `action` is a verb with its objects, such as `remove node 3`.
    pub async fn audited<T>(&self, principal: &Principal, action: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let started = self.audit_start(principal, action).await;
        let result = work.await;
        let error = result.as_ref().err();
        self.audit_result(started, error).await;
        result
    }

    /// Records the start of an action that spans several requests. Pass the record to [`Replica::audit_result`].
    pub async fn audit_start(&self, principal: &Principal, action: &str) -> Operation {
        let started = self.operation(principal, action, OperationStatus::Started);
        self.record_operation(&started).await;
        started
    }

    /// Records the result of an action, under the request id of its start.
    pub async fn audit_result(&self, started: Operation, error: Option<&RequestError>) {
        let status = error.map_or(OperationStatus::Done, |error| OperationStatus::Failed(error.code().to_owned()));
        self.record_operation(&Operation { status, proposed_at: self.now(), ..started }).await;
    }

    /// Writes a single record, for an action of which this node knows only the start or only the end.
    pub async fn audit(&self, principal: &Principal, action: &str, status: OperationStatus) {
        self.record_operation(&self.operation(principal, action, status)).await;
    }

    /// Commits an operation that another node sent to the leader.
    pub(crate) async fn operation_forwarded(&self, entry: &[u8]) -> Result<answer::Kind, RpcRejection> {
        let Ok(LogEntry::Operation(operation)) = codec::decode_entry(entry) else {
            return Err(invalid("the entry is not an operation"));
        };
        self.propose_operation(operation).await?;
        Ok(answer::Kind::Result(types::Result::default()))
    }

    fn operation(&self, principal: &Principal, action: &str, status: OperationStatus) -> Operation {
        Operation {
            proposed_at: self.now(),
            principal: principal.clone(),
            request_id: self.generate_request_id(),
            action: action.chars().take(AUDIT_REASON_CHARS_MAX).collect(),
            status,
        }
    }

    async fn record_operation(&self, operation: &Operation) {
        if let Err(error) = self.send_to_leader(operation).await {
            let Operation { principal, action, status, .. } = operation;
            tracing::warn!(%principal, action, ?status, %error, "operator action is missing from the audit log");
        }
    }

    /// Retries only while the record was certainly not proposed, as during an election.
    async fn send_to_leader(&self, operation: &Operation) -> Result<(), RpcRejection> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        loop {
            let result = if self.is_leader() {
                self.propose_operation(operation.clone()).await
            } else {
                let request = codec::encode_request(question::Kind::Operation(codec::encode_operation(operation)));
                self.consensus.call(Target::Leader, request, deadline).await.map(drop).map_err(|error| match error {
                    RpcError::Refused { refused, .. } => refused,
                    RpcError::NotDelivered { .. } => RpcRejection::NotLeader { leader: None },
                    RpcError::Unknown { .. } => invalid(error),
                })
            };
            if !matches!(result, Err(RpcRejection::NotLeader { .. })) || Instant::now() >= deadline {
                return result;
            }
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
        }
    }

    async fn propose_operation(&self, mut operation: Operation) -> Result<(), RpcRejection> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        self.raise_version(deadline).await.map_err(|_| RpcRejection::NotLeader { leader: None })?;
        // Log time follows the leader's clock alone.
        operation.proposed_at = self.now();
        match self.consensus.propose(codec::encode_operation(&operation), Priority::Emergency, deadline).await {
            Ok(_) => Ok(()),
            Err(ProposeError::NotLeader { leader }) => Err(RpcRejection::NotLeader { leader }),
            Err(error) => Err(invalid(error)),
        }
    }
}
