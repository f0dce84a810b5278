//! Applies log entries, the only way in which the state changes.
//!
//! The order is: log time, authorization, deduplication, the command, and then the change table, request table and audit. A
//! command runs in an [`Edit`], which is discarded on rejection.

use std::sync::Arc;

use tidegate_model::{CatalogChange, Digest, Entry, Operation, OperationStatus, Role, TrustChange, identity};

use crate::audit::{AuditRecord, AuditResult, Description, action_on_guards};
use crate::commands::{attempt, drop_rosters, follow_restrictions};
use crate::edit::{Changes, Edit};
use crate::limits;
use crate::outcome::Outcome;
use crate::permissions::{self, Permission};
use crate::rejection::{Cause, Code, Rejection};
use crate::replaced::Replaced;
use crate::requests::RequestRecord;
use crate::review::split;
use crate::settings::{CONTROLLER, EXPOSURE_RULES, is_for_the_controller, is_raise};
use crate::state::State;
use crate::{review, scope};

/// The result of applying one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The response for the caller.
    pub result: Result<Outcome, Rejection>,
    /// One change per object, in an order in which they can be applied to a catalog.
    pub changes: Arc<[CatalogChange]>,
    /// The previous state of each changed object.
    pub replaced: Vec<Replaced>,
    /// The record for the audit.
    pub audit: AuditRecord,
    /// Whether the entry was a retry, served from the request table.
    pub replayed: bool,
}

/// Applies the entry at `index`. Deterministic, and never panics. A rejection changes only log time, the request table and the
/// audit head. The exception is a command that needs review: its stops take effect, and the rest is stored as a proposal.
pub fn apply(state: &mut State, index: u64, entry: &Entry) -> Applied {
    state.applied_index = index;
    state.log_time = state.log_time.max(entry.proposed_at);
    let makes_room = state.settings().cluster_version >= EXPOSURE_RULES;
    state.requests.evict_expired(state.log_time, if makes_room { limits::REQUEST_AGE_MIN } else { limits::REQUEST_AGE });

    let (digest, action) = (entry.command.digest(), action_on_guards(state, &entry.command));
    let (result, changes, replayed) = match admit(state, entry, digest) {
        Err(cause) => (Err(refusal(state, cause)), Changes::default(), false),
        Ok(Admitted::Replay(result)) => (result, Changes::default(), true),
        Ok(Admitted::Raise) => match execute(state, index, entry) {
            Ok((outcome, changes)) => (Ok(outcome), changes, false),
            Err(cause) => (Err(refusal(state, cause)), Changes::default(), false),
        },
        Ok(Admitted::New) => {
            let (result, changes) = execute_guarded(state, index, entry);
            let record = RequestRecord { digest, index, at: state.log_time, result: result.clone() };
            let key = (entry.principal.clone(), entry.request_id.clone());
            state.requests.insert(Arc::new((key, record)));
            (result, changes, false)
        }
    };
    let audit = write_audit(state, entry, (digest, action), &result, &changes, replayed);
    let (changes, replaced) = changes;
    Applied { result, changes: changes.into(), replaced, audit, replayed }
}

/// Advances the applied index past an entry without a command (blank, membership).
pub fn skip(state: &mut State, index: u64) {
    state.applied_index = index;
}

/// Applies the operation at `index`. Only the audit chain, the log time and the applied index change.
pub fn record_operation(state: &mut State, index: u64, operation: Operation) -> AuditRecord {
    state.applied_index = index;
    state.log_time = state.log_time.max(operation.proposed_at);
    let mut record = AuditRecord {
        number: state.audit.count + 1,
        index,
        at: state.log_time,
        principal: identity::author(&operation.principal),
        request_id: operation.request_id,
        command: Digest::of("operation", operation.action.as_bytes()),
        action: operation.action,
        reason: None,
        result: match operation.status {
            OperationStatus::Started => AuditResult::Started,
            OperationStatus::Done => AuditResult::Done(state.config_version),
            OperationStatus::Failed(code) => AuditResult::Refused(code),
        },
        replayed: false,
        objects: Vec::new(),
        head: state.audit.head,
    };
    state.audit.append(&mut record);
    record
}

enum Admitted {
    New,
    /// The leader raises the cluster version. No role, review or full request table may prevent that.
    Raise,
    Replay(Result<Outcome, Rejection>),
}

/// Authorizes the caller and detects retries.
fn admit(state: &State, entry: &Entry, digest: Digest) -> Result<Admitted, Cause> {
    if is_raise(entry) {
        return Ok(Admitted::Raise);
    }
    permissions::check_submission(state, entry)?;
    let principal = &entry.principal;
    if is_for_the_controller(&entry.command) && principal.as_str() != CONTROLLER {
        return Err(Cause::ControllerOnly { principal: principal.clone() });
    }
    if let Some(token) = state.tokens.get(principal).filter(|token| token.auth_epoch > entry.auth_epoch) {
        let (changed, admitted) = (token.auth_epoch, entry.auth_epoch);
        return Err(Cause::CredentialsChanged { principal: principal.clone(), changed, admitted });
    }
    if let Some(at) = state.trust.terms.get(principal).and_then(|terms| terms.expired_at(state.log_time)) {
        return Err(Cause::Trust(Code::Forbidden, format!("token {principal} expired at {at}")));
    }
    match state.requests.get(principal, &entry.request_id) {
        Some(record) if record.digest == digest => Ok(Admitted::Replay(record.result.clone())),
        Some(_) => Err(Cause::RequestIdReused { principal: principal.clone(), request_id: entry.request_id.clone() }),
        None if permissions::has_capacity(state, entry) => Ok(Admitted::New),
        None => Err(Cause::RequestTableFull { max: limits::REQUESTS_MAX }),
    }
}

