//! Times in a test file.

use tidegate_manifest::read::{Context, values};
use tidegate_manifest::tree::Node;
use tidegate_manifest::{instant, span};
use tidegate_model::Timestamp;

/// The origin of relative times.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    pub(super) start: Timestamp,
}

impl Clock {
    /// A duration since the start, or an instant.
    pub(super) fn read(self, context: &mut Context<'_>, node: &Node, path: &str) -> Option<Timestamp> {
        let rule = "must be a duration since start, such as 1h30m, or a timestamp such as 2026-01-01T00:00:00Z";
        values::parsed(context, node, path, rule, |text| self.parse(text))
    }

    pub(super) fn parse(self, text: &str) -> Option<Timestamp> {
        instant(text).or_else(|| span(text).map(|span| self.start.plus(span)))
    }
}
