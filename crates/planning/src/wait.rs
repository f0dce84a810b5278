//! Whether a rollout has reached a state or stage.

use std::time::Duration;

use tidegate_controller::status::Cause;
use tidegate_machine::stages::{last_stage_has_passed, last_stage_is_for_everybody};
use tidegate_model::{Invalid, Policy, RolloutState, Stage, StageState};
use tidegate_proto::admin::v1::RolloutSummary;

use crate::RolloutView;

/// A condition to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Until {
    /// The rollout is completed.
    Completed,
    /// The rollout is completed, or its last stage has passed and it does not complete automatically.
    Finished,
    /// The stage with this index has passed.
    Passed(usize),
    /// The stage with this name, or else this number (from 1), has opened.
    Stage(String),
}

impl Until {
    /// Evaluates the condition. Fails if the policy has no such stage.
    pub fn is_reached(&self, view: &RolloutView<'_>) -> Result<bool, Invalid> {
        let rollout = &view.release.rollout;
        let is_reached = match self {
            Self::Completed => false,
            Self::Finished => is_finished(view),
            Self::Passed(index) => rollout.passed.len() > *index,
            Self::Stage(stage) => {
                view.stage_index() >= stage_index(&view.policy(), stage)? && !rollout.waits_for_trigger(view.as_of)
            }
        };
        Ok(match rollout.state {
            RolloutState::Completed => true,
            RolloutState::Active => is_reached,
            RolloutState::Draft | RolloutState::Paused | RolloutState::RolledBack => false,
        })
    }
}

/// Follows the online devices of a waitlist.
#[derive(Default)]
pub struct WaitlistWatch {
    /// The successes so far, and when the last was seen.
    last: Option<(u64, Duration)>,
}

impl WaitlistWatch {
    /// Whether more of them are about to get the release. A device may have gone offline again, so the wait has a limit.
    pub fn is_moving(&mut self, rollout: &RolloutSummary, policy: &Policy, elapsed: Duration) -> bool {
        let is_online = rollout.conditions.iter().any(|it| Cause::parse(&it.cause) == Some(Cause::WaitlistOnline));
        let Some(period) = policy.stages.last().and_then(Stage::period).filter(|_| is_online) else { return false };
        let succeeded = rollout.total_counts.unwrap_or_default().succeeded;
        let (_, since) = *self.last.insert(self.last.filter(|(before, _)| succeeded <= *before).unwrap_or((succeeded, elapsed)));
        elapsed < since + Duration::from(period.times(3))
    }
}

fn is_finished(view: &RolloutView<'_>) -> bool {
    let (release, policy, now) = (view.release, view.policy(), view.as_of);
    let is_manual = policy.stages.last().and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.manual);
    let awaits_operator = is_manual && release.rollout.stage_state != StageState::Passed;
    let will_complete = policy.auto_complete && last_stage_is_for_everybody(release, &policy, now);
    last_stage_has_passed(release, &policy, now) && !awaits_operator && !will_complete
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
    use crate::fixtures::{policy, release, staging, view};

    #[test]
    fn a_rollout_that_cannot_complete_finishes_with_its_last_stage() {
        let is_finished = |stages: &str, auto_complete, stage_state| {
            let mut release = release("r1", RolloutState::Active, None);
            release.rollout.stage_state = stage_state;
            let policy = Policy { auto_complete, ..policy(stages) };
            Until::Finished.is_reached(&RolloutView { policy: Some(&policy), ..view(&release) }) == Ok(true)
        };
        assert!(is_finished("{name: a}", false, StageState::Open));
        assert!(!is_finished("{name: a}", true, StageState::Open), "it is about to complete");
        assert!(is_finished("{name: a, exposure: {percent: 50}}", true, StageState::Open));
        assert!(!is_finished("{name: a}, {name: b}", false, StageState::Open));
        assert!(!is_finished("{name: a, gate: {bake: 1h}}", false, StageState::Baking));
        assert!(is_finished("{name: a, gate: {bake: 1h}}", false, StageState::Passed));
        assert!(!is_finished("{name: a, gate: {bake: 1h, manual: true}}", false, StageState::Open));
        assert!(is_finished("{name: a, gate: {bake: 1h, manual: true}}", false, StageState::Passed));
    }

    #[test]
    fn a_waitlist_is_awaited_while_its_devices_are_online_and_succeed() {
        use tidegate_proto::admin::v1::{RolloutCondition, RolloutCounts};
        let (policy, mut watch) = (policy("{name: a, gate: {bake: 10s}}"), WaitlistWatch::default());
        let mut is_moving = |(secs, succeeded, cause): (u64, u64, Cause)| {
            let (mut rollout, mut condition) = (RolloutSummary::default(), RolloutCondition::default());
            cause.as_str().clone_into(&mut condition.cause);
            (rollout.conditions, rollout.total_counts) =
                (vec![condition], Some(RolloutCounts { succeeded, ..Default::default() }));
            watch.is_moving(&rollout, &policy, Duration::from_secs(secs))
        };
        assert!(!is_moving((100, 5, Cause::Waitlist)));
        let polls = [(100, 5), (120, 6), (145, 6), (150, 6)].map(|(secs, succeeded)| (secs, succeeded, Cause::WaitlistOnline));
        assert_eq!(polls.map(is_moving), [true, true, true, false]);
    }

    #[test]
    fn a_stage_is_found_by_name_before_number() {
        let release = release("r1", RolloutState::Active, None);
        let policy = staging(Some("2,50,100")).adaptive(0).of(release.id.clone());
        let view = RolloutView { policy: Some(&policy), ..view(&release) };
        let progress = |stage: &str| Until::Stage(stage.to_owned()).is_reached(&view).ok();
        assert_eq!(["1", "2"].map(progress), [Some(true); 2]);
        assert_eq!(["3", "50"].map(progress), [Some(false); 2]);
        assert_eq!(["0", "4"].map(progress), [None; 2]);
        assert_eq!(Until::Completed.is_reached(&view), Ok(false));
    }
}
