//! One device's reports about one release.

use std::borrow::Cow;
use std::collections::BTreeSet;

use tidegate_model::{ReleaseId, Span, Timestamp};

use crate::event::{Ending, Event, EventKind};
use crate::limits;

/// An ingestion time, with a sequence number that breaks ties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The instant.
    pub at: Timestamp,
    /// Number of events ingested up to then.
    pub arrival: u64,
}

/// The cutoff for failures that an acknowledgement covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Baseline {
    /// The acknowledgement was seen after this many events.
    Arrival(u64),
    /// Its position is unknown: it covers all events ingested up to this time.
    Time(Timestamp),
}

impl Baseline {
    /// Whether an event was ingested before the cutoff.
    pub fn covers(self, moment: Moment) -> bool {
        match self {
            Self::Arrival(last) => moment.arrival <= last,
            Self::Time(at) => moment.at <= at,
        }
    }
}

/// A reported result of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The result.
    pub ending: Ending,
    /// By the device's clock, if that is plausible.
    pub at: Timestamp,
    /// When it was ingested.
    pub ingested: Moment,
    /// The stage that was open then.
    pub stage: Option<u32>,
    /// Whether the network or the disk has failed, rather than the release.
    pub is_download_error: bool,
}

/// One device's attempt at one release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempt {
    /// The stage that was open at its first event, if any.
    pub first_in: Option<u32>,
    /// Stages in which it reported an attempt.
    pub attempted_in: Vec<u32>,
    /// Outcomes, each superseding the previous one.
    pub outcomes: Vec<Outcome>,
    /// Ingestion times of its failures, in order.
    pub failures: Vec<Timestamp>,
    /// Time of the last progress report; absent in older stored formats.
    pub reported_at: Option<Timestamp>,
    /// The previous release, if reported.
    pub before: Option<ReleaseId>,
    /// Whether the last progress report was `downloading`.
    pub is_downloading: bool,
    /// Time of the first report of an offer or an attempt; absent in older stored formats.
    pub began_at: Option<Timestamp>,
    /// Time of its first `rebooting` since its last outcome.
    pub rebooted_at: Option<Timestamp>,
    /// Whether it has postponed the installation since its last progress report.
    pub is_deferred: bool,
    /// Its first crash or unexpected restart on the release, and the last two.
    pub crashes: Vec<Moment>,
    /// The last code among its failures, which is empty if none had one; absent in older stored formats.
    pub error_code: Option<Box<str>>,
}

impl Attempt {
    pub(crate) fn new(stage: Option<u32>, before: Option<ReleaseId>) -> Self {
        Self { first_in: stage, before, ..Self::default() }
    }

    /// Ingests an event while `stage` is open.
    pub(crate) fn ingest(&mut self, event: &Event, ingested: Moment, stage: Option<u32>) {
        let Event { kind, at, .. } = *event;
        if let Some(stage) = stage.filter(|stage| kind.is_attempt() && !self.attempted_in.contains(stage)) {
            self.attempted_in.push(stage);
        }
        if kind.is_crash_or_restart() {
            if self.crashes.len() == limits::CRASHES_MAX {
                self.crashes.remove(1);
            }
            self.crashes.push(ingested);
        }
        if kind.is_attempt() || kind == EventKind::Offered {
            self.began_at.get_or_insert(ingested.at);
        }
        let is_download_error = event.is_download_error(self.is_installing());
        self.is_deferred = kind == EventKind::Deferred || (self.is_deferred && !kind.is_attempt());
        if kind.is_attempt() {
            self.reported_at = Some(ingested.at);
            self.is_downloading = kind == EventKind::Downloading;
        }
        if kind == EventKind::Rebooting {
            self.rebooted_at.get_or_insert(ingested.at);
        }
        if let Some(ending) = kind.ending() {
            self.rebooted_at = None;
            if ending.is_failure() && (self.error_code.is_none() || !event.code.is_empty()) {
                self.error_code = Some(event.code.as_str().into());
            }
            self.record_outcome(Outcome { ending, at: plausible(at, ingested.at), ingested, stage, is_download_error });
        }
    }

