//! Whether a rollout has reached a state or stage.

use std::time::Duration;

use tidegate_controller::status::Cause;
use tidegate_machine::stages::{last_stage_has_passed, last_stage_is_for_everybody};
use tidegate_model::{Invalid, Policy, Release, RolloutState, Span, Stage, StageState};
use tidegate_proto::admin::v1::{RolloutProgress, RolloutSummary};

use crate::RolloutView;

/// Bakes without an outcome after which the online devices of a waitlist are no longer awaited.
const WAITLIST_BAKES: u64 = 3;
/// The same while others install. An absence can raise their check interval eightfold, and with it the time until the gate holds.
const WAITLIST_INSTALL_BAKES: u64 = 8 * WAITLIST_BAKES;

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
    /// The condition for a wait that began when the policy had this many stages. Those added since for other targets do not concern it.
    #[must_use]
    pub fn within(&self, stages: usize, policy: &Policy) -> Self {
        let last = stages.saturating_sub(1);
        match policy.stages.get(last..) {
            Some([own, added, ..]) if *self == Self::Finished && own.selector != added.selector => Self::Passed(last),
            _ => self.clone(),
        }
    }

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

/// Follows the targets that are still being updated when the last gate has passed.
#[derive(Default)]
pub struct Stragglers {
    outcomes: Option<u64>,
    /// The outcomes that there will be, once the targets that were last known to be online have reported.
    expected: u64,
    /// When an outcome last arrived, or online targets were last waiting for a gate.
    moved_at: Option<Duration>,
    was_listed: bool,
    /// The outcomes that there will be once all targets have reported, if all are awaited.
    expected_of_all: Option<u64>,
}

/// Whether an operator, and not its continuous gate, ended the last stage of a finished rollout.
pub fn was_gate_skipped(release: &Release, policy: &Policy) -> bool {
    release.rollout.evidence.is_empty() && policy.stages.last().and_then(|it| it.gate.as_ref()).is_some_and(|it| it.continuous)
}

fn last_period(policy: &Policy) -> Option<Span> {
    policy.stages.last().filter(|stage| stage.has_test()).and_then(Stage::period)
}

impl Stragglers {
    /// Takes note of a finished rollout. If its last gate was skipped less than a bake ago, its targets have had no time to show that
    /// they are online, so all are awaited.
    pub fn note_finished(&mut self, view: &RolloutView<'_>, progress: Option<&RolloutProgress>, elapsed: Duration) {
        let (rollout, policy) = (&view.release.rollout, view.policy());
        if self.expected_of_all.is_none() {
            let opened_at = rollout.stage_settled_at.max(rollout.acknowledged_at);
            let is_recent = opened_at.zip(last_period(&policy)).is_some_and(|(at, period)| view.as_of < at.plus(period));
            if !is_recent || !was_gate_skipped(view.release, &policy) {
                return;
            }
            self.moved_at = Some(elapsed);
        }
        // The outcomes include those of earlier stages for other targets.
        let expected = progress.zip(policy.stages.get(view.stage_index())).map(|(progress, own)| {
            let others = policy.stages.iter().zip(&progress.stages).filter(|(stage, _)| !own.selector.covers(&stage.selector));
            progress.known + others.filter_map(|(_, stage)| stage.counts).map(|it| it.succeeded + it.failed).sum::<u64>()
        });
        self.expected_of_all = Some(expected.unwrap_or(u64::MAX));
    }

