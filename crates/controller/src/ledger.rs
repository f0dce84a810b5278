//! The counters behind one rollout's gate and roster, updated one device at a time.
//!
//! [`Rules`] turns a device into [`entry::Entry`] values, and the ledger counts equal entries. To update a device, the caller removes its
//! old row and adds the new one. An entry that starts or ends at a deadline is scheduled, so time passing needs no device rows.

mod candidates;
mod entries;
mod entry;
mod leases;
mod rules;
mod summary;

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Catalog, DeviceKey, Held, Stage, Timestamp};

use self::candidates::{Candidates, Details};
use self::entries::Entries;
use self::entry::{Labels, TRAITS_MAX};
use self::leases::Leases;
pub(crate) use self::leases::Slot;
pub(crate) use self::rules::{DeviceRow, Rules};
use crate::ages::Ages;
use crate::engine::Membership;
use crate::engine::control::{Arms, Comparison, ContactBaseline, Counted};
use crate::engine::{Population, Tests, Unsettled, WeakProof};
use crate::gate_counts::{Counts, StageCounts};
use crate::metrics::{Finding, Sums};

/// Whether a row is added or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Add,
    Remove,
}

/// The counters of one rollout under fixed [`Rules`].
#[derive(Clone, Debug)]
pub(crate) struct Ledger {
    rules: Rules,
    /// Since when it has had these rules.
    pub(crate) built_at: Timestamp,
    labels: Labels,
    entries: Entries,
    candidates: Candidates,
    /// The candidates that have checked since the stage opened.
    present: Candidates,
    pub(crate) leases: Leases,
    pub(crate) ages: Ages,
    metrics: Sums,
    /// The blocked targets at the last update, and when most of them were first and last freed.
    blocked: (u64, Option<(Timestamp, Timestamp)>),
    /// `None` after a change, until the next [`Ledger::advance`].
    summary: Option<Summary>,
}

/// The totals of the current entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    /// Whether the ledger has all devices. Until then its control group is partial, so no crash or silence counts as a failure.
    is_complete: bool,
    pub(crate) counts: StageCounts,
    /// The devices by standing.
    pub(crate) population: Population,
    /// The attributes that slice it, besides the model and the board.
    pub(crate) sliced_by: BTreeSet<String>,
    /// The attribute and the value of each of its slices that has one, by the name of the slice.
    pub(crate) attribute_values: BTreeMap<String, (String, String)>,
    /// The active targets that need an offer. Until the last stage has passed, only the blocked ones.
    pub(crate) unstarted: Population,
    /// The targets that lost their slot, and have not been seen since the stage opened.
    pub(crate) absent: Population,
    /// Its crashes and those of its control group.
    pub(crate) crashes: Comparison,
    /// Which of its own count as failures.
    pub(crate) counted_crashes: Counted,
    /// The devices whose next crash would tell more.
    pub(crate) unsettled: Unsettled,
    /// Its silent devices, and the overdue ones of its control group.
    pub(crate) silence: Comparison,
    /// Whether its own count as failures.
    pub(crate) counted_silence: Counted,
    /// What its silent and missing devices are measured against.
    pub(crate) contact: ContactBaseline,
    /// Whether time alone proves its devices.
    pub(crate) weak_proof: WeakProof,
    /// The slice, if any, and the numbers behind [`ContactBaseline::loses_proven`].
    pub(crate) lost_proven: Option<(Option<String>, Arms)>,
    /// The rollout's stored hold, if lost proven devices have caused it.
    hold: Option<Held>,
    /// The comparisons of device metrics.
    pub(crate) metrics: Vec<Finding>,
    /// A metric that the policy limits, and that no updated device has reported after its soak.
    pub(crate) unreported_metric: Option<String>,
    /// The releases on which the control group has crashed or reported metrics, and whether each was stopped and so is left out.
    baseline: BTreeMap<String, bool>,
    /// The outcomes of the population, by the stage in which each began.
    pub(crate) by_stage: BTreeMap<u32, Counts>,
    /// The same, with devices on a strike as failed.
    pub(crate) by_stage_with_strikes: BTreeMap<u32, Counts>,
    /// The population of each cell.
    pub(crate) cell_populations: BTreeMap<String, Population>,
    /// Devices that may be on the roster, whether or not they are.
    pub(crate) roster_members: u64,
    /// Of these, devices beyond the share that the stage fills.
    pub(crate) beyond_share: u64,
    /// Devices on the roster that have been healthy for the soak.
    pub(crate) proven: u64,
    /// Devices that have checked since the stage opened, but not while they had a slot.
    pub(crate) missed_slots: u64,
    /// Targets without an offer that are not blocked, and have checked since the stage opened.
    pub(crate) present: u64,
    /// Active targets that cannot join the roster, because it takes only registered devices.
    pub(crate) barred: u64,
    /// Whether only registered devices can join the roster.
    pub(crate) has_registered: bool,
}