    /// The latest outcome by device time wins, and arrival order breaks ties. A rollback always wins over what arrived before it: the
    /// system that the device went back to often has an older clock.
    fn record_outcome(&mut self, mut outcome: Outcome) {
        if outcome.ending.is_failure() {
            self.failures.push(outcome.ingested.at);
            if self.failures.len() > limits::FAILURES_MAX {
                self.failures.remove(0);
            }
        }
        if let Some(last) = self.outcomes.last().filter(|last| last.at > outcome.at) {
            if outcome.ending != Ending::RolledBack {
                return;
            }
            outcome.at = last.at.plus(Span::from_millis(1));
        }
        self.outcomes.push(outcome);
        if self.outcomes.len() > limits::OUTCOMES_MAX {
            self.outcomes.remove(0);
        }
    }

    /// Whether it had failed before the acknowledgement at `at`. Its retries may have displaced that outcome since.
    pub fn had_failed(&self, at: Timestamp, baseline: Baseline) -> bool {
        let is_displaced = self.outcomes.len() == limits::OUTCOMES_MAX && self.began_at.is_none_or(|began_at| began_at <= at);
        is_displaced || self.outcomes.iter().any(|it| it.ending.is_failure() && baseline.covers(it.ingested))
    }

    /// Whether its last report of an attempt was `installing` or `rebooting`.
    pub fn is_installing(&self) -> bool {
        let is_progress = |at| self.outcomes.last().is_none_or(|last| last.ingested.at < at);
        !self.is_downloading && self.reported_at.is_some_and(is_progress)
    }

    /// Removes all failures. If no outcome remains, the attempt is removed too.
    pub(crate) fn clear_failures(&mut self) {
        self.failures.clear();
        self.crashes.clear();
        self.error_code = None;
        self.outcomes.retain(|outcome| !outcome.ending.is_failure());
        if self.outcomes.is_empty() {
            *self = Self::new(self.first_in, self.before.take());
        }
    }

    /// The number of its failures, and the time of the last. It changes with every failure.
    pub(crate) fn last_failure(&self) -> Option<(usize, Timestamp)> {
        Some((self.failures.len(), *self.failures.last()?))
    }

    /// Whether this stage was open at its first event.
    pub fn began_in(&self, stage: u32) -> bool {
        self.first_in == Some(stage)
    }

    /// Whether it reported progress or an outcome while this stage was open.
    pub fn attempted(&self, stage: u32) -> bool {
        self.attempted_in.contains(&stage)
    }

    /// The latest result, if it was ingested while this stage was open.
    pub fn ending_in(&self, stage: u32) -> Option<Ending> {
        self.outcomes.last().filter(|outcome| outcome.stage == Some(stage)).map(|outcome| outcome.ending)
    }

    /// The latest result in any stage, unless it is an acknowledged failure.
    pub fn ending_since(&self, acknowledged: Option<Baseline>) -> Option<Ending> {
        let last = self.outcomes.last()?;
        let is_covered = last.ending.is_failure() && acknowledged.is_some_and(|until| until.covers(last.ingested));
        (!is_covered).then_some(last.ending)
    }

    /// When its last successful installation was first reported, and the first failure after that.
    pub fn lifetime(&self) -> Option<(Timestamp, Option<Timestamp>)> {
        let last = self.outcomes.iter().rposition(|outcome| !outcome.ending.is_failure())?;
        let first = self.outcomes[..=last].iter().rev().take_while(|outcome| !outcome.ending.is_failure()).last()?;
        Some((first.ingested.at, self.outcomes.get(last + 1).map(|failure| failure.ingested.at)))
    }

    /// The time from its first report to its first outcome, if that was a success.
    pub fn duration(&self) -> Option<Span> {
        Some(self.outcomes.first().filter(|first| !first.ending.is_failure())?.ingested.at.since(self.began_at?))
    }

