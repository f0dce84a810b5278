//! The write path: any node validates a write, and the leader stamps and proposes it.
//!
//! The result is definite or explicitly unknown. A write is retried here only if it was certainly not executed. A draining node
//! fails pending writes as unknown, and the client retries them elsewhere with the same request id.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tidegate_consensus::limits::PAYLOAD_BYTES_MAX;
use tidegate_consensus::{Priority, ProposeError, RpcError, RpcRejection, Target};
use tidegate_eligibility::Snapshot;
use tidegate_machine::settings::CONTROLLER;
use tidegate_machine::{Code, Impact, State, describe_stops, may_use_reserve};
use tidegate_model::{Catalog, CatalogChange, Command, Entry, Principal, RequestId, Seed, Timestamp, TrustChange};
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::types::v1 as types;
use tokio::time::Instant;

use crate::error::{RequestError, Result};
use crate::limits::{LEADER_TIMEOUT, OWN_WRITE_TIMEOUT, WRITE_ATTEMPTS_MAX, WRITE_RETRY_DELAY};
use crate::peer::invalid;
use crate::published::Published;
use crate::replica::Replica;
use crate::{authorship, codec, selectors, windows};

/// An authorized write.
#[derive(Clone, Debug)]
pub struct Write {
    /// The caller.
    pub principal: Principal,
    /// The generation of the tokens against which the caller was authenticated.
    pub auth_epoch: u64,
    /// The idempotency key.
    pub request_id: RequestId,
    /// The command.
    pub command: Command,
}

/// What a write would do.
#[derive(Clone)]
pub struct DryRun {
    /// Its result.
    pub outcome: types::Outcome,
    /// The snapshot that it was tried on.
    pub before: Snapshot,
    /// The catalog that it would leave.
    pub after: Catalog,
    /// Its log time.
    pub at: Timestamp,
    /// The difference.
    pub changes: Arc<[CatalogChange]>,
    /// What it does to the exposure of devices.
    pub impact: Impact,
    /// Whether it would need a second person's approval.
    pub needs_review: bool,
    /// The stops that would take effect ahead of that approval.
    pub early_stops: Arc<[CatalogChange]>,
}

impl DryRun {
    /// The result of `entry`, which has turned `before` into `after`.
    fn of(before: &Published, entry: &Entry, after: &State, outcome: types::Outcome, changes: Arc<[CatalogChange]>) -> Self {
        Self {
            outcome,
            before: before.snapshot.clone(),
            after: after.catalog().clone(),
            at: after.log_time(),
            changes,
            impact: Impact::of_entry(&before.state, entry),
            needs_review: false,
            early_stops: Arc::default(),
        }
    }

    /// What would wait for a review, and what would not. `None` if the write needs no review.
    #[must_use]
    pub fn review_notice(&self) -> Option<String> {
        self.needs_review.then(|| match &*self.early_stops {
            [] => "this change will need a second person's approval".to_owned(),
            stops => format!("{} at once; the rest will need a second person's approval", describe_stops(stops)),
        })
    }
}

impl Write {
    /// A person may have to log in before pausing, so logins get through wherever stops do.
    pub(crate) fn is_login(&self) -> bool {
        matches!(self.command.as_trust(), Some(TrustChange::Login(_)))
    }

    fn unknown_outcome(&self) -> RequestError {
        RequestError::UnknownOutcome { request_id: self.request_id.to_string() }
    }
}

impl Replica {
    /// Executes a write on the leader, from any node. Fails with the state machine's rejection, or with why there is no result.
    pub async fn write(&self, write: Write) -> Result<types::Outcome> {
        validate(&write.command)?;
        let write = self.authored(write);
        let deadline = Instant::now() + self.config.write_timeout;
        let result = tokio::select! {
            biased;
            result = self.submit(&write, deadline) => result?,
            () = self.drained() => return Err(write.unknown_outcome()),
        };
        let outcome = outcome(result)?;
        self.wait_until_published(outcome.config_version).await;
        Ok(outcome)
    }

    /// Best-effort read-your-writes: waits briefly until this node has published `config_version`.
    async fn wait_until_published(&self, config_version: u64) {
        let mut versions = self.snapshots.versions();
        let seen = versions.wait_for(|(_, published)| *published >= config_version);
        let _is_published = tokio::time::timeout(OWN_WRITE_TIMEOUT, seen).await.is_ok();
    }

