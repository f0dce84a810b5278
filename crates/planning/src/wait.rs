//! Whether a rollout has reached a state or stage.

use tidegate_model::{Invalid, Policy, RolloutState};

use crate::RolloutView;

/// A condition to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Until {
    /// The rollout is completed.
    Completed,
    /// The stage with this name, or else this number (from 1), has opened.
    Stage(String),
}

/// The state of a rollout relative to a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The condition holds.
    Reached,
    /// The release is still a draft.
    Unpublished,
    /// The rollout is active and may yet meet the condition.
    Running,
    /// The rollout needs an operator.
    Paused,
    /// The condition will never hold.
    Withdrawn,
}

impl Until {
    /// Evaluates the condition. Fails if the policy has no such stage.
    pub fn progress(&self, view: &RolloutView<'_>) -> Result<Progress, Invalid> {
        let rollout = &view.release.rollout;
        let has_opened = match self {
            Self::Completed => false,
            Self::Stage(stage) => {
                view.stage_index() >= stage_index(&view.policy(), stage)? && !rollout.waits_for_trigger(view.as_of)
            }
        };
        Ok(match rollout.state {
            RolloutState::Completed => Progress::Reached,
            RolloutState::Active if has_opened => Progress::Reached,
            RolloutState::Active => Progress::Running,
            RolloutState::Draft => Progress::Unpublished,
            RolloutState::Paused => Progress::Paused,
            RolloutState::RolledBack => Progress::Withdrawn,
        })
    }
}

fn stage_index(policy: &Policy, stage: &str) -> Result<usize, Invalid> {
    let names: Vec<&str> = policy.stages.iter().map(|stage| stage.name.as_str()).collect();
    let by_number = || stage.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < names.len());
    let index = names.iter().position(|name| *name == stage).or_else(by_number);
    index.ok_or_else(|| Invalid::new("stage", stage, format!("must be a stage of {}: {}", policy.release, names.join(", "))))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::fixtures::{release, view};
    use crate::staging::{Staging, parse_stages};

    #[test]
    fn a_stage_is_found_by_name_before_number() {
        let release = release("r1", RolloutState::Active, None);
        let staging = Staging { stages: parse_stages("2,50,100").unwrap(), gate: None, selector: Default::default() };
        let policy = staging.policy(release.id.clone()).unwrap();
        let view = RolloutView { policy: Some(&policy), ..view(&release) };
        let progress = |stage: &str| Until::Stage(stage.to_owned()).progress(&view).ok();
        assert_eq!(["1", "2"].map(progress), [Some(Progress::Reached); 2]);
        assert_eq!(["3", "50"].map(progress), [Some(Progress::Running); 2]);
        assert_eq!(["0", "4"].map(progress), [None; 2]);
        assert_eq!(Until::Completed.progress(&view), Ok(Progress::Running));
    }
}
