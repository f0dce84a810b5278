//! The representation of install events in command output and exports.

use tidegate_client::admin::v1::RecordedEvent;
use tidegate_manifest::print::Value;

use crate::output::{map, number, text};
use crate::time::instant;

/// An event in the format of `POST /v1/events`, plus its log position and ingestion time.
pub fn view(recorded: RecordedEvent) -> Value {
    let event = recorded.event.unwrap_or_default();
    let (kind, phase) = (event.kind().name(), event.phase().name());
    let fields = [
        ("position", number(recorded.position)),
        ("taken_in_at", instant(recorded.taken_in_at_ms)),
        ("event_id", text(event.event_id)),
        ("product", text(event.product)),
        ("device", text(event.device)),
        ("release", text(event.release.unwrap_or_default())),
        ("bundle", text(event.bundle.unwrap_or_default())),
        ("version", text(event.version.unwrap_or_default())),
        ("kind", text(kind)),
        ("phase", text(phase.unwrap_or_default())),
        ("code", text(event.code)),
        ("message", text(event.message)),
        ("run_minutes", number(Some(event.run_minutes.into()).filter(|minutes| *minutes > 0))),
        ("at", event.at_ms.map_or(Value::Null, instant)),
    ];
    // Omit fields that the device did not send.
    map(fields.into_iter().filter(|(_, value)| !matches!(value, Value::Null)))
}
