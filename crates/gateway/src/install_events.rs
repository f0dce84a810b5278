//! `POST /v1/events`: install events as JSON.
//!
//! A batch is accepted or rejected atomically. Errors name the index of the event.

use std::borrow::Cow;

use http::{Response, StatusCode};
use serde_json::{Value, json};
use tidegate_eligibility::spelling::trimmed;
use tidegate_proto::device::v1::{FailurePhase, InstallEvent, InstallEventKind};

use crate::body::Body;
use crate::problem::Refusal;
use crate::response::{JSON, respond};
use crate::source::IngestCounts;

/// Reads the events of a body.
pub(crate) fn from_json(body: &[u8]) -> Result<Vec<InstallEvent>, Refusal> {
    // Skip a byte order mark.
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    // A log excerpt can be in another encoding, or end in the middle of a character.
    let text = String::from_utf8_lossy(body);
    let is_repaired = matches!(text, Cow::Owned(_));
    let read = serde_json::from_str(&text).map_err(|error| Refusal::malformed(format!("body is not a JSON object: {error}")))?;
    let Value::Object(mut fields) = read else { return Err(Refusal::malformed("body must be an object with events")) };
    let Some(Value::Array(events)) = fields.remove("events") else {
        return Err(Refusal::field("events", "must be a list of events"));
    };
    events.into_iter().enumerate().map(|(number, event)| parse_event(number, event, is_repaired)).collect()
}

/// The fields of one event. Names ignore case and word separators.
struct Fields {
    number: usize,
    named: Vec<(String, Value)>,
    /// Whether invalid UTF-8 in the body was replaced.
    is_repaired: bool,
}

fn parse_event(number: usize, event: Value, is_repaired: bool) -> Result<InstallEvent, Refusal> {
    let Value::Object(raw) = event else { return Err(Refusal::field(format!("events[{number}]"), "must be an object")) };
    let plain = |(mut name, value): (String, Value)| {
        name.retain(|letter| letter.is_ascii_alphanumeric());
        name.make_ascii_lowercase();
        (name, value)
    };
    let mut fields = Fields { number, named: raw.into_iter().map(plain).collect(), is_repaired };
    Ok(InstallEvent {
        event_id: fields.text("event_id")?.unwrap_or_default(),
        product: fields.text("product")?.unwrap_or_default(),
        device: fields.text("device")?.unwrap_or_default(),
        release: fields.text("release")?,
        bundle: fields.text("bundle")?,
        version: fields.text("version")?,
        kind: fields.kind()?.into(),
        at_ms: fields.timestamp()?,
        code: fields.any_as_text("code"),
        message: fields.any_as_text("message"),
        run_minutes: fields.minutes()?,
        // It only describes a failure, so an unknown one is no reason to lose the report.
        phase: FailurePhase::from_name(trimmed(&fields.any_as_text("phase"))).unwrap_or_default().into(),
    })
}

impl Fields {
    fn invalid(&self, field: &str, rule: &str) -> Refusal {
        Refusal::field(format!("events[{}].{field}", self.number), rule)
    }

    fn take(&mut self, field: &str) -> Value {
        let is_field = |name: &str| name.bytes().eq(field.bytes().filter(|letter| *letter != b'_'));
        self.named.iter_mut().rfind(|(name, _)| is_field(name)).map(|(_, value)| value.take()).unwrap_or_default()
    }

    fn text(&mut self, field: &str) -> Result<Option<String>, Refusal> {
        match self.take(field) {
            Value::Null => Ok(None),
            Value::String(text) if self.is_repaired && text.contains(char::REPLACEMENT_CHARACTER) => {
                Err(self.invalid(field, "must be UTF-8"))
            }
            Value::String(text) => Ok(Some(text)),
            Value::Number(_) => Err(self.invalid(field, "is a number but must be text: write it in quotes")),
            Value::Bool(_) | Value::Array(_) | Value::Object(_) => Err(self.invalid(field, "must be text")),
        }
    }

    /// A field that only describes the event, such as an exit code or the lines of a log. Any value is kept, as JSON.
    fn any_as_text(&mut self, field: &str) -> String {
        match self.take(field) {
            Value::Null => String::new(),
            Value::String(text) => text,
            other => other.to_string(),
        }
    }

    fn kind(&mut self) -> Result<InstallEventKind, Refusal> {
        let kind = self.text("kind")?.unwrap_or_default();
        InstallEventKind::from_name(trimmed(&kind)).ok_or_else(|| self.invalid("kind", InstallEventKind::RULE))
    }

    fn minutes(&mut self) -> Result<u32, Refusal> {
        let minutes = match self.take("run_minutes") {
            Value::Null => return Ok(0),
            Value::Number(minutes) => minutes.as_u64().and_then(|minutes| u32::try_from(minutes).ok()),
            Value::String(_) | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
        };
        minutes.ok_or_else(|| self.invalid("run_minutes", "must be a whole number of minutes"))
    }

