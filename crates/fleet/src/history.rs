//! What a device did before its current update. Gates compare that with what it does afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_model::{ReleaseId, Span, Timestamp};

use crate::attempt::Attempt;
use crate::facts::{SeenFacts, VERSION_ATTRIBUTE};
use crate::last_error::LastError;

/// Why a device has not installed an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Skip {
    /// It reported no progress.
    NotBegun,
    /// It began, and reported no outcome.
    Unfinished,
    /// It failed, or may have.
    Failed,
}

impl Skip {
    /// For a device with this attempt.
    pub(crate) fn of(attempt: &Attempt) -> Self {
        match attempt.reported_at {
            _ if !attempt.outcomes.is_empty() => Self::Failed,
            Some(_) => Self::Unfinished,
            None => Self::NotBegun,
        }
    }
}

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
    /// Why it had not installed its previous offer when it got its last one. Of several skipped offers in a row, the greatest reason.
    pub skipped: Option<Skip>,
    /// Whether its last outcome was to refuse a downgrade that no signature allows. It retries that at each check.
    pub has_refused: bool,
    /// The values that it reported at its last offer, for the attributes that have changed since.
    pub replaced: BTreeMap<String, String>,
    /// The numbers that it has reported.
    pub metrics: super::metrics::Metrics,
    /// What last went wrong; absent in older stored formats.
    pub last_error: Option<Arc<LastError>>,
}

impl History {
    /// The device runs another release from `at` on.
    pub(crate) fn record_update(&mut self, previous: Option<ReleaseId>, at: Timestamp) {
        self.updated_at = previous.as_ref().map(|_| at);
        self.previous = previous;
        self.metrics.record_update(at);
        self.crashed_before = self.last_crash_at.take().map(|crashed_at| at.since(crashed_at));
        self.crashed_twice_before = self.earlier_crash_at.take().map(|crashed_at| at.since(crashed_at));
    }

    /// The device is offered another release, and may have `skipped` its last offer.
    pub(crate) fn record_offer(&mut self, skipped: Option<Skip>) {
        self.skipped = skipped.and(skipped.max(self.skipped));
        // The rollout that took it off that version may continue behind this one.
        self.replaced.retain(|name, _| name == VERSION_ATTRIBUTE);
    }

    /// Crashes that are reported together count as one.
    pub(crate) fn record_crash(&mut self, at: Timestamp) {
        self.earlier_crash_at = self.last_crash_at.replace(at).filter(|last| *last < at).or(self.earlier_crash_at);
    }

    pub(crate) fn record_facts(&mut self, old: &SeenFacts, new: &SeenFacts) {
        let room = crate::limits::SIGHTED_FACTS_MAX.saturating_sub(self.replaced.len());
        for (name, value) in old.attributes().filter(|(name, value)| new.attribute(name) != Some(value)).take(room) {
            self.replaced.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
}