    /// Whether its last outcome is a failure.
    pub fn has_failed(&self) -> bool {
        self.outcomes.last().is_some_and(|last| last.ending.is_failure())
    }

    /// Its failed installations since its last success. Reports with the same timestamp are copies of one.
    pub fn strikes(&self) -> usize {
        let failures = self.outcomes.iter().rev().take_while(|outcome| outcome.ending.is_failure());
        BTreeSet::from_iter(failures.filter(|outcome| !outcome.is_download_error).map(|outcome| outcome.at)).len()
    }

    /// The strikes after which it has failed for good. A hawkBit or Mender device gets no second action, unless it has lost a successful
    /// update: it may have been reflashed.
    pub fn strikes_max(&self, uses_actions: bool) -> usize {
        if uses_actions && self.lifetime().is_none() { 1 } else { limits::STRIKES_MAX }
    }

    /// Whether its last outcome is a failed download, and no installation has failed before it.
    pub fn has_only_failed_to_download(&self) -> bool {
        self.has_failed() && self.strikes() == 0
    }

    /// Whether the totals of its release leave it out.
    pub(crate) fn counts_as_failed_download(&self) -> bool {
        self.has_only_failed_to_download() && !self.is_crashing()
    }

    /// The ingestion times of its failures, without those of downloads. If it has any of those, also without the failures that are too old
    /// to tell.
    pub fn failed_installations(&self) -> Vec<Timestamp> {
        if self.outcomes.iter().all(|outcome| !outcome.is_download_error) {
            return self.failures.clone();
        }
        self.outcomes.iter().filter(|it| it.ending.is_failure() && !it.is_download_error).map(|it| it.ingested.at).collect()
    }

    /// Whether it has succeeded after a failure.
    pub fn has_recovered(&self) -> bool {
        !self.failures.is_empty() && self.healthy_since().is_some()
    }

    /// The attempt as if no download had failed, which says nothing about the release. `None` if it has not come further.
    pub fn without_failed_downloads(&self) -> Option<Cow<'_, Self>> {
        if self.outcomes.iter().all(|outcome| !outcome.is_download_error) {
            return Some(Cow::Borrowed(self));
        }
        let outcomes = Vec::from_iter(self.outcomes.iter().filter(|outcome| !outcome.is_download_error).copied());
        (!outcomes.is_empty() || self.is_installing()).then(|| Cow::Owned(Self { outcomes, ..self.clone() }))
    }

    /// Whether its last failure keeps the device from another attempt. A failed download does so only for a time, and the first not at all.
    pub fn blocks_retry(&self, now: Timestamp) -> bool {
        let Some(last) = self.outcomes.last().filter(|last| last.ending.is_failure()) else { return false };
        let wait = match self.outcomes.iter().rev().take_while(|outcome| outcome.is_download_error).count() {
            0 => return true,
            1 => return false,
            failures => limits::DOWNLOAD_RETRY_WAIT.times(4_u64.pow(failures as u32 - 2)),
        };
        now < last.ingested.at.plus(wait.min(limits::DOWNLOAD_RETRY_WAIT_MAX))
    }

    /// When its last outcome was ingested, if that is a success.
    pub fn healthy_since(&self) -> Option<Timestamp> {
        self.outcomes.last().filter(|outcome| !outcome.ending.is_failure()).map(|outcome| outcome.ingested.at)
    }
}