    /// Whether more outcomes are expected. A device may have gone offline, so the wait ends when none has come for some time.
    pub fn are_updating(&mut self, rollout: &RolloutSummary, policy: &Policy, elapsed: Duration) -> bool {
        let has = |cause| crate::status::has_cause(rollout, cause);
        let is_held = [Cause::NoReports, Cause::DownloadErrors, Cause::TooFewSuccesses].into_iter().any(has);
        let is_blocked = has(Cause::Waitlist) && is_held || has(Cause::Frozen) || has(Cause::OnHold);
        let Some(counts) = rollout.total_counts.filter(|_| !is_blocked) else { return false };
        let (outcomes, online) = (counts.succeeded + counts.failed, rollout.online.unwrap_or_default());
        let has_outcome = self.outcomes.replace(outcomes).is_some_and(|before| before < outcomes);
        let has_list_changed = std::mem::replace(&mut self.was_listed, has(Cause::WaitlistOnline)) != has(Cause::WaitlistOnline);
        let is_gated = has(Cause::Baking) || has(Cause::AwaitingOutcomes);
        if has_outcome || has_list_changed || is_gated && online > 0 {
            self.moved_at = Some(elapsed);
        }
        // The leader stops counting when the rollout has finished.
        if online > 0 || is_gated {
            self.expected = outcomes + counts.running + online;
        }
        let has_more = counts.running > 0 || outcomes < self.expected_of_all.unwrap_or(self.expected);
        let listed_bakes = if counts.running > 0 { WAITLIST_INSTALL_BAKES } else { WAITLIST_BAKES };
        let bakes = if has(Cause::WaitlistOnline) { listed_bakes } else { u64::from(has_more) };
        self.moved_at.zip(last_period(policy)).is_some_and(|(at, period)| elapsed < at + Duration::from(period.times(bakes)))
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
    fn stages_that_are_added_for_other_targets_are_not_awaited() {
        let policy = policy("{name: a, selector: {attributes: {env: [test]}}}, {name: b}, {name: c}");
        let awaited = [1, 2, 3, 4].map(|stages| Until::Finished.within(stages, &policy));
        assert_eq!(awaited, [Until::Passed(0), Until::Finished, Until::Finished, Until::Finished]);
        assert_eq!(Until::Completed.within(1, &policy), Until::Completed);
    }

    /// Whether the wait goes on after each poll of 100 targets: its time, the successes, the installing devices and the causes.
    fn waits(polls: &[(u64, u64, u64, &[Cause])]) -> Vec<bool> {
        use tidegate_proto::admin::v1::{RolloutCondition, RolloutCounts};
        let gate = "{tolerate_percent: 1, stop_percent: 10, bake: 10s, deadline: 10s}";
        let (policy, mut stragglers) = (policy(&format!("{{name: a, gate: {gate}}}")), Stragglers::default());
        let poll = |&(secs, succeeded, running, causes): &(u64, u64, u64, &[Cause])| {
            let mut rollout = RolloutSummary::default();
            for cause in causes {
                let mut condition = RolloutCondition::default();
                cause.as_str().clone_into(&mut condition.cause);
                rollout.conditions.push(condition);
            }
            rollout.online = (!matches!(causes, [] | [Cause::Waitlist])).then(|| 100 - succeeded - running);
            rollout.total_counts = Some(RolloutCounts { succeeded, running, ..Default::default() });
            stragglers.are_updating(&rollout, &policy, Duration::from_secs(secs))
        };
        polls.iter().map(poll).collect()
    }

    const ONLINE: &[Cause] = &[Cause::Waitlist, Cause::WaitlistOnline];

    #[test]
    fn a_waitlist_is_awaited_while_its_devices_are_online_and_succeed() {
        assert_eq!(waits(&[(99, 4, 0, &[Cause::Waitlist]), (100, 5, 0, &[Cause::Waitlist])]), [false, false]);
        let polls = [(100, 5, 0, ONLINE), (120, 6, 0, ONLINE), (145, 6, 0, ONLINE), (150, 6, 0, ONLINE)];
        assert_eq!(waits(&polls), [true, true, true, false]);
    }

    #[test]
    fn a_wait_that_begins_soon_after_a_skipped_gate_awaits_all_targets() {
        let gate = "{tolerate_percent: 1, stop_percent: 10, bake: 10s, deadline: 10s}";
        let (policy, mut release) = (policy(&format!("{{name: a, gate: {gate}}}")), release("r1", RolloutState::Completed, None));
        let skipped_at = view(&release).as_of;
        release.rollout.stage_settled_at = Some(skipped_at);
        let waits = |secs_later, known| {
            let mut rollout = RolloutSummary::default();
            rollout.total_counts = Some(Default::default());
            let view =
                RolloutView { policy: Some(&policy), as_of: skipped_at.plus(Span::from_secs(secs_later)), ..view(&release) };
            let mut stragglers = Stragglers::default();
            stragglers.note_finished(&view, Some(&RolloutProgress { known, ..RolloutProgress::default() }), Duration::ZERO);
            [0, 9, 10].map(|secs| stragglers.are_updating(&rollout, &policy, Duration::from_secs(secs)))
        };
        assert_eq!(waits(9, 33), [true, true, false]);
        assert_eq!([waits(10, 33), waits(9, 0)], [[false; 3]; 2]);
    }

    #[test]
    fn a_held_waitlist_is_not_awaited() {
        for cause in [Cause::NoReports, Cause::DownloadErrors, Cause::TooFewSuccesses] {
            let held = &[cause, Cause::Waitlist, Cause::WaitlistOnline];
            assert_eq!(waits(&[(100, 5, 0, ONLINE), (101, 6, 0, held)]), [true, false]);
        }
    }

    #[test]
    fn targets_that_a_hold_keeps_from_the_release_are_not_awaited() {
        for cause in [Cause::Frozen, Cause::OnHold] {
            assert_eq!(waits(&[(100, 5, 0, ONLINE), (101, 6, 0, &[cause, Cause::WaitlistOnline])]), [true, false]);
        }
    }

    #[test]
    fn the_canaries_of_a_waitlist_are_awaited_until_the_gate_can_have_judged_them() {
        assert_eq!(waits(&[(0, 40, 10, ONLINE), (200, 40, 10, ONLINE), (240, 40, 10, ONLINE)]), [true, true, false]);
    }

    #[test]
    fn the_last_batch_of_a_waitlist_is_awaited_until_it_is_done_or_quiet() {
        assert_eq!(waits(&[(0, 30, 0, ONLINE), (9, 30, 0, &[]), (12, 80, 0, &[]), (13, 100, 0, &[])]), [true, true, true, false]);
        assert_eq!(waits(&[(0, 30, 0, ONLINE), (12, 80, 0, &[]), (22, 80, 0, &[])]), [true, true, false]);
    }

    #[test]
    fn online_targets_that_get_the_release_only_with_the_last_gate_are_awaited() {
        let polls: [(_, _, _, &[_]); 5] =
            [(0, 40, 0, &[Cause::Baking]), (15, 40, 0, &[Cause::Baking]), (16, 40, 0, &[]), (20, 90, 0, &[]), (21, 100, 0, &[])];
        assert_eq!(waits(&polls), [true, true, true, true, false]);
    }

    #[test]
    fn installations_are_awaited_only_while_others_finish() {
        assert_eq!(waits(&[(0, 90, 5, &[]), (1, 92, 3, &[]), (2, 95, 0, &[])]), [false, true, false]);
        assert_eq!(waits(&[(0, 90, 5, &[]), (1, 94, 1, &[]), (11, 94, 1, &[])]), [false, true, false]);
    }

    #[test]
    fn a_stage_is_found_by_name_before_number() {
        let release = release("r1", RolloutState::Active, None);
        let policy = staging(Some("2,50,100")).policy(0).of(release.id.clone());
        let view = RolloutView { policy: Some(&policy), ..view(&release) };
        let progress = |stage: &str| Until::Stage(stage.to_owned()).is_reached(&view).ok();
        assert_eq!(["1", "2"].map(progress), [Some(true); 2]);
        assert_eq!(["3", "50"].map(progress), [Some(false); 2]);
        assert_eq!(["0", "4"].map(progress), [None; 2]);
        assert_eq!(Until::Completed.is_reached(&view), Ok(false));
    }
}
