//! Starts a new epoch after a restore or recovery.
//!
//! No follower may see one config version with two contents. So the version base jumps by [`VERSION_LEAP`] per epoch, more than
//! the old cluster can have used since the backup, and the change table is cleared.

use std::sync::Arc;

use thiserror::Error;
use tidegate_model::{CatalogChange, Command, Digest, Entry, Principal, RequestId, Seed, Timestamp};

use crate::apply::{Applied, execute};
use crate::audit::{AuditRecord, AuditResult, Description};
use crate::changes::ChangeTable;
use crate::edit::Changes;
use crate::limits::{CONFIG_VERSION_MAX, VERSION_LEAP};
use crate::outcome::Outcome;
use crate::precautions::Precautions;
use crate::settings::TRUST;
use crate::state::State;

/// The source of a new epoch's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// From a backup.
    Restored,
    /// From one node's data, after a permanent loss of quorum.
    Recovered,
}

/// The parameters of a new epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEpoch {
    /// Its number.
    pub epoch: u64,
    /// Where its state comes from.
    pub origin: Origin,
    /// Wall time of the restore or recovery.
    pub at: Timestamp,
    /// The principal for the audit record.
    pub principal: Principal,
    /// The request id for the audit record.
    pub request_id: RequestId,
    /// The reason for the audit record.
    pub reason: String,
    /// When the state was current. Pauses start then, so that ramps and bakes resume where they stopped.
    pub as_of: Timestamp,
    /// What to change before anything is served.
    pub precautions: Precautions,
}

/// Why a new epoch cannot begin.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum EpochError {
    /// The number is not above that of the state.
    #[error("it is {wanted}, and must be above the stored epoch, {present}")]
    NotRaised {
        /// The number wanted.
        wanted: u64,
        /// The state's.
        present: u64,
    },
    /// Config versions would approach the largest integer that all clients can represent.
    #[error("config version {config_version} of epoch {wanted} must be <= {CONFIG_VERSION_MAX}")]
    TooFar {
        /// The number wanted.
        wanted: u64,
        /// The config version with which it would begin.
        config_version: u64,
    },
    /// A precaution is not legal in this state, such as revoking an unknown token.
    #[error("cannot {action}: {sentence}")]
    Refused {
        /// The precaution.
        action: String,
        /// The rule that it breaks.
        sentence: String,
    },
}

/// The first state of the epoch, and its changes for history and audit. It has its own log index, and a config version above all
/// of the old epoch.
///
/// # Errors
/// [`EpochError`].
pub fn begin_epoch(state: &State, new: &NewEpoch) -> Result<(State, Applied), EpochError> {
    let present = state.genesis.epoch;
    let raised = new.epoch.checked_sub(present).filter(|raised| *raised > 0);
    let raised = raised.ok_or(EpochError::NotRaised { wanted: new.epoch, present })?;
    let version_base = state.config_version.saturating_add(raised.saturating_mul(VERSION_LEAP));
    let index = state.applied_index + 1;
    let config_version = version_base.saturating_add(index);
    if config_version > CONFIG_VERSION_MAX {
        return Err(EpochError::TooFar { wanted: new.epoch, config_version });
    }
    let mut next = state.clone();
    next.genesis.epoch = new.epoch;
    next.genesis.version_base = version_base;
    next.applied_index = index;
    next.config_version = config_version;
    next.log_time = state.log_time.max(new.as_of.min(new.at));
    // They may have been rejected since.
    Arc::make_mut(&mut next.trust).proposals.clear();
    let rules = new.precautions.end_retention.then(|| std::mem::take(&mut Arc::make_mut(&mut next.trust).retention));
    let ended = rules.filter(|rules| !rules.is_empty()).map(|_| "turned off the retention rules".to_owned());
    let (changes, replaced) = take_precautions(&mut next, new.precautions.commands(state, new.epoch), new)?;
    next.log_time = state.log_time.max(new.at);
    next.changes = ChangeTable::starting_at(config_version);
    let action = match new.origin {
        Origin::Restored => "restore",
        Origin::Recovered => "recover",
    };
    let paused = new.precautions.pause_rollouts.then(|| "paused the active rollouts".to_owned());
    let frozen = new.precautions.freeze.then(|| "froze all products".to_owned());
    let created = new.precautions.admin_token.iter().map(|(name, _)| format!("created token {name}"));
    let revoked = new.precautions.revoked_tokens.iter().map(|name| format!("revoked token {name}"));
    let head = (state.settings.cluster_version >= TRUST).then(|| format!("continues audit head {}", state.audit));
    let reasons: Vec<String> = std::iter::once(new.reason.clone())
        .chain(paused)
        .chain(frozen)
        .chain(ended)
        .chain(created)
        .chain(revoked)
        .chain(head)
        .collect();
    let mut record = AuditRecord {
        number: state.audit.count + 1,
        index,
        at: next.log_time,
        principal: new.principal.clone(),
        request_id: new.request_id.clone(),
        action: format!("{action} as epoch {}", new.epoch),
        reason: Some(reasons.join("; ")),
        command: Digest::of("epoch", &new.epoch.to_be_bytes()),
        result: AuditResult::Done(config_version),
        replayed: false,
        objects: changes.iter().map(CatalogChange::reference).collect(),
        head: state.audit.head,
    };
    next.audit.append(&mut record);
    let outcome = Outcome { config_version, objects: Default::default(), warnings: Default::default() };
    Ok((next, Applied { result: Ok(outcome), changes: changes.into(), replaced, audit: record, replayed: false }))
}

/// Executes the commands at the epoch's index. No role is checked: holding the backup is sufficient.
fn take_precautions(state: &mut State, commands: Vec<Command>, new: &NewEpoch) -> Result<Changes, EpochError> {
    let mut all = Changes::default();
    for command in commands {
        let (principal, request_id) = (new.principal.clone(), new.request_id.clone());
        // No precaution draws a random number.
        let entry = Entry { proposed_at: state.log_time, principal, auth_epoch: 0, request_id, seed: Seed([0; 32]), command };
        let (_, (changes, replaced)) = execute(state, state.applied_index, &entry).map_err(|cause| EpochError::Refused {
            action: Description::of(&entry, [], state.settings.cluster_version).action,
            sentence: cause.into_rejection(|_| None).message,
        })?;
        all.0.extend(changes);
        all.1.extend(replaced);
    }
    Ok(all)
}