    /// Returns what [`write`](Self::write) would return now, without changing anything.
    pub async fn dry_run(&self, write: Write) -> Result<DryRun> {
        validate(&write.command)?;
        self.read_linearizable().await?;
        let mut published = self.published_with_requests().await?;
        let config_version = published.state.config_version();
        self.assume_current_version(&mut published.state);
        let mut entry = self.entry(self.authored(write));
        encode(&entry)?;
        // A fresh id avoids replaying the stored result of an earlier request.
        entry.request_id = self.generate_request_id();
        if let Some(rejection) = selectors::rejection(self, &entry).await? {
            return Err(RequestError::Rejected(Box::new(rejection)));
        }
        let mut state = published.state.clone();
        let applied = tidegate_machine::apply(&mut state, published.state.applied_index() + 1, &entry);
        // The write would apply its stops even if the rest could not be proposed, so the caller must get to send it.
        if applied.result.as_ref().is_err_and(|rejection| rejection.code == Code::ReviewRequired || !applied.changes.is_empty()) {
            return Ok(DryRun { early_stops: applied.changes, ..as_approved(&published, &entry)? });
        }
        let outcome = types::Outcome { config_version, ..outcome(codec::result_out(&applied.result))? };
        Ok(DryRun::of(&published, &entry, &state, outcome, applied.changes))
    }

    /// Returns what a proposed command would do if it were approved now.
    pub fn preview_proposal(&self, published: &Published, principal: Principal, command: Command) -> Result<DryRun> {
        // Every reviewer sees the same draw.
        let seed = Seed(command.digest().0);
        as_approved(
            published,
            &Entry { seed, ..self.entry(Write { principal, auth_epoch: 0, request_id: self.generate_request_id(), command }) },
        )
    }

    /// Executes a command that no caller's token stands behind: a login, a renewal of metadata, or the pruning of releases.
    pub async fn write_as_node(&self, command: impl Into<Command>) -> Result<()> {
        self.write(self.own_write(command.into())).await.map(drop)
    }

    /// A write in the cluster's own name.
    #[must_use]
    pub fn own_write(&self, command: Command) -> Write {
        let principal = Principal::new(CONTROLLER).expect("the reserved name is an id");
        Write { principal, auth_epoch: 0, request_id: self.generate_request_id(), command }
    }

    /// The write with its caller as the author of its approvals and attestations, and with this node's default for products.
    fn authored(&self, mut write: Write) -> Write {
        authorship::bind(
            &mut write.command,
            &tidegate_model::identity::author(&write.principal),
            self.snapshots.peek().state.catalog(),
        );
        if self.config.are_products_public {
            crate::public_default::bind(&mut write.command);
        }
        write
    }

    /// Stamps the write with the current time and a random seed.
    pub(crate) fn entry(&self, write: Write) -> Entry {
        let Write { principal, auth_epoch, request_id, command } = write;
        let mut seed = Seed([0; 32]);
        self.platform.random.fill(&mut seed.0);
        Entry { proposed_at: self.now(), principal, auth_epoch, request_id, seed, command }
    }

    /// Submits the write to the leader, retrying while it was certainly not executed.
    async fn submit(&self, write: &Write, deadline: Instant) -> Result<types::Result> {
        let retry_deadline = deadline.min(Instant::now() + LEADER_TIMEOUT);
        let mut leadership = self.consensus.leadership();
        for _ in 0..WRITE_ATTEMPTS_MAX {
            let leader = *leadership.borrow_and_update();
            let attempt = if leader.is_local {
                self.propose(write, deadline).await
            } else if leader.leader.is_some() {
                self.forward(write, deadline).await
            } else {
                Err(AttemptError::NotExecuted)
            };
            match attempt {
                Ok(result) => return Ok(result),
                Err(AttemptError::Final(error)) => return Err(error),
                Err(AttemptError::NotExecuted) => {}
            }
            // Retry when the leader changes, or after a delay.
            if Instant::now() >= retry_deadline {
                break;
            }
            let delay = if leader.leader.is_some() { WRITE_RETRY_DELAY } else { LEADER_TIMEOUT };
            let until = retry_deadline.min(Instant::now() + delay);
            let is_stopped = tokio::time::timeout_at(until, leadership.changed()).await.is_ok_and(|changed| changed.is_err());
            if is_stopped {
                return Err(RequestError::NotReady);
            }
        }
        Err(RequestError::NoLeader)
    }

