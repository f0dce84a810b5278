//! What a device did before its current update. Gates compare that with what it does afterwards.

use std::collections::BTreeMap;

use tidegate_model::{ReleaseId, Span, Timestamp};

use super::facts::SeenFacts;

/// The past of one device.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The release that it ran before its current one.
    pub previous: Option<ReleaseId>,
    /// When it left that one.
    pub updated_at: Option<Timestamp>,
    /// Its last crash on the release that it runs.
    pub last_crash_at: Option<Timestamp>,
    /// The one before that.
    pub earlier_crash_at: Option<Timestamp>,
    /// How long before it got that release it last crashed on the previous one.
    pub crashed_before: Option<Span>,
    /// The same for the crash before that.
    pub crashed_twice_before: Option<Span>,
    /// Whether it had not installed its previous offer when it got its last one.
    pub has_skipped_offer: bool,
    /// Whether its last outcome was to refuse a downgrade that no signature allows. It retries that at each check.
    pub has_refused: bool,
    /// The values that it reported at its last offer, for the attributes that have changed since.
    pub replaced: BTreeMap<String, String>,
    /// The numbers that it has reported.
    pub metrics: super::metrics::Metrics,
}

impl History {
    /// The device runs another release from `at` on.
    pub(super) fn record_update(&mut self, previous: Option<ReleaseId>, at: Timestamp) {
        self.updated_at = previous.as_ref().map(|_| at);
        self.previous = previous;
        self.metrics.record_update(at);
        self.crashed_before = self.last_crash_at.take().map(|crashed_at| at.since(crashed_at));
        self.crashed_twice_before = self.earlier_crash_at.take().map(|crashed_at| at.since(crashed_at));
    }

    /// Crashes that are reported together count as one.
    pub(super) fn record_crash(&mut self, at: Timestamp) {
        self.earlier_crash_at = self.last_crash_at.replace(at).filter(|last| *last < at).or(self.earlier_crash_at);
    }

    pub(super) fn record_facts(&mut self, old: &SeenFacts, new: &SeenFacts) {
        let room = crate::limits::SIGHTED_FACTS_MAX.saturating_sub(self.replaced.len());
        for (name, value) in old.attributes().filter(|(name, value)| new.attribute(name) != Some(value)).take(room) {
            self.replaced.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
}
