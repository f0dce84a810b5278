//! `command.proto`: documents, transitions, commands.

use prost::bytes::Bytes;
use tidegate_model::{
    AmbiguousChange, Command, Digest, Document, Ppm, Principal, ReleaseId, Role, SettingsChange, TokenChange, Transition,
};
use wire::command::Op;

use super::fields::{Field as _, alternative, array, enumeration, inner, inners, text};
use super::message::{message, required};
use super::oneof::oneof;
use crate::error::{Malformed, Problem};
use crate::types::v1 as wire;

enumeration! {
    Role { Read = Read, Operate = Operate, Admin = Admin, Backup = Backup } unspecified Err(Problem::Missing);
}

/// Reads the role that a call names.
///
/// # Errors
/// [`Malformed`] naming `role`, if it is unspecified or unknown.
pub fn role(role: i32) -> Result<Role, Malformed> {
    Role::read("role", role)
}

message! {
    Delete { object = required(), expected_version }
    CascadeDelete { product, expected_version }
}

impl From<&Command> for wire::Command {
    fn from(value: &Command) -> Self {
        let op = match value {
            Command::Apply(documents) => Op::Apply(wire::Apply { documents: documents.iter().map(Into::into).collect() }),
            Command::Merge(manifests) => Op::Merge(wire::Merge { manifests: manifests.iter().map(Into::into).collect() }),
            Command::Acknowledge => Op::Acknowledge(wire::Unit {}),
            Command::Transition(transition) => Op::Transition(transition.into()),
            Command::Delete(delete) => Op::Delete(delete.into()),
            Command::Batch(commands) => Op::Batch(wire::Batch { commands: commands.iter().map(Into::into).collect() }),
            Command::Settings(change) => Op::Settings(change.into()),
            Command::Trust(change) => {
                Op::Settings(wire::SettingsChange { trust: Some((&**change).into()), ..Default::default() })
            }
            Command::CascadeDelete(delete) => Op::CascadeDelete(delete.into()),
            Command::Ambiguous(change) => Op::Settings((&**change).into()),
            Command::Token(change) => Op::Token(change.into()),
            Command::ControllerStep(step) => Op::Steer(step.into()),
            // See `command_out`.
            Command::Rollback(_) | Command::RollbackSettings(_) | Command::PruneReleases(_) | Command::Retention(_) => {
                return Self { op: None };
            }
        };
        Self { op: Some(op) }
    }
}

impl TryFrom<wire::Command> for Command {
    type Error = Malformed;

    fn try_from(value: wire::Command) -> Result<Self, Malformed> {
        Ok(match alternative("op", value.op)? {
            Op::Apply(apply) => Self::Apply(inners("documents", apply.documents)?),
            Op::Merge(merge) => Self::Merge(inners("manifests", merge.manifests)?),
            Op::Acknowledge(_) => Self::Acknowledge,
            Op::Transition(transition) => Self::Transition(inner("transition", transition)?),
            Op::Delete(delete) => Self::Delete(inner("delete", delete)?),
            Op::Batch(batch) => Self::Batch(batch_of(batch.commands)?),
            Op::Settings(change) => inner("settings", change)?,
            Op::CascadeDelete(delete) => Self::CascadeDelete(inner("cascade_delete", delete)?),
            Op::Token(change) => Self::Token(inner("token", change)?),
            Op::Steer(step) => Self::ControllerStep(inner("steer", step)?),
        })
    }
}

/// Rejects nesting before converting, which bounds recursion on hostile input.
fn batch_of(commands: Vec<wire::Command>) -> Result<Vec<Command>, Malformed> {
    if let Some(nested) = commands.iter().position(|command| matches!(command.op, Some(Op::Batch(_)))) {
        return Err(Malformed::new(format!("commands[{nested}]"), Problem::NestedBatch));
    }
    inners("commands", commands)
}

impl From<&Document> for wire::Document {
    fn from(value: &Document) -> Self {
        let Document { spec, expected_version } = value;
        Self { expected_version: *expected_version, spec: Some(spec.into()) }
    }
}

impl TryFrom<wire::Document> for Document {
    type Error = Malformed;