/// The device's timestamp, or the ingestion time if its clock is clearly wrong. Otherwise one report from a clock that was reset, or
/// runs years ahead, would be ordered before or after all others.
fn plausible(at: Timestamp, ingested: Timestamp) -> Timestamp {
    let is_plausible = at <= ingested.plus(limits::CLOCK_AHEAD_MAX) && ingested <= at.plus(limits::CLOCK_BEHIND_MAX);
    if is_plausible { at } else { ingested }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{DeviceKey, ProductId};

    use super::*;
    use crate::event::FailurePhase;

    fn at(secs: i64) -> Timestamp {
        Timestamp::from_secs(secs)
    }

    fn event(kind: EventKind, secs: i64) -> Event {
        let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("d1").unwrap());
        let (event_id, release, bundle, version, code, message, run_minutes, phase) = Default::default();
        Event { event_id, product, device, release, bundle, version, kind, at: at(secs), code, message, run_minutes, phase }
    }

    #[test]
    fn the_phase_of_a_failure_overrules_its_code_and_the_progress_before_it() {
        for (progress, code, phase, is_download_error) in [
            (EventKind::Downloading, "DNS", None, true),
            (EventKind::Installing, "DNS", None, false),
            (EventKind::Installing, "7", Some(FailurePhase::Download), true),
            (EventKind::Downloading, "DNS", Some(FailurePhase::Health), false),
        ] {
            let mut attempt = Attempt::new(Some(0), None);
            attempt.ingest(&event(progress, 1), moment(1), Some(0));
            attempt.ingest(&Event { code: code.to_owned(), phase, ..event(EventKind::Failed, 2) }, moment(2), Some(0));
            assert_eq!(attempt.outcomes[0].is_download_error, is_download_error, "{progress:?} {code} {phase:?}");
        }
    }

    #[test]
    fn a_failed_download_is_retried_after_a_growing_wait() {
        let mut attempt = Attempt::new(Some(0), None);
        let mut fail = |phase| {
            attempt.ingest(&Event { phase: Some(phase), ..event(EventKind::Failed, 2) }, moment(1), Some(0));
            [0, 60, 240, 960, 3_840, 15_360, 61_440, 86_400].into_iter().find(|secs| !attempt.blocks_retry(at(20 + secs)))
        };
        let waits = [FailurePhase::Download; 9].map(&mut fail).map(Option::unwrap);
        assert_eq!(waits, [0, 60, 240, 960, 3_840, 15_360, 61_440, 86_400, 86_400]);
        assert_eq!(fail(FailurePhase::Install), None);
    }

    fn moment(arrival: u64) -> Moment {
        Moment { at: at(20), arrival }
    }

    #[test]
    fn the_last_outcome_by_the_devices_clock_wins_then_the_last_to_arrive() {
        let mut attempt = Attempt::new(Some(0), None);
        attempt.ingest(&event(EventKind::Succeeded, 10), moment(1), Some(0));
        attempt.ingest(&event(EventKind::Failed, 5), moment(2), Some(0));
        assert_eq!(attempt.ending_in(0), Some(Ending::Succeeded));
        attempt.ingest(&event(EventKind::Failed, 10), moment(3), Some(0));
        assert_eq!(attempt.ending_in(0), Some(Ending::Failed));
        for (baseline, is_covered) in [
            (Baseline::Arrival(2), false),
            (Baseline::Arrival(3), true),
            (Baseline::Time(at(19)), false),
            (Baseline::Time(at(20)), true),
        ] {
            assert_eq!(attempt.ending_since(Some(baseline)).is_none(), is_covered, "{baseline:?}");
        }
        assert_eq!(attempt.failures.len(), 2);
    }

    #[test]
    fn a_late_outcome_belongs_to_the_stage_that_is_open_when_it_comes() {
        let mut attempt = Attempt::new(Some(0), None);
        attempt.ingest(&event(EventKind::Succeeded, 1), moment(1), Some(0));
        attempt.ingest(&event(EventKind::RolledBackLocally, 2), moment(2), Some(1));
        assert_eq!((attempt.ending_in(0), attempt.ending_in(1)), (None, Some(Ending::RolledBack)));
        assert!(attempt.attempted(0) && attempt.attempted(1) && !attempt.attempted(2));
        assert!(attempt.began_in(0) && !attempt.began_in(1));
        attempt.clear_failures();
        assert_eq!((attempt.ending_in(0), attempt.ending_in(1)), (Some(Ending::Succeeded), None));
        assert!(attempt.failures.is_empty());
    }
}
