//! How the CLI shows the status of a rollout. Codes of a newer node are printed as they are.

use tidegate_client::admin::v1::{RolloutCondition, RolloutCounts, RolloutHeld, RolloutSummary};
use tidegate_controller::status::{Cause, State};
use tidegate_manifest::print::Value;
use tidegate_model::{ObjectRef, RolloutState, Timestamp};

use crate::output::{map, number, text};
use crate::time::instant;

/// What a table shows instead of the sub-status, if that would hide why the rollout stands still.
pub fn obstacle(rollout: &RolloutSummary) -> Option<String> {
    match (State::parse(&rollout.state), Cause::parse(&rollout.cause)) {
        (Some(State::Held | State::Blocked) | None, _) => Some(format!("{}: {}", rollout.state, rollout.cause)),
        (
            _,
            Some(
                Cause::UnauthenticatedReports
                | Cause::AwaitingResends
                | Cause::OutcomesInDoubt
                | Cause::TargetsBlocked
                | Cause::TargetsStranded
                | Cause::MetricInDoubt,
            ),
        ) => Some(rollout.cause.clone()),
        (Some(_), _) => {
            let mut causes = rollout.conditions.iter().map(|condition| &condition.cause);
            causes
                .find(|cause| {
                    Cause::parse(cause).is_some_and(|cause| {
                        matches!(cause, Cause::RollbackFailed | Cause::RollbackIncomplete | Cause::Failing | Cause::SliceStopped)
                            || cause.is_refusal_by_agents()
                    })
                })
                .cloned()
        }
    }
}

/// The obstacle, or else the sub-status. One that only says RUNNING gives way to the state that `tidegate status` shows.
pub fn label(rollout: &RolloutSummary) -> String {
    let is_waiting = rollout.sub_status == State::Running.as_str() && State::parse(&rollout.state) == Some(State::Waiting);
    obstacle(rollout).unwrap_or_else(|| if is_waiting { &rollout.state } else { &rollout.sub_status }.clone())
}

/// A lifecycle state in a sentence.
pub fn lifecycle(state: RolloutState) -> &'static str {
    if state == RolloutState::RolledBack { "withdrawn" } else { state.as_str() }
}

/// The message, with the suggested command.
pub fn advice(rollout: &RolloutSummary) -> String {
    if rollout.command.is_empty() { rollout.message.clone() } else { format!("{} Next: {}", rollout.message, rollout.command) }
}

/// How long it is expected to run.
pub fn remaining(rollout: &RolloutSummary) -> Option<tidegate_model::Span> {
    Some(Timestamp::from_millis(rollout.estimated_finish_ms?).since(crate::time::now()))
}

/// The same in words, as in "about 3 hours". The cluster cannot tell how long blocked targets will delay it.
pub fn estimate(rollout: &RolloutSummary) -> Option<String> {
    let minutes = remaining(rollout)?.as_millis().div_ceil(60_000) as usize;
    let (count, unit) = match minutes {
        ..=100 => (minutes.next_multiple_of(5), "minute"),
        101..=2_880 => ((minutes + 30) / 60, "hour"),
        _ => ((minutes + 720) / 1_440, "day"),
    };
    let delay = if rollout.blocked() > 0 { ", plus any wait for targets that are held or outside their window" } else { "" };
    Some(format!("about {}{delay}", tidegate_planning::plural(count, unit)))
}

/// The numbers behind a held rollout.
pub fn held_line(held: &RolloutHeld) -> String {
    format!("held: {}: {}", held.cause, held.message)
}

/// The field `held` of JSON and YAML output.
pub fn held(held: &RolloutHeld) -> Value {
    let slice = held.slice.as_ref().map_or(Value::Null, text);
    map([("cause", text(&held.cause)), ("signal", text(&held.signal)), ("slice", slice), ("message", text(&held.message))])
}

/// The field `status` of JSON and YAML output.
pub fn status(rollout: &RolloutSummary) -> Value {
    let condition = |condition: &RolloutCondition| {
        let object = condition.object.clone().and_then(|object| ObjectRef::try_from(object).ok());
        map([
            ("cause", text(&condition.cause)),
            ("object", object.map_or(Value::Null, |object| text(object.to_string()))),
            ("until", condition.until_ms.map_or(Value::Null, instant)),
        ])
    };
    map([
        ("state", text(&rollout.state)),
        ("cause", text(&rollout.cause)),
        ("offered", Value::Bool(rollout.offered)),
        ("conditions", Value::List(rollout.conditions.iter().map(condition).collect())),
        ("action", text(&rollout.action)),
        ("command", text(&rollout.command)),
        ("message", text(&rollout.message)),
        ("total_counts", rollout.total_counts.as_ref().map_or(Value::Null, counts)),
        ("stage_counts", rollout.stage_counts.as_ref().map_or(Value::Null, counts)),
        ("targets", number(rollout.targets)),
        ("blocked", number(rollout.blocked)),
        ("admitted", number(rollout.admitted)),
        ("estimated_finish", rollout.estimated_finish_ms.map_or(Value::Null, instant)),
    ])
}

/// Outcome counts in JSON and YAML output.
pub fn counts(counts: &RolloutCounts) -> Value {
    map([
        ("attempted", number(counts.attempted)),
        ("succeeded", number(counts.succeeded)),
        ("failed", number(counts.failed)),
        ("rolled_back", number(counts.rolled_back)),
        ("running", number(counts.running)),
        ("silent", number(counts.silent)),
    ])
}
