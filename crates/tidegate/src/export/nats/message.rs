//! Subjects and headers of exported messages.

use anyhow::ensure;
use async_nats::HeaderMap;
use async_nats::header::{NATS_EXPECTED_LAST_MESSAGE_ID, NATS_EXPECTED_LAST_SEQUENCE, NATS_MESSAGE_ID};
use async_nats::jetstream::stream::Config;
use serde_json::{Value, json};
use tidegate_client::admin::v1::RecordedEvent;

use crate::export::checkpoints::Checkpoints;

/// Subject prefix of the first stream in an account; the product is appended.
pub const DEFAULT_PREFIX: &str = "tidegate.events";
const POSITION: &str = "Tidegate-Position";
const CHECKPOINTS: &str = "Tidegate-Export";

/// What a message says about the stream up to and including itself.
#[derive(Debug, PartialEq, Eq)]
pub enum Label {
    /// All checkpoints.
    Complete(Checkpoints, Option<LegacyEnd>),
    /// Only the checkpoint of the message's own filter.
    Partial(Checkpoints),
    /// The message has no checkpoints: an earlier version published it.
    Legacy { position: u64 },
}

/// The highest sequence number and the highest position of the legacy messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LegacyEnd {
    pub sequence: u64,
    pub position: u64,
}

impl Label {
    /// `None` for a message that no exporter published.
    pub fn read(headers: &HeaderMap) -> anyhow::Result<Option<Self>> {
        let Some(text) = headers.get(CHECKPOINTS) else {
            return Ok(position(headers).map(|position| Self::Legacy { position }));
        };
        let value: Value = serde_json::from_str(text.as_str())?;
        let checkpoints = Checkpoints::from_json(&value)?;
        let end = value["legacy"]["sequence"].as_u64().zip(value["legacy"]["position"].as_u64());
        let end = end.map(|(sequence, position)| LegacyEnd { sequence, position });
        Ok(Some(if value["partial"] == true { Self::Partial(checkpoints) } else { Self::Complete(checkpoints, end) }))
    }

    fn to_json(&self) -> Option<Value> {
        let (checkpoints, field) = match self {
            Self::Complete(checkpoints, end) => {
                (checkpoints, end.map(|end| ("legacy", json!({"sequence": end.sequence, "position": end.position}))))
            }
            Self::Partial(checkpoints) => (checkpoints, Some(("partial", json!(true)))),
            Self::Legacy { .. } => return None,
        };
        let mut object = checkpoints.to_json();
        if let Some((name, value)) = field {
            object[name] = value;
        }
        Some(object)
    }
}

impl LegacyEnd {
    pub fn merge(self, other: Option<Self>) -> Self {
        let other = other.unwrap_or(self);
        Self { sequence: self.sequence.max(other.sequence), position: self.position.max(other.position) }
    }
}

/// The log position of a message's event.
pub fn position(headers: &HeaderMap) -> Option<u64> {
    headers.get(POSITION)?.as_str().parse().ok()
}

/// The headers of a message that the stream stores only directly after the sequence number `after`, and after `previous`.
pub fn headers(recorded: &RecordedEvent, label: &Label, after: u64, previous: Option<&RecordedEvent>) -> HeaderMap {
    let id = |recorded: &RecordedEvent| {
        recorded.event.as_ref().map(|event| format!("{}/{}", event.product, event.event_id)).unwrap_or_default()
    };
    let mut headers = HeaderMap::new();
    headers.insert(NATS_MESSAGE_ID, id(recorded));
    headers.insert(POSITION, recorded.position.to_string());
    if let Some(value) = label.to_json() {
        headers.insert(CHECKPOINTS, value.to_string());
    }
    headers.insert(NATS_EXPECTED_LAST_SEQUENCE, after.to_string());
    if let Some(previous) = previous {
        headers.insert(NATS_EXPECTED_LAST_MESSAGE_ID, id(previous));
    }
    headers
}

/// The subject prefix of a further stream. NATS allows no two streams with the same subjects.
pub fn own_prefix(stream: &str) -> String {
    format!("tidegate.streams.{stream}")
}

/// The subject prefix to use with an existing stream.
pub fn prefix(config: &Config) -> String {
    let own = own_prefix(&config.name);
    let is_own = config.subjects.iter().any(|subject| subject.strip_prefix(&own).is_some_and(|rest| rest.starts_with('.')));
    if is_own { own } else { DEFAULT_PREFIX.to_owned() }
}

/// The subject of an event. Fails unless this stream captures it, because another one might.
pub fn subject(config: &Config, recorded: &RecordedEvent) -> anyhow::Result<String> {
    let subject = format!("{}.{}", prefix(config), recorded.event.as_ref().map_or("", |event| &event.product));
    ensure!(
        config.subjects.iter().any(|pattern| captures(pattern, &subject)),
        "stream {} does not capture the subject {subject}; add {DEFAULT_PREFIX}.> or {}.> to its subjects",
        config.name,
        own_prefix(&config.name)
    );
    Ok(subject)
}

fn captures(pattern: &str, subject: &str) -> bool {
    let mut tokens = subject.split('.');
    for wanted in pattern.split('.') {
        match tokens.next() {
            Some(_) if wanted == ">" => return true,
            Some(token) if wanted == "*" || wanted == token => {}
            _ => return false,
        }
    }
    tokens.next().is_none()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::export::tests::{event, product};

    #[test]
    fn labels_keep_their_frozen_form() {
        let mut checkpoints = Checkpoints::default();
        checkpoints.advance(&product("a"), 9);
        let end = Some(LegacyEnd { sequence: 2, position: 3 });
        let labels = [Label::Complete(checkpoints.clone(), end), Label::Partial(checkpoints), Label::Legacy { position: 9 }];
        let mut sample = include_str!("../../../../../tests/compat/export/nats-header-v1.jsonl").lines();
        for label in labels {
            let headers = headers(&event(9, 'a'), &label, 0, None);
            assert_eq!(headers.get(CHECKPOINTS).map(|value| value.as_str()), sample.next());
            assert_eq!(Label::read(&headers).unwrap(), Some(label));
        }
        assert_eq!(Label::read(&HeaderMap::new()).unwrap(), None);
    }

    #[test]
    fn events_go_only_to_subjects_of_the_named_stream() {
        for (pattern, expected) in [
            ("tidegate.events.>", Some("tidegate.events.a")),
            ("tidegate.*.a", Some("tidegate.events.a")),
            ("tidegate.>", Some("tidegate.events.a")),
            ("tidegate.streams.S.>", Some("tidegate.streams.S.a")),
            ("tidegate.streams.S2.>", None),
            ("tidegate.events.b", None),
            ("tidegate.events", None),
            ("tidegate.events.a.>", None),
        ] {
            let config = Config { name: "S".to_owned(), subjects: vec![pattern.to_owned()], ..Config::default() };
            assert_eq!(subject(&config, &event(1, 'a')).ok().as_deref(), expected, "{pattern}");
        }
    }
}