    /// Proposes a controller step. It does not retry, also if this node is not the leader.
    pub async fn propose_as_controller(&self, command: Command) -> Result<types::Result> {
        let write = Write { auth_epoch: self.published()?.state.auth_epoch(), ..self.own_write(command) };
        let deadline = Instant::now() + self.config.write_timeout;
        self.propose(&write, deadline).await.map_err(|error| match error {
            AttemptError::NotExecuted => RequestError::NoLeader,
            AttemptError::Final(error) => error,
        })
    }

    /// Proposes on this node.
    async fn propose(&self, write: &Write, deadline: Instant) -> Result<types::Result, AttemptError> {
        self.raise_version(deadline).await?;
        let published = self.published()?;
        let allowed = match self.precondition.get().and_then(Weak::upgrade) {
            Some(precondition) => precondition.check(published.state.trust().effective(&write.command)).await,
            None => Err(RequestError::NotReady),
        };
        if let Err(error) = allowed {
            // A retry of an executed write gets its stored result, even if the checks fail now.
            if self.published_with_requests().await?.state.requests().get(&write.principal, &write.request_id).is_none() {
                return Err(AttemptError::Final(error));
            }
        }
        let entry = self.entry(write.clone());
        let payload = encode(&entry)?;
        if let Some(rejection) = selectors::rejection(self, &entry).await? {
            return Ok(types::Result { kind: Some(types::result::Kind::Rejection(rejection)) });
        }
        match self.consensus.propose(payload, priority(&published.state, write, &entry), deadline).await {
            Ok(proposed) => codec::decode_result(&proposed.response).map_err(|_| {
                // Only a poisoned state machine returns anything else. The entry is committed.
                AttemptError::Final(write.unknown_outcome())
            }),
            Err(ProposeError::NotLeader { .. }) => Err(AttemptError::NotExecuted),
            Err(error) => Err(AttemptError::Final(RequestError::from_propose_error(&error, write.request_id.as_str()))),
        }
    }