/// A device that may join the roster.
pub(crate) struct Candidate<'a> {
    pub(crate) key: &'a DeviceKey,
    /// False for a dismissed device.
    pub(crate) is_new: bool,
    /// Its slices.
    pub(crate) slices: Membership<'a>,
    /// The names of its further slices.
    pub(crate) traits: [Option<&'a str>; TRAITS_MAX],
    /// Whether it has checked since the stage opened.
    pub(crate) is_present: bool,
    /// False if it is beyond the share that the stage fills.
    pub(crate) is_in_share: bool,
    pub(crate) claim: Claim,
}

/// What a device needs after the last gate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Claim {
    /// Nothing: it has a slot, or its board is open.
    #[default]
    None,
    /// To keep its slot of a completed rollout, because it has not finished.
    Keep,
    /// A slot, to be offered the release.
    First,
    /// A slot, to finish or repeat an installation that it began without one.
    Again,
}

impl Ledger {
    /// Deadlines apply up to `as_of`; leases begin at `now`.
    pub(crate) fn new(rules: Rules, as_of: Timestamp, now: Timestamp) -> Self {
        Self {
            rules,
            built_at: now,
            labels: Labels::default(),
            entries: Entries::new(as_of),
            candidates: Candidates::default(),
            present: Candidates::default(),
            leases: Leases::new(now),
            ages: Ages::default(),
            metrics: Sums::default(),
            blocked: (0, None),
            summary: None,
        }
    }

    /// Takes over the times of the ledger that this one replaces, so that a window which opens and closes restarts no lease.
    pub(crate) fn succeed(&mut self, previous: Self) {
        if self.rules.has_same_slots(&previous.rules) && previous.leases.now <= self.leases.now {
            self.leases.succeed(previous.leases);
            self.blocked = previous.blocked;
        }
    }

    /// When most blocked targets were last freed. They need time to check.
    pub(crate) fn unblocked_at(&self) -> Option<Timestamp> {
        self.blocked.1.map(|(_, last)| last)
    }

    /// The same, but the first such time until a device has had an offer. A short window must not postpone a hold for good.
    pub(crate) fn resumed_at(&self) -> Option<Timestamp> {
        self.blocked.1.map(|(first, last)| if self.summary().population.admitted.started() == 0 { first } else { last })
    }

    pub(crate) fn expired_leases(&self) -> impl Iterator<Item = &DeviceKey> {
        self.leases.expired(self.unblocked_at(), self.rules.lease_terms)
    }

    pub(crate) fn rules(&self) -> &Rules {
        &self.rules
    }

    /// False if the clock went back past a deadline.
    pub(crate) fn is_valid_at(&self, now: Timestamp) -> bool {
        self.entries.latest_past.is_none_or(|past| past <= now)
    }

    /// Whether the roster needs candidates that were dropped.
    pub(crate) fn needs_candidates(&self) -> bool {
        self.candidates.needs_refill() || self.present.needs_refill()
    }

    /// Starts an update at `now`, which will advance to `as_of`.
    pub(crate) fn begin(&mut self, as_of: Timestamp, now: Timestamp) {
        self.entries.now = self.entries.now.min(as_of);
        self.leases.now = now;
    }