    fn try_from(value: wire::Document) -> Result<Self, Malformed> {
        Ok(Self { spec: alternative("spec", value.spec)?.try_into()?, expected_version: value.expected_version })
    }
}

impl From<&Transition> for wire::Transition {
    fn from(value: &Transition) -> Self {
        let Transition { release, expected_version, reason, verb } = value;
        Self {
            release: release.to_string(),
            expected_version: *expected_version,
            reason: reason.clone(),
            verb: Some(verb.into()),
        }
    }
}

impl TryFrom<wire::Transition> for Transition {
    type Error = Malformed;

    fn try_from(value: wire::Transition) -> Result<Self, Malformed> {
        let wire::Transition { release, expected_version, reason, verb } = value;
        let verb = alternative("verb", verb)?.try_into()?;
        Ok(Self { release: text("release", &release, ReleaseId::new)?, expected_version, reason, verb })
    }
}

oneof! {
    Verb: wire::transition::Verb {
        Publish("publish": Publish { supersede, insert_unphased }),
        Pause,
        Resume("resume": Resume { acknowledge }),
        Withdraw("withdraw": Withdraw { revert_to, revert_share as revert_share_ppm = Ok(Ppm::EVERYBODY), open_barrier }),
        Complete,
        Advance("advance": Advance { domain }),
        Approve("approve": Approve { by, device }),
        Discard,
        Disable,
        Enable,
        Clear("clear": Clear { device }),
        Promote("promote": Promote { to, new_id, keep_version }),
    }
}

impl From<&SettingsChange> for wire::SettingsChange {
    fn from(value: &SettingsChange) -> Self {
        let SettingsChange { expected_version, history_versions_max, audit_records_max, cluster_version, ref fleet_limits } =
            *value;
        let fleet_limits = fleet_limits.as_ref().map(Into::into);
        Self { expected_version, history_versions_max, audit_records_max, cluster_version, fleet_limits, ..Self::default() }
    }
}

/// The message also carries trust changes and cascading deletions.
impl TryFrom<wire::SettingsChange> for Command {
    type Error = Malformed;

    fn try_from(value: wire::SettingsChange) -> Result<Self, Malformed> {
        let wire::SettingsChange { expected_version, history_versions_max, audit_records_max, cluster_version, .. } = value;
        let fleet_limits = value.fleet_limits.map(|limits| inner("fleet_limits", limits)).transpose()?;
        let settings =
            SettingsChange { expected_version, history_versions_max, audit_records_max, cluster_version, fleet_limits };
        let cascade_delete = value.cascade_delete.map(|delete| inner("cascade_delete", delete)).transpose()?;
        let trust = value.trust.map(|change| inner("trust", change)).transpose()?;
        let is_alone = settings == SettingsChange::default();
        Ok(match (cascade_delete, trust) {
            (None, None) => Self::Settings(settings),
            (Some(delete), None) if is_alone => Self::CascadeDelete(delete),
            (None, Some(change)) if is_alone => Self::Trust(Box::new(change)),
            (cascade_delete, trust) => Self::Ambiguous(Box::new(AmbiguousChange { settings, cascade_delete, trust })),
        })
    }
}

impl From<&AmbiguousChange> for wire::SettingsChange {
    fn from(AmbiguousChange { settings, cascade_delete, trust }: &AmbiguousChange) -> Self {
        Self { cascade_delete: cascade_delete.as_ref().map(Into::into), trust: trust.as_ref().map(Into::into), ..settings.into() }
    }
}

impl From<&TokenChange> for wire::TokenChange {
    fn from(value: &TokenChange) -> Self {
        let TokenChange { name, grant } = value;
        let grant = grant
            .map(|(sha256, role)| wire::Grant { sha256: Bytes::copy_from_slice(&sha256.0), role: wire::Role::from(role).into() });
        Self { name: name.to_string(), grant }
    }
}

impl TryFrom<wire::TokenChange> for TokenChange {
    type Error = Malformed;

    fn try_from(value: wire::TokenChange) -> Result<Self, Malformed> {
        let grant = value
            .grant
            .map(|grant| Ok((Digest(array("grant.sha256", &grant.sha256)?), Role::read("grant.role", grant.role)?)))
            .transpose()?;
        Ok(Self { name: text("name", &value.name, Principal::new)?, grant })
    }
}
