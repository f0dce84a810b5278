//! The JSON form of a recorded event, for `GET /v1/events` and webhooks.

use tidegate_check::json_writer as json;
use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::RecordedEvent;

/// Appends the event with the fields of `POST /v1/events`, so that it can be sent there unchanged.
pub fn write_event_json(out: &mut String, recorded: &RecordedEvent) {
    json::open(out, "position");
    json::number(out, recorded.position);
    json::field(out, "taken_in_at");
    json::instant(out, Timestamp::from_millis(recorded.taken_in_at_ms));
    let Some(event) = &recorded.event else { return out.push('}') };
    let kind = event.kind().name();
    let mut text = |name: &'static str, value: Option<&str>| {
        if let Some(value) = value {
            json::text_field(out, name, value);
        }
    };
    text("event_id", Some(&event.event_id));
    text("product", Some(&event.product));
    text("device", Some(&event.device));
    text("release", event.release.as_deref());
    text("bundle", event.bundle.as_deref());
    text("version", event.version.as_deref());
    text("kind", Some(&kind));
    text("phase", event.phase().name().as_deref());
    text("code", Some(event.code.as_str()).filter(|code| !code.is_empty()));
    text("message", Some(event.message.as_str()).filter(|message| !message.is_empty()));
    if event.run_minutes > 0 {
        json::field(out, "run_minutes");
        json::number(out, event.run_minutes.into());
    }
    if let Some(at_ms) = event.at_ms {
        json::field(out, "at");
        json::instant(out, Timestamp::from_millis(at_ms));
    }
    out.push('}');
}
