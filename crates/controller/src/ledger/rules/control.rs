//! The slices of a device, and how it counts in the comparisons of crashes, silence and metrics.

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::bucket::{end_of, round_up};
use tidegate_fleet::index::Name;
use tidegate_fleet::limits::SILENT_AFTER_MAX;
use tidegate_fleet::{Seen, Skip};
use tidegate_model::{DeviceFacts as _, DeviceKey, ReleaseId, Span, Timestamp};

use super::{DeviceRow, Rules, is_in_service};
use crate::contact::absent_at;
use crate::engine::{Habit, Standing, Timing};
use crate::ledger::entry::{EarlierCrash, Entry, Label, Labels, Period, Presence, Traits};
use crate::limits::{CONTROL_GONE_INTERVALS, CONTROL_OVERDUE_INTERVALS, MODEL_ATTRIBUTE, PREVIOUS_RELEASE, SILENCE_BUCKETS};
use crate::metrics::Contribution;

/// Stands for all software that has neither a release nor a slice by version. No id can equal it.
const UNKNOWN_RELEASE: &str = "(unknown)";

impl Rules {
    /// An update can change what a device reports, so these are its values at the offer.
    pub(super) fn traits_of(&self, row: &DeviceRow<'_>, labels: &mut Labels) -> Traits {
        let mut traits = Traits::default();
        // The cap on the failures of a site applies to no further slice.
        let learned = self.learned().filter(|_| self.gate().is_some_and(|gate| gate.site.is_none()));
        let Some((learned, seen)) = learned.zip(row.known.seen) else { return traits };
        let was_offered = seen.offered.as_ref() == Some(&self.release);
        let stays = |attempt: &Attempt| match self.has_gone_on(seen) {
            // Without these, only the lost devices would remain in a slice.
            true => attempt.healthy_since().is_some() || attempt.outcomes.is_empty(),
            // Its report is often logged before its offer, and must not free its slot in the slice.
            false => row.is_on_roster && !self.has_dropped_roster,
        };
        if !was_offered && !row.attempt.is_none_or(stays) && !self.is_withdrawn {
            return traits;
        }
        let (previous, others) = traits.split_at_mut(1);
        let release = self.previous(row).map(ReleaseId::as_str);
        let unreleased =
            release.is_none().then(|| seen.unreleased_version()).flatten().and_then(|version| labels.intern_version(version));
        previous[0] =
            Some(unreleased.unwrap_or_else(|| labels.intern_pair(PREVIOUS_RELEASE, release.unwrap_or(UNKNOWN_RELEASE))));
        for (name, value) in seen.facts.attributes().take_while(|_| learned.attributes[0].is_some()) {
            let hash = Some(Name::of(name));
            let Some(index) = learned.attributes.iter().position(|sliced| *sliced == hash) else { continue };
            let replaced = seen.history.replaced.get(name).filter(|_| was_offered).map(String::as_str);
            others[index] = Some(labels.intern_pair(name, replaced.or(row.known.attribute(name)).unwrap_or(value)));
        }
        traits
    }

    fn has_gone_on(&self, seen: &Seen) -> bool {
        seen.offered.as_ref().is_some_and(|it| self.later.contains(it))
    }

    /// How the device counts in the slice of its previous release. Devices that fail or ignore every release collect on old ones,
    /// so there one that skipped an offer, or whose failure was acknowledged, is compared with what it did then.
    pub(super) fn against_own_past(&self, row: &DeviceRow<'_>, standing: Standing) -> Standing {
        let Some(seen) = row.known.seen else { return standing };
        let has_begun = row.attempt.is_some_and(|attempt| attempt.reported_at.is_some() || !attempt.outcomes.is_empty());
        let precedes_offer = || {
            row.attempt.and_then(|attempt| attempt.outcomes.first()).map(|first| first.ingested.at) >= seen.offered_at
                && seen.was_offered_other_than(self.previous(row))
        };
        let is_acknowledged =
            row.attempt.zip(self.acknowledged).is_some_and(|(attempt, (at, baseline))| attempt.had_failed(at, baseline));
        let (skipped, repeated) = if is_acknowledged {
            (Some(Skip::Failed), Standing::Acknowledged { has_rolled_back: false })
        } else if seen.offered.as_ref() == Some(&self.release) {
            (seen.history.skipped, Standing::AS_BEFORE)
        } else if self.has_gone_on(seen) {
            (Some(Skip::Unfinished), Standing::AS_BEFORE)
        } else {
            // Its past is known once its offer is logged. Until then it only keeps its slot.
            ((!self.is_withdrawn && precedes_offer()).then_some(Skip::Failed), Standing::Deferred)
        };
        if standing.skip(has_begun).is_some_and(|skip| Some(skip) <= skipped) { repeated } else { standing }
    }