    /// Reads `at` (RFC 3339) or, as in gRPC, `at_ms` (Unix milliseconds).
    fn timestamp(&mut self) -> Result<Option<i64>, Refusal> {
        let at = match self.take("at") {
            Value::Null => return self.timestamp_ms(),
            at => at.as_str().and_then(|text| trimmed(text).parse::<jiff::Timestamp>().ok()),
        };
        let at = at.ok_or_else(|| self.invalid("at", "must be a timestamp such as 2026-01-31T12:00:00Z"))?;
        Ok(Some(at.as_millisecond()))
    }

    fn timestamp_ms(&mut self) -> Result<Option<i64>, Refusal> {
        let ms = match self.take("at_ms") {
            Value::Null => return Ok(None),
            // Protobuf JSON quotes 64-bit integers.
            Value::String(ms) => ms.parse().ok(),
            ms => ms.as_i64(),
        };
        ms.map(Some).ok_or_else(|| self.invalid("at_ms", "must be a whole number"))
    }
}

/// The 202 response.
pub(crate) fn accepted(counts: IngestCounts) -> Response<Body> {
    let mut body = match counts.queued {
        0 => json!({"accepted": counts.accepted, "duplicates": counts.duplicates}),
        // An edge that forwards products separately can have some events accepted and others queued.
        queued => json!({"queued": queued.saturating_add(counts.accepted).saturating_add(counts.duplicates)}),
    };
    if counts.discarded > 0 {
        body["discarded"] = counts.discarded.into();
    }
    respond(StatusCode::ACCEPTED, JSON, body.to_string())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn refused(body: &str) -> String {
        from_json(body.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn events_are_parsed_leniently() {
        let body = "\u{feff}{\"events\":[
            {\"event_id\":\"e1\",\"product\":\"os\",\"device\":\"d1\",\"release\":\"r1\",\"kind\":\"rolled_back_locally\",
             \"at\":\"2026-01-01T01:00:00+01:00\",\"code\":\"wifi\",\"battery\":[1]},
            {\"eventId\":\"e2\",\"product\":\"os\",\"device\":\"d2\",\"bundle\":null,\"kind\":\"INSTALL_EVENT_KIND_FAILED\",\"atMs\":\"5\"}]}";
        let events = from_json(body.as_bytes()).unwrap();
        let first = InstallEvent {
            event_id: "e1".to_owned(),
            product: "os".to_owned(),
            device: "d1".to_owned(),
            release: Some("r1".to_owned()),
            kind: InstallEventKind::RolledBackLocally.into(),
            at_ms: Some(1_767_225_600_000),
            code: "wifi".to_owned(),
            ..InstallEvent::default()
        };
        assert_eq!(events[0], first);
        assert_eq!((events[1].event_id.as_str(), events[1].kind(), events[1].at_ms), ("e2", InstallEventKind::Failed, Some(5)));
    }

    #[test]
    fn the_code_and_message_of_a_failure_may_be_anything() {
        let read = |fields: &[u8]| from_json(&[br#"{"events":[{"kind":"failed","#, fields, b"}]}"].concat());
        let texts = |fields: &[u8]| read(fields).unwrap().into_iter().map(|event| [event.code, event.message]).next().unwrap();
        assert_eq!(texts(br#""code":-7,"message":["a","b"]"#), ["-7", r#"["a","b"]"#]);
        assert_eq!(texts(b"\"message\":\"Ger\xe4t\""), ["", "Ger\u{fffd}t"]);
        assert_eq!(read(b"\"device\":\"Ger\xe4t\"").unwrap_err().to_string(), "events[0].device: must be UTF-8");
    }

    #[test]
    fn an_unknown_phase_is_left_out() {
        let phase = |value: &str| {
            from_json(format!(r#"{{"events":[{{"kind":"failed","phase":{value}}}]}}"#).as_bytes()).unwrap()[0].phase()
        };
        let read = [r#""download""#, r#"" Boot""#, r#""FAILURE_PHASE_HEALTH""#, r#""lunch""#, "3"].map(phase);
        assert_eq!(read.map(|phase| phase.name().unwrap_or_default()), ["download", "boot", "health", "", ""]);
    }

    #[test]
    fn errors_name_the_event_index() {
        assert_eq!(refused("[]"), "body must be an object with events");
        assert_eq!(refused("{}"), "events: must be a list of events");
        assert_eq!(refused(r#"{"events":[7]}"#), "events[0]: must be an object");
        let second = |event: &str| refused(&format!(r#"{{"events":[{{"kind":"failed"}},{event}]}}"#));
        assert_eq!(second(r#"{"device":12}"#), "events[1].device: is a number but must be text: write it in quotes");
        assert!(second(r#"{"kind":"unspecified"}"#).starts_with("events[1].kind: must be offered, "));
        assert_eq!(
            second(r#"{"kind":"failed","at":"yesterday"}"#),
            "events[1].at: must be a timestamp such as 2026-01-31T12:00:00Z"
        );
    }
}
