//! Converts the commands of the released API. A converted command keeps its digest and its stored bytes.

use crate::{Command, SettingsChange, released};

impl From<released::Command> for Command {
    fn from(command: released::Command) -> Self {
        match command {
            released::Command::Apply(documents) => Self::Apply(documents),
            released::Command::Transition(transition) => Self::Transition(transition),
            released::Command::Delete(delete) => Self::Delete(delete),
            released::Command::Batch(commands) => Self::Batch(commands.into_iter().map(Self::from).collect()),
            released::Command::Settings(change) => change.into(),
            released::Command::Token(change) => Self::Token(change),
            released::Command::ControllerStep(step) => Self::ControllerStep(step),
        }
    }
}

impl From<released::SettingsChange> for Command {
    fn from(change: released::SettingsChange) -> Self {
        let settings = SettingsChange::within(&change);
        let is_alone = settings == SettingsChange::default();
        match change {
            released::SettingsChange { cascade_delete: None, trust: None, .. } => Self::Settings(settings),
            released::SettingsChange { cascade_delete: Some(delete), trust: None, .. } if is_alone => Self::CascadeDelete(delete),
            released::SettingsChange { cascade_delete: None, trust: Some(trust), .. } if is_alone => Self::Trust(trust),
            ambiguous => Self::Ambiguous(Box::new(ambiguous)),
        }
    }
}

impl SettingsChange {
    /// The settings in a released change, without the other commands that it can carry.
    #[must_use]
    pub fn within(change: &released::SettingsChange) -> Self {
        let released::SettingsChange { expected_version, history_versions_max, audit_records_max, cluster_version, .. } = *change;
        Self {
            expected_version,
            history_versions_max,
            audit_records_max,
            cluster_version,
            fleet_limits: change.fleet_limits.clone(),
        }
    }
}
