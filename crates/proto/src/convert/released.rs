//! The released command types, which programs convert to and from messages themselves.

use ::tidegate_model::Command as CoreCommand;
// `message!` finds its types under the name `tidegate_model`.
use ::tidegate_model::released::{self as tidegate_model, CascadeDelete, Command, TrustChange};
use wire::command::Op;

use super::command::batch_of;
use super::fields::{Field, alternative, inner, inners};
use super::message::{field, message};
use crate::error::Malformed;
use crate::types::v1 as wire;

impl From<&Command> for wire::Command {
    fn from(value: &Command) -> Self {
        (&CoreCommand::from(value.clone())).into()
    }
}

impl TryFrom<wire::Command> for Command {
    type Error = Malformed;

    fn try_from(value: wire::Command) -> Result<Self, Malformed> {
        Ok(match alternative("op", value.op)? {
            Op::Apply(apply) => Self::Apply(inners("documents", apply.documents)?),
            Op::Transition(transition) => Self::Transition(inner("transition", transition)?),
            Op::Delete(delete) => Self::Delete(inner("delete", delete)?),
            Op::Batch(batch) => Self::Batch(batch_of(batch.commands)?),
            Op::Settings(change) => Self::Settings(inner("settings", change)?),
            Op::CascadeDelete(delete) => CascadeDelete::read("cascade_delete", delete)?.into(),
            Op::Token(change) => Self::Token(inner("token", change)?),
            Op::Steer(step) => Self::ControllerStep(inner("steer", step)?),
        })
    }
}

field! { Command: wire::Command => |value| value.into(), |field, value| inner(field, value) }

field! { Box<TrustChange>: wire::TrustChange => |change| (&**change).into(), |field, value| inner(field, value).map(Box::new) }

message! {
    SettingsChange { expected_version, history_versions_max, audit_records_max, cluster_version, fleet_limits, cascade_delete, trust }
    Proposal { id, command, action, proposer, owner, role, products, objects, approvals, expires_at as expires_at_ms, state, note }
}