    fn compared_slices(&self, row: &DeviceRow<'_>, labels: &mut Labels) -> impl Iterator<Item = Label> + use<> {
        let model = row.known.attribute(MODEL_ATTRIBUTE).map(|model| labels.intern_pair(MODEL_ATTRIBUTE, model));
        self.traits_of(row, labels).into_iter().chain([model]).flatten()
    }

    /// The contact of a device that is not updating, if it is sampled and has checked since the stage opened.
    pub(super) fn idle_entries(&self, row: &DeviceRow<'_>, labels: &mut Labels, emit: &mut impl FnMut(Entry, Period)) {
        let Some(((samples, log_interval), seen)) = self.control.zip(row.known.seen) else { return };
        let is_updated = seen.runs.as_ref() == Some(&self.release);
        let (salt, usual) = (self.salt.filter(|_| is_updated), seen.checks.and_then(|checks| checks.cadence.usual()));
        if seen.has_pending_offer() {
            return;
        }
        let is_sampled = samples.contains(row.known.key, salt);
        // A waitlist logs the return of each device, and those that are still away say nothing about the others.
        if row.attempt.is_none() && if self.has_passed { self.is_present(row) } else { is_sampled } {
            let measuring = self.measuring.filter(|_| usual.is_none() && seen.checks.is_some());
            let connected_at =
                |since| if self.has_passed { seen.at } else { seen.history.updated_at.map_or(since, |at| at.min(since)) };
            let known_at = measuring.map(|(since, time)| end_of(connected_at(since), time));
            let unknown = if self.has_passed { Habit::Returned } else { Habit::Unknown };
            let known = if usual.is_some() { Habit::Regular } else { Habit::Irregular };
            for slice in self.compared_slices(row, labels).map(Some).chain([None]) {
                for (period, is_unknown) in Period::ALWAYS.split(known_at) {
                    emit(Entry::Sampled { slice, habit: if is_unknown { unknown } else { known } }, period);
                }
            }
        }
        let checks = seen.checks.filter(|checks| is_sampled && checks.last_at >= self.opened_at);
        let (Some(checks), Some(runs), Some(usual)) = (checks, &seen.runs, usual) else { return };
        let after = |since, intervals| absent_at(since, usual, intervals, log_interval);
        let [overdue_at, gone_at] = [CONTROL_OVERDUE_INTERVALS, CONTROL_GONE_INTERVALS].map(|it| Some(after(checks.last_at, it)));
        // A device whose proof is so recent that it cannot be overdue yet must not outvote those that are.
        let proven_at = row.attempt.filter(|_| is_updated).and_then(Attempt::healthy_since).zip(self.timing);
        let new_until = proven_at.map(|(since, timing)| after(since.plus(timing.soak), CONTROL_OVERDUE_INTERVALS));
        let (runs, is_compared) = (labels.intern(runs.as_str()), !is_updated || self.keeps_slot(row));
        for slice in self.compared_slices(row, labels).map(Some).chain([None]) {
            let seniority = samples.seniority(row.known.key, salt.filter(|_| slice.is_none())) as u8;
            let idle = |presence, is_compared| Entry::Idle { slice, runs, is_compared, seniority, presence };
            for (period, is_new) in Period::until(overdue_at).split(new_until) {
                emit(idle(Presence::Punctual, is_compared && !is_new), period);
            }
            emit(idle(Presence::Overdue, is_compared), Period { from: overdue_at, until: gone_at });
            emit(idle(Presence::Gone, is_compared), Period { from: gone_at, until: None });
        }
    }

    /// The same for a device that would be a target, had it not skipped the release for a later one.
    pub(super) fn ahead_entries(&self, row: &DeviceRow<'_>, labels: &mut Labels, emit: &mut impl FnMut(Entry, Period)) {
        let Some(((samples, _), seen)) = self.control.zip(row.known.seen) else { return };
        let Some((runs, log_interval)) = seen.runs.as_ref().and_then(|runs| self.logged_later.get_key_value(runs)) else {
            return;
        };
        let is_selected = is_in_service(row) && self.stage.selector.matches(&row.known);
        let is_sampled = is_selected && samples.contains(row.known.key, None) && !seen.has_pending_offer();
        let checks = seen.checks.filter(|checks| is_sampled && checks.last_at >= self.opened_at);
        let Some((last_at, usual)) = checks.and_then(|checks| Some((checks.last_at, checks.cadence.usual()?))) else { return };
        let (runs, overdue_at) =
            (labels.intern(runs.as_str()), absent_at(last_at, usual, CONTROL_OVERDUE_INTERVALS, *log_interval));
        for slice in self.compared_slices(row, labels).map(Some).chain([None]) {
            for (period, is_punctual) in Period::ALWAYS.split(Some(overdue_at)) {
                emit(Entry::Ahead { slice, runs, is_overdue: !is_punctual }, period);
            }
        }
    }