    /// Forwards the write to the leader.
    async fn forward(&self, write: &Write, deadline: Instant) -> Result<types::Result, AttemptError> {
        self.check_leader_version(write)?;
        let request_id = write.request_id.as_str();
        let timeout = deadline.saturating_duration_since(Instant::now());
        let (command, core_command) = tidegate_proto::convert::command_out(&write.command);
        let forwarded = wire::Write {
            principal: write.principal.to_string(),
            auth_epoch: write.auth_epoch,
            request_id: request_id.to_owned(),
            command,
            core_command,
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let request = codec::encode_request(wire::question::Kind::Write(forwarded));
        if request.len() > PAYLOAD_BYTES_MAX {
            // Report `TOO_LARGE` here, because the request may not even reach the leader.
            encode(&self.entry(write.clone()))?;
        }
        let response = match self.consensus.call(Target::Leader, request, deadline).await {
            Ok(response) => response,
            Err(RpcError::NotDelivered { .. } | RpcError::Refused { refused: RpcRejection::NotLeader { .. }, .. }) => {
                return Err(AttemptError::NotExecuted);
            }
            Err(error) => return Err(AttemptError::Final(RequestError::from_peer_error(&error, request_id))),
        };
        match codec::decode_response(&response) {
            Some(wire::answer::Kind::Result(result)) => Ok(result),
            Some(wire::answer::Kind::Refused(refused)) => Err(AttemptError::Final(codec::error_in(refused, request_id))),
            // The response is unreadable, so the write may have been executed.
            Some(_) | None => Err(AttemptError::Final(write.unknown_outcome())),
        }
    }

    /// Executes a forwarded write. It is never forwarded a second time.
    pub(crate) async fn write_forwarded(&self, write: wire::Write) -> Result<wire::answer::Kind, RpcRejection> {
        let timeout = Duration::from_millis(write.timeout_ms).min(self.config.write_timeout);
        let write = Write {
            principal: Principal::new(&write.principal).map_err(invalid)?,
            auth_epoch: write.auth_epoch,
            request_id: RequestId::new(&write.request_id).map_err(invalid)?,
            command: tidegate_proto::convert::command_in((write.command, write.core_command)).map_err(invalid)?,
        };
        if write.principal.as_str() == CONTROLLER && write.command.as_trust().is_none() {
            return Err(invalid("controller steps cannot be forwarded"));
        }
        let attempt = tokio::select! {
            biased;
            attempt = self.propose(&write, Instant::now() + timeout) => attempt,
            () = self.drained() => Err(AttemptError::Final(write.unknown_outcome())),
        };
        match attempt {
            Ok(result) => Ok(wire::answer::Kind::Result(result)),
            Err(AttemptError::NotExecuted) => {
                Err(RpcRejection::NotLeader { leader: self.consensus.leadership().borrow().leader })
            }
            Err(AttemptError::Final(error)) => Ok(wire::answer::Kind::Refused(codec::error_out(error))),
        }
    }
}

fn as_approved(published: &Published, entry: &Entry) -> Result<DryRun> {
    let mut state = published.state.clone();
    let (result, changes) = match tidegate_machine::preview(&mut state, entry) {
        Ok((outcome, changes)) => (Ok(outcome), changes.into()),
        Err(rejection) => (Err(*rejection), Arc::default()),
    };
    let outcome = types::Outcome { config_version: published.state.config_version(), ..outcome(codec::result_out(&result))? };
    Ok(DryRun { needs_review: true, ..DryRun::of(published, entry, &state, outcome, changes) })
}

/// Encodes an entry, unless it exceeds the log's size limit.
fn encode(entry: &Entry) -> Result<Bytes> {
    let payload = codec::encode_entry(entry);
    let (bytes, max) = (payload.len(), PAYLOAD_BYTES_MAX);
    if bytes > max { Err(RequestError::TooLarge { bytes, max }) } else { Ok(payload) }
}

/// Rejects what the state machine would accept, but must not get.
fn validate(command: &Command) -> Result<()> {
    check_version_not_set(command)?;
    windows::rejection(command).map_or(Ok(()), |rejection| Err(RequestError::Rejected(Box::new(rejection))))
}

/// Refuses a caller's command that sets the cluster version. A version that no node supports would stop them all.
fn check_version_not_set(command: &Command) -> Result<()> {
    let version = |part: &Command| if let Command::Settings(change) = part { change.cluster_version } else { None };
    let refusal = |version: u32| {
        RequestError::field("cluster_version", version.to_string(), "must not be set: the cluster raises it by itself")
    };
    command.parts().iter().find_map(version).map_or(Ok(()), |version| Err(refusal(version)))
}

/// Why an attempt has no result.
pub(crate) enum AttemptError {
    /// The write was certainly not executed, and can be retried.
    NotExecuted,
    /// The error to return to the caller.
    Final(RequestError),
}

impl From<RequestError> for AttemptError {
    fn from(error: RequestError) -> Self {
        Self::Final(error)
    }
}

/// When disk space is low, only entries that stop offers, revert devices or free space are accepted. Other nodes learn of their commit at once.
fn priority(state: &State, write: &Write, entry: &Entry) -> Priority {
    let frees_space = matches!(entry.command, Command::Delete(_));
    if frees_space || write.is_login() || may_use_reserve(state, entry) { Priority::Emergency } else { Priority::Ordinary }
}

fn outcome(result: types::Result) -> Result<types::Outcome> {
    match result.kind {
        Some(types::result::Kind::Outcome(outcome)) => Ok(outcome),
        Some(types::result::Kind::Rejection(rejection)) => Err(RequestError::Rejected(Box::new(rejection))),
        // Only a poisoned state machine returns an empty result.
        None => Err(RequestError::NotReady),
    }
}

#[cfg(test)]
mod tests {
    use tidegate_model::SettingsChange;

    use super::*;

    #[test]
    fn callers_cannot_set_the_cluster_version() {
        let set = |cluster_version| Command::Settings(SettingsChange { cluster_version, ..SettingsChange::default() });
        assert!(validate(&set(None)).is_ok());
        assert!(validate(&set(Some(10))).is_err() && validate(&Command::Batch(vec![set(Some(9))])).is_err());
    }
}
