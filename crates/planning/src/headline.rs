//! A rollout in one sentence: its state, why, and what happens next.

use tidegate_machine::{SubStatus, sub_status};
use tidegate_model::{Cell, CellState, Rollout, RolloutState, Stage, StageState, Timestamp, Trigger};
use tidegate_proto::admin::v1::RolloutProgress;

use crate::{RolloutView, plural};

/// The sentence. `when` words a time, as in "in 5 min". `progress` makes it more specific.
pub fn headline(view: &RolloutView<'_>, progress: Option<&RolloutProgress>, when: &dyn Fn(Timestamp) -> String) -> String {
    let (release, rollout) = (view.release, &view.release.rollout);
    let because = cause(rollout).map(|cause| format!(" {cause}")).unwrap_or_default();
    match rollout.state {
        RolloutState::RolledBack => match &rollout.revert_to {
            Some(to) => format!("Withdrawn{because}; devices that installed it are offered {to} at their next check."),
            None => {
                format!("Withdrawn{because}; devices that installed it keep it until you revert them or publish a newer release.")
            }
        },
        _ if release.disabled => "Disabled; no device is offered it until you enable it.".to_owned(),
        RolloutState::Draft => match (&rollout.flag, &view.policy().trigger) {
            (Some(flag), _) => {
                format!("Draft that could not be published automatically ({flag}); it waits for you to publish it.")
            }
            (None, Trigger::After(other)) => format!("Draft; it is published automatically when {other} completes."),
            (None, Trigger::Now | Trigger::At(_)) => "Draft; no device is offered it until you publish it.".to_owned(),
        },
        RolloutState::Paused => {
            let state = if rollout.gate_failed { "Stopped automatically" } else { "Paused" };
            let since = rollout.paused_at.map(|at| format!(" {}", when(at))).unwrap_or_default();
            format!("{state}{since}{because}; it stays paused until you withdraw or resume it.")
        }
        RolloutState::Completed => match &release.next {
            Some(next) => format!("Completed; {next} is the next release in cohort {}.", release.cohort),
            None => format!("Completed; all devices in cohort {} are offered it at their next check.", release.cohort),
        },
        RolloutState::Active => active(view, progress, when),
    }
}

/// Why a rollout was paused or withdrawn, as a clause.
fn cause(rollout: &Rollout) -> Option<String> {
    let counts = rollout.evidence.stage;
    let cause = match rollout.reason.as_str() {
        "" => return None,
        "GATE_FAILED" if counts.failed > 0 => {
            &format!("{} of {} had failed or timed out", counts.failed, plural(counts.attempted, "device"))
        }
        "GATE_FAILED" => "its gate failed",
        "NEW_PROBLEM" => "devices report a failure code that is new to the product",
        "MORE_CRASHES" => "its devices crash more than similar devices",
        "MORE_SILENT" => "its devices go silent more often than similar devices",
        "LATE_TROUBLE" => "devices of a passed stage are failing",
        "EMPTY_STAGE" => "its stage has no devices",
        "SUPERSEDED" => "a newer release superseded it",
        text => return Some(format!("with the reason “{text}”")),
    };
    Some(format!("because {cause}"))
}

fn active(view: &RolloutView<'_>, progress: Option<&RolloutProgress>, when: &dyn Fn(Timestamp) -> String) -> String {
    let (rollout, policy, index) = (&view.release.rollout, view.policy(), view.stage_index());
    let Some(stage) = policy.stages.get(index) else { return "Rolling out.".to_owned() };
    let place = format!("stage {} of {} ({})", index + 1, policy.stages.len(), stage.name);
    let open_cells: Vec<(&String, &Cell)> = rollout.cells.iter().filter(|(_, cell)| cell.holds_token()).collect();
    let next = match policy.stages.get(index + 1) {
        _ if rollout.cells.values().any(|cell| cell.state == CellState::Closed) => "the next domain opens".to_owned(),
        Some(next) => format!("stage {} ({}) opens", index + 2, next.name),
        None if policy.auto_complete => "the rollout completes".to_owned(),
        None => "the last stage passes".to_owned(),
    };
    let held = progress.and_then(|progress| Some(progress.held.as_ref()?.message.clone()));
    if let Some(message) = held.or_else(|| Some(rollout.held()?.message)) {
        // The message has the form "stage NAME: PROBLEM (NUMBERS). ADVICE".
        let problem = message.strip_prefix("stage ").and_then(|rest| Some(rest.split_once(": ")?.1.split_once(" (")?.0));
        return format!("Held in {place} until this is resolved: {}.", problem.unwrap_or(&message));
    }
    let bake = stage.gate.as_ref().map(|gate| gate.bake).unwrap_or_default();
    let domains = open_cells.iter().map(|(domain, _)| Some(domain.as_str())).chain([None]);
    let bake_end = domains.filter_map(|domain| rollout.bake_ends_at(domain, bake)).filter(|end| *end > view.as_of).min();
    match sub_status(view.release, view.as_of) {
        _ if rollout.frozen_since.is_some() => format!("Suspended in {place} by a freeze; it continues when the freeze ends."),
        Some(SubStatus::WaitingTrigger) => {
            format!(
                "Scheduled; {place} opens {}.",
                rollout.stage_opened_at.map_or_else(|| "when its trigger fires".to_owned(), when)
            )
        }
        _ if rollout.stage_state == StageState::Passed => "All stages have passed; it waits for you to complete it.".to_owned(),
        Some(SubStatus::AwaitingApproval) => {
            let (given, needed) = (rollout.approvals.len(), stage.gate.as_ref().map_or(0, |gate| gate.approvals));
            format!("Waiting for approval in {place}, with {given} of {needed} given; {next} after the last approval.")
        }
        Some(SubStatus::WaitingDomain) => format!("Waiting in {place} for another rollout to leave a fault domain; then {next}."),
        Some(SubStatus::Inconclusive) => {
            format!("Waiting in {place} because too few devices have reported; {next} when enough have.")
        }
        Some(SubStatus::Baking) if stage.automatic_gate().is_some() => {
            format!(
                "Baking in {place}; {next} {}, unless devices fail.",
                bake_end.map_or_else(
                    || "when its last devices have baked".to_owned(),
                    |end| format!("{} at the earliest", when(end))
                )
            )
        }
        Some(SubStatus::Baking | SubStatus::Running) | None => {
            format!("Rolling out in {place}; {}.", next_step(view, stage, &next, when))
        }
    }
}