    /// Whether the device's checks are logged for the control group, while those of others are not.
    pub(crate) fn is_singled_out(&self, device: &DeviceKey) -> bool {
        self.control.is_some_and(|(samples, _)| samples.is_partial() && samples.contains(device, None))
    }

    /// Until when the device's last crash on the release is recent.
    pub(super) fn crashing_until(timing: &Timing, row: &DeviceRow<'_>) -> Option<Timestamp> {
        row.attempt?.crashes.last().map(|crash| end_of(crash.at, timing.crash_window()))
    }

    /// The device's previous release, if its last crash on that one may explain crashes on this one.
    pub(super) fn excuse(&self, timing: &Timing, row: &DeviceRow<'_>, labels: &mut Labels) -> Option<Label> {
        let seen = row.known.seen.filter(|seen| seen.runs.as_ref() == Some(&self.release))?;
        timing.excuses(&seen.history, row.attempt?).then_some(())?;
        Some(labels.intern(self.previous(row)?.as_str()))
    }

    pub(super) fn crash_entries(
        &self,
        timing: &Timing,
        row: &DeviceRow<'_>,
        labels: &mut Labels,
        emit: &mut impl FnMut(Entry, Period),
    ) {
        let Some(seen) = row.known.seen else { return };
        let (window, crashing_until) = (timing.crash_window(), Self::crashing_until(timing, row));
        let crash = |labels: &mut Labels, gap: Option<Span>| {
            let is_repeat = gap.is_some_and(|gap| gap <= timing.recurrence());
            self.previous(row).map(|release| EarlierCrash { release: labels.intern(release.as_str()), is_repeat })
        };
        let history = &seen.history;
        if seen.runs.as_ref() == Some(&self.release) || crashing_until.is_some() {
            let had_crashed = history.crashed_before.is_some_and(|before| before <= window);
            let crash =
                (had_crashed && seen.runs.as_ref() == Some(&self.release)).then(|| crash(labels, history.crashed_twice_before));
            let is_once = row.attempt.is_some_and(|attempt| attempt.crashes.len() == 1);
            for slice in self.compared_slices(row, labels).map(Some).chain([None]) {
                for (period, is_crashing) in Period::ALWAYS.split(crashing_until) {
                    emit(Entry::Updated { slice, crash: crash.flatten(), is_crashing, is_once: is_crashing && is_once }, period);
                }
            }
        } else if row.attempt.is_none_or(|attempt| attempt.outcomes.is_empty()) {
            let bucket = Span::from_millis(SILENT_AFTER_MAX.as_millis() / SILENCE_BUCKETS);
            let while_seen = Period::until(Some(round_up(seen.at.plus(SILENT_AFTER_MAX.max(self.period())), bucket)));
            let gap = history.last_crash_at.zip(history.earlier_crash_at).map(|(last, earlier)| last.since(earlier));
            for (period, has_crashed) in while_seen.split(history.last_crash_at.map(|at| end_of(at, window))) {
                let crash = has_crashed.then(|| crash(labels, gap)).flatten();
                let slices = crash.map(|_| self.compared_slices(row, labels)).into_iter().flatten();
                slices.map(Some).chain([None]).for_each(|slice| emit(Entry::NotUpdated { slice, crash }, period));
            }
        }
    }

    /// `None` unless the device's metrics count. An acknowledgement covers the devices that were updated before it.
    pub(in crate::ledger) fn contribution<'a>(&self, row: &DeviceRow<'a>, labels: &mut Labels) -> Option<Contribution<'a>> {
        let seen = row.known.seen.filter(|_| !self.metrics.is_empty())?;
        let (metrics, since) = (&seen.history.metrics, seen.history.metrics.since?);
        if self.has_moved_on(row) || self.is_isolated(&row.known) {
            return None;
        }
        if seen.runs.as_ref() != Some(&self.release) {
            let baseline = seen.runs.as_ref().filter(|_| self.is_member(row))?.as_str();
            return Some(Contribution { metrics, slices: None, baseline });
        }
        self.acknowledged.is_none_or(|(at, _)| at < since).then(|| {
            let slices = self.compared_slices(row, labels);
            let slices = Some(slices.map(|slice| labels.text(slice).to_owned()).collect());
            Contribution { metrics, slices, baseline: seen.history.previous.as_ref().map_or("", ReleaseId::as_str) }
        })
    }

    /// The release that the device ran before this one, or still runs.
    fn previous<'a>(&self, row: &DeviceRow<'a>) -> Option<&'a ReleaseId> {
        let seen = row.known.seen?;
        let known = if seen.runs.as_ref() == Some(&self.release) { &seen.history.previous } else { &seen.runs };
        row.attempt.map_or(known, |attempt| &attempt.before).as_ref()
    }
}
