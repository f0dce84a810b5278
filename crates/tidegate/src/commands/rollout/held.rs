//! Why a rollout is held, as the CLI shows it.

use tidegate_client::RolloutStatus;
use tidegate_manifest::print::Value;
use tidegate_model::{HeldCause, Release, StoredBody as _};
use tidegate_proto::admin::v1::RolloutHeld;

use crate::output::{map, text};

/// The leader's current numbers, or else those that were stored when the rollout became held.
pub fn of(status: &RolloutStatus) -> Option<RolloutHeld> {
    status.progress.as_ref().and_then(|progress| progress.held.clone()).or_else(|| {
        let held = Release::of(&status.release)?.body.rollout.held()?;
        Some(RolloutHeld { cause: held.cause.as_str().to_owned(), message: held.message })
    })
}

/// Whether the rollout admits no devices. With other causes it still does.
pub fn stops_admission(held: &RolloutHeld) -> bool {
    held.cause == HeldCause::ReportsRefused.as_str()
}

/// What a table shows instead of the sub-status.
pub fn label(held: &RolloutHeld) -> String {
    format!("HELD: {}", held.cause)
}

/// For people.
pub fn line(held: &RolloutHeld) -> String {
    format!("held: {}: {}", held.cause, held.message)
}

/// For JSON and YAML output.
pub fn value(held: Option<&RolloutHeld>) -> Value {
    held.map_or(Value::Null, |held| map([("cause", text(&held.cause)), ("message", text(&held.message))]))
}