fn next_step(view: &RolloutView<'_>, stage: &Stage, next: &str, when: &dyn Fn(Timestamp) -> String) -> String {
    match (view.next_change_at, stage.automatic_gate()) {
        (Some(at), _) => format!("more devices are admitted {}", when(at)),
        (None, Some(gate)) => format!("{next} once its devices have reported and stayed healthy for {}", gate.bake),
        (None, None) if !view.release.rollout.all_cells_passed() => {
            let open =
                view.release.rollout.cells.iter().filter(|(_, cell)| cell.holds_token()).map(|(domain, _)| domain.as_str());
            format!("{next} when you advance domain {}", open.collect::<Vec<_>>().join(" or "))
        }
        (None, None) if view.stage_index() + 1 == view.policy().stages.len() => "it stays there until you complete it".to_owned(),
        (None, None) => format!("{next} when you advance it"),
    }
}

#[cfg(test)]
mod tests {
    use tidegate_model::{Release, Span};

    use super::*;
    use crate::fixtures::release;
    use crate::staging::built_in;

    fn sentence(state: RolloutState, change: impl FnOnce(&mut Release)) -> String {
        let mut release = release("r1", state, None);
        (release.rollout.stage_state, release.rollout.stage_opened_at) = (StageState::Open, Some(Timestamp::from_secs(0)));
        change(&mut release);
        let (policy, as_of) = (built_in(Span::from_secs(900)).of(release.id.clone()), Timestamp::from_secs(300));
        let view = RolloutView {
            release: &release,
            policy: Some(&policy),
            share: None,
            known_devices: None,
            next_change_at: None,
            as_of,
        };
        headline(&view, None, &|at| format!("in {}", at.since(as_of)))
    }

    #[test]
    fn a_bake_names_the_remaining_time_unless_it_is_frozen() {
        let bake = |release: &mut Release| {
            (release.rollout.stage_state, release.rollout.stage_settled_at) =
                (StageState::Baking, Some(Timestamp::from_secs(60)));
        };
        assert_eq!(
            sentence(RolloutState::Active, bake),
            "Baking in stage 1 of 2 (canary); stage 2 (everybody) opens in 11m at the earliest, unless devices fail."
        );
        let frozen = sentence(RolloutState::Active, |release| {
            bake(release);
            release.rollout.frozen_since = Some(Timestamp::from_secs(70));
        });
        assert_eq!(frozen, "Suspended in stage 1 of 2 (canary) by a freeze; it continues when the freeze ends.");
    }

    #[test]
    fn a_hold_names_only_its_problem() {
        let flag = "NO_DEVICES: stage canary: no known device matches it (0 known devices). Investigate with `tidegate`";
        let held = sentence(RolloutState::Active, |release| release.rollout.flag = Some(flag.to_owned()));
        assert_eq!(held, "Held in stage 1 of 2 (canary) until this is resolved: no known device matches it.");
    }

    #[test]
    fn a_stop_names_its_cause() {
        let stopped = sentence(RolloutState::Paused, |Release { rollout, .. }| {
            (rollout.gate_failed, rollout.reason) = (true, "GATE_FAILED".to_owned());
            (rollout.evidence.stage.failed, rollout.evidence.stage.attempted) = (4, 10);
        });
        assert_eq!(
            stopped,
            "Stopped automatically because 4 of 10 devices had failed or timed out; it stays paused until you withdraw or resume it."
        );
        assert!(sentence(RolloutState::Completed, |release| release.disabled = true).starts_with("Disabled;"));
    }
}