    /// Adds a device, or removes it. The row to remove must equal the row that was added.
    pub(crate) fn apply(&mut self, row: &DeviceRow<'_>, change: Change) {
        let delta = if change == Change::Add { 1 } else { -1 };
        if change == Change::Remove {
            self.entries.flush_removed();
        }
        self.rules.entries(row, &mut self.labels, |entry, period| self.entries.apply(entry, period, change));
        self.leases.apply(row.known.key, self.rules.lease(row, &mut self.labels), change, self.rules.lease_terms);
        if let Some(candidate) = self.rules.candidate(row, &mut self.labels) {
            if candidate.details.is_present {
                self.present.apply(candidate.clone(), change);
            }
            self.candidates.apply(candidate, change);
        }
        self.summary = None;
        if row.is_stranger {
            return;
        }
        if let Some((installed_at, failed_at)) = self.rules.lifetime(row) {
            self.ages.add_installed(installed_at, delta);
            failed_at.into_iter().for_each(|end| self.ages.add_failed(installed_at, end, delta));
        }
        if let Some((device, timing)) = self.rules.contribution(row, &mut self.labels).zip(self.rules.timing) {
            self.metrics.apply(&self.rules.metrics, self.rules.lease_terms, timing.soak, &device, delta);
        }
    }

    /// Moves to `now` and brings the summary up to date. Returns whether anything has changed since the last call.
    pub(crate) fn advance(&mut self, catalog: &Catalog, now: Timestamp, is_complete: bool) -> bool {
        let is_current = |summary: &Summary| {
            summary.is_complete == is_complete
                && summary.hold == summary::hold(catalog, &self.rules)
                && summary.baseline.iter().all(|(id, was)| summary::is_stopped(catalog, &self.rules, id) == *was)
        };
        let is_outdated = !self.summary.as_ref().is_some_and(is_current);
        let has_changed = self.candidates.expire(now) | self.present.expire(now) | self.entries.advance(now) | is_outdated;
        if has_changed {
            let summary = summary::of(catalog, &self.rules, &self.labels, self.entries.current(), is_complete);
            self.summary = Some(summary.with_metrics(catalog, &self.rules, &self.metrics));
        }
        if has_changed && is_complete {
            let ((before, freed), blocked, now) = (self.blocked, self.summary().counts.stage.blocked, self.leases.now);
            let freed = if 2 * blocked < before { Some((freed.map_or(now, |(first, _)| first), now)) } else { freed };
            // The time of a freeze is taken out of the stage's age instead.
            self.blocked = (if self.rules.is_frozen() { 0 } else { blocked }, freed);
        }
        has_changed
    }

    pub(crate) fn summary(&self) -> &Summary {
        self.summary.as_ref().expect("every update ends with `advance`")
    }

    /// `None` unless the stage's gate has a sequential test.
    pub(crate) fn tests(&self, stage: &Stage) -> Option<Tests> {
        let Summary { contact, population, crashes, unsettled, .. } = self.summary();
        Tests::of(stage, self.rules.timing, *contact, &population.admitted, crashes, *unsettled)
    }

    /// The devices that join the roster next, in order. After the last stage, those that may join the waitlist.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = Candidate<'_>> {
        self.in_order(&self.candidates)
    }

    /// The candidates that have checked since the stage opened, in order.
    pub(crate) fn present(&self) -> impl Iterator<Item = Candidate<'_>> {
        self.in_order(&self.present)
    }

    /// The dismissed devices that are not blocked, in the order of their dismissal.
    pub(crate) fn dismissed(&self, only_present: bool) -> impl Iterator<Item = Candidate<'_>> {
        self.leases.turns(only_present).map(|(key, details)| self.candidate(key, false, details))
    }

    fn in_order<'a>(&'a self, queue: &'a Candidates) -> impl Iterator<Item = Candidate<'a>> {
        let queued = queue.in_order(self.summary().has_registered, self.entries.now);
        queued.map(|(rank, details)| self.candidate(&rank.key, rank.is_new, details))
    }

    fn candidate<'a>(&'a self, key: &'a DeviceKey, is_new: bool, details: &Details) -> Candidate<'a> {
        let (slices, traits) = (details.slices.resolve(&self.labels), self.labels.texts(&details.traits));
        let Details { is_present, is_in_share, claim, .. } = *details;
        Candidate { key, is_new, slices, traits, is_present, is_in_share, claim }
    }

    /// When a step may next become due without a new report.
    pub(crate) fn next_at(&self) -> Option<Timestamp> {
        self.entries.next_wakeup()
    }
}