/// Executes the command if it stays within the caller's scope and needs no review.
fn execute_guarded(state: &mut State, index: u64, entry: &Entry) -> (Result<Outcome, Rejection>, Changes) {
    let Entry { principal, command, .. } = entry;
    let (edit, result) = attempt(state, index, entry);
    let terms = state.trust.terms.get(principal);
    let in_scope = terms.map_or(Ok(()), |terms| scope::check(&edit, command, (principal, terms), result.as_ref().err()));
    match in_scope.and(result).and_then(|()| permissions::check(state, &edit, entry)) {
        Ok(Permission::Granted) => {
            let (outcome, changes) = commit(state, edit);
            (Ok(outcome), changes)
        }
        Ok(Permission::AfterReview(role)) => {
            let (rejection, changes) = stop_and_propose(state, &edit, entry, role);
            (Err(rejection), changes)
        }
        Err(cause) => (Err(refusal(state, cause)), Changes::default()),
    }
}

/// Commits the stops in `whole`, and proposes the rest. The stops stay even if the rest cannot be proposed.
fn stop_and_propose(state: &mut State, whole: &Edit, entry: &Entry, role: Role) -> (Rejection, Changes) {
    let mut stops = Edit::new(state, whole.config_version, entry);
    let interim =
        if permissions::go_by_impact(state) { split::copy_stops(whole, &entry.command, &mut stops) } else { Vec::new() };
    let first = stops.changed().next().map(|(name, ..)| name.clone());
    if first.is_none() && interim.is_empty() {
        let cause = review::propose(state, whole, entry, role);
        return (refusal(state, cause), Changes::default());
    }
    let changes = if first.is_some() { commit(state, stops).1 } else { Changes::default() };
    let rest = split::remainder(entry, &changes.0, interim);
    let (edit, result) = attempt(state, state.applied_index, &rest);
    let result = result.and_then(|()| split::check_pauses(whole, &edit));
    let cause = result.err().unwrap_or_else(|| review::propose(state, &edit, &rest, role));
    let mut rejection = refusal(state, cause);
    if let Some(first) = first {
        rejection.message = with_stops(&rejection.message, &changes.0);
        rejection.subject.get_or_insert(first);
    }
    (rejection, changes)
}

fn with_stops(text: &str, stops: &[CatalogChange]) -> String {
    format!("{text}; already in effect: {}", split::describe_stops(stops))
}

/// Executes the command regardless of its caller.
pub(crate) fn execute(state: &mut State, index: u64, entry: &Entry) -> Result<(Outcome, Changes), Cause> {
    let (edit, result) = attempt(state, index, entry);
    result.map(|()| commit(state, edit))
}

/// Applies an entry as if it had been approved. Use it only on a copy of the state.
///
/// # Errors
/// The command is not legal.
pub fn preview(state: &mut State, entry: &Entry) -> Result<(Outcome, Vec<CatalogChange>), Box<Rejection>> {
    state.log_time = state.log_time.max(entry.proposed_at);
    let (outcome, (changes, _)) =
        execute(state, state.applied_index + 1, entry).map_err(|cause| cause.into_rejection(|_| None))?;
    Ok((outcome, changes))
}

fn commit(state: &mut State, mut edit: Edit) -> (Outcome, Changes) {
    review::lapse_with_objects(&mut edit);
    follow_restrictions(&mut edit);
    drop_rosters(&mut edit, state.settings.cluster_version);
    crate::legacy_held::convert(&mut edit, state.settings.cluster_version);
    edit.commit(state)
}

fn write_audit(
    state: &mut State,
    entry: &Entry,
    (command, known_action): (Digest, Option<String>),
    result: &Result<Outcome, Rejection>,
    (changes, replaced): &Changes,
    replayed: bool,
) -> AuditRecord {
    let objects: Vec<_> = changes.iter().map(CatalogChange::reference).collect();
    // The record of a refused command says all that was attempted.
    let done = objects.iter().zip(replaced).filter(|_| result.is_ok());
    let Description { action, reason } = Description::of(entry, done, state.settings.cluster_version);
    let action = known_action.unwrap_or(action);
    let action = if result.is_err() && !changes.is_empty() { with_stops(&action, changes) } else { action };
    let action = match crate::audit::effect_of_step(&entry.command, changes) {
        Some(effect) => format!("{action}; {effect}"),
        None => action,
    };
    let reason = match entry.command.as_trust() {
        Some(TrustChange::Approve(id) | TrustChange::Reject(id)) if result.is_ok() => {
            state.trust.proposals.get(id).map(|proposal| format!("{} proposed: {}", proposal.proposer, proposal.action))
        }
        _ => reason,
    };
    let mut record = AuditRecord {
        number: state.audit.count + 1,
        index: state.applied_index,
        at: state.log_time,
        principal: identity::author(&entry.principal),
        request_id: entry.request_id.clone(),
        action,
        reason,
        command,
        result: match result {
            Ok(outcome) => AuditResult::Done(outcome.config_version),
            Err(rejection) => AuditResult::Refused(rejection.code.as_str().to_owned()),
        },
        replayed,
        objects,
        head: state.audit.head,
    };
    state.audit.append(&mut record);
    record
}

fn refusal(state: &State, cause: Cause) -> Rejection {
    cause.into_rejection(|object| state.catalog.get(object).map(|object| object.version()))
}
