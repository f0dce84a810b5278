//! Parses install events. Field names are validated here, values when the step runs.

use tidegate_manifest::read::{Context, Fields, values};
use tidegate_manifest::tree::Node;

use super::clock::Clock;
use crate::limits;
use crate::script::Series;

const TEXTS: [&str; 9] = ["event_id", "product", "device", "release", "bundle", "version", "kind", "code", "message"];

/// `events: [...]`.
pub(super) fn events(clock: Clock) -> impl FnOnce(&mut Context<'_>, &Node, &str) -> Option<Vec<Series>> {
    move |context, node, path| {
        let events = values::list(values::nested(|fields| Some(series(fields, clock))))(context, node, path)?;
        let count = events.iter().fold(0_u64, |sum, series| sum.saturating_add(series.count));
        if count > limits::EVENTS_MAX {
            context.refuse(node, path, format!("must be at most {} events, with series expanded", limits::EVENTS_MAX));
        }
        Some(events)
    }
}

fn series(fields: &mut Fields<'_, '_, '_>, clock: Clock) -> Series {
    let count = fields.optional("count", values::number).unwrap_or(1);
    let first = fields.optional("first", values::number).unwrap_or(0);
    let mut series = Series { count, first, ..Series::default() };
    for name in TEXTS {
        match fields.find(name).map(Node::scalar) {
            Some(Some(scalar)) => series.fields.push((name, scalar.text.clone())),
            Some(None) => series.malformed = Some(format!("{name} must be text")),
            None => {}
        }
    }
    // Not reported: a malformed timestamp is rejected when the step runs.
    if let Some(at) = fields.find("at") {
        match at.scalar().and_then(|at| clock.parse(&at.text)) {
            Some(at) => series.fields.push(("at", at.as_millis().to_string())),
            None => series.malformed = Some("at must be a timestamp, or a duration since start".to_owned()),
        }
    }
    series
}
