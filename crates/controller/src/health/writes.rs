//! Writes devices and attempts, and keeps the totals, counters and indexes that are derived from them in step.

use std::sync::Arc;

use imbl::OrdMap;
use tidegate_model::{DeviceKey, ProductId, ReleaseId};

use super::Health;
use super::index::Frequencies;
use super::layered::TableId;
use super::seen::{OpenAttempt, Seen};
use super::spans::Spans;
use super::tally::Tally;
use super::totals::Counted;
use super::trial::Trial;
use super::usage::Sum;

/// What is known about the rows of one product.
#[derive(Clone, Debug, Default)]
pub(super) struct ProductRows {
    /// Has its devices, event ids, registers and index.
    pub(super) table: TableId,
    /// Of its devices, attempts and registers.
    pub(super) totals: Sum,
    pub(super) frequencies: Frequencies,
    /// The usual check intervals of its devices.
    pub(super) intervals: Spans,
    /// The devices that were offered a release and have not tried it.
    pub(super) offers: OrdMap<ReleaseId, Tally>,
    /// The devices that wait for an update slot, by cohort.
    pub(super) queued: OrdMap<String, imbl::OrdSet<DeviceKey>>,
}

impl Health {
    pub(super) fn product_mut(&mut self, product: &ProductId) -> &mut ProductRows {
        self.products.entry(product.clone()).or_insert_with(|| ProductRows { table: self.tables.create(), ..Default::default() })
    }

    /// Replaces the row `old` of a device.
    pub(super) fn put_device(&mut self, product: &ProductId, key: &DeviceKey, old: Option<&Seen>, mut new: Option<Seen>) {
        if let Some(new) = &mut new {
            new.open_attempts.retain(|open| self.has_table(open));
            if old.is_none_or(|old| (&old.offered, &old.runs) != (&new.offered, &new.runs)) {
                let offer = new.offered.as_ref().filter(|offered| new.runs.as_ref() != Some(*offered));
                new.is_offer_open = offer.is_some_and(|release| self.trial(release, key).is_none());
            }
        }
        self.count_open_attempts(old, false);
        self.count_open_attempts(new.as_ref(), true);
        let table = self.product_mut(product).table;
        let rows = self.products.get_mut(product).expect("it was just added");
        rows.totals.replace(Sum::of_device(product, key, old), Sum::of_device(product, key, new.as_ref()));
        let usual = |seen: Option<&Seen>| seen?.checks?.cadence.usual();
        rows.intervals.replace(usual(old), usual(new.as_ref()));
        let facts = new.as_ref().map(|new| &new.facts);
        rows.frequencies.update(&mut self.tables.index, (table, key), old.map(|old| &old.facts), facts);
        for (seen, is_present) in [(old, false), (new.as_ref(), true)] {
            if let Some(cohort) = seen.and_then(Seen::queued_in) {
                let queue = rows.queued.entry(cohort.to_owned()).or_default();
                drop(if is_present { queue.insert(key.clone()) } else { queue.remove(key) });
                if queue.is_empty() {
                    rows.queued.remove(cohort);
                }
            }
            let Some((release, group)) = seen.and_then(Seen::offer_group) else { continue };
            let offers = rows.offers.entry(release.clone()).or_default();
            offers.count(group, is_present);
            if offers.is_empty() {
                rows.offers.remove(release);
            }
        }
        self.tables.devices.put(table, key.clone(), new.map(Arc::new));
        self.log_change(table, key);
    }

    fn has_table(&self, open: &OpenAttempt) -> bool {
        self.trials.get(&open.release).is_some_and(|trials| trials.table == open.table)
    }

    fn count_open_attempts(&mut self, seen: Option<&Seen>, is_present: bool) {
        let Some(seen) = seen else { return };
        for open in &seen.open_attempts {
            if let Some(trials) = self.trials.get_mut(&open.release).filter(|trials| trials.table == open.table) {
                trials.tally.count(seen.attempt_group(open), is_present);
            }
        }
    }

    /// Replaces the attempt `old` at a release that has a table. The caller must then put `seen`, the row of its device.
    pub(super) fn put_attempt(
        &mut self,
        (release, key): (&ReleaseId, &DeviceKey),
        old: Option<&Trial>,
        new: Option<Trial>,
        seen: Option<&mut Seen>,
    ) {
        let Some(trials) = self.trials.get_mut(release) else { return };
        let (before, after) = (Sum::of_attempt(release, key, old), Sum::of_attempt(release, key, new.as_ref()));
        trials.rows.replace(before, after);
        trials.durations.replace(old.and_then(Trial::duration), new.as_ref().and_then(Trial::duration));
        trials.totals.note(old.and_then(Counted::of), new.as_ref().and_then(Counted::of));
        for (trial, is_present) in [(old, false), (new.as_ref(), true)] {
            trial.and_then(Trial::ended_group).into_iter().for_each(|group| trials.tally.count(group, is_present));
        }
        match (old.is_some_and(Trial::is_crashing), new.as_ref().is_some_and(Trial::is_crashing)) {
            (false, true) => drop(trials.crashing.insert(key.clone())),
            (true, false) => drop(trials.crashing.remove(key)),
            (false, false) | (true, true) => {}
        }
        match (old.and_then(Trial::last_failure), new.as_ref().and_then(Trial::last_failure)) {
            (before, Some(last)) if before != Some(last) => drop(self.failed_trials.insert((release.clone(), key.clone()), last)),
            (Some(_), None) => drop(self.failed_trials.remove(&(release.clone(), key.clone()))),
            (_, Some(_)) | (None, None) => {}
        }
        if let Some(new) = &new {
            let ended_at = new.outcomes.last().map(|outcome| outcome.ingested.at);
            trials.last_report_at = trials.last_report_at.max(ended_at).max(new.reported_at).max(new.began_at);
            seen.into_iter().for_each(|seen| seen.link(release, trials.table, new));
        }
        let (table, product) = (trials.table, trials.product.clone());
        self.product_mut(&product).totals.replace(before, after);
        self.tables.attempts.put(table, key.clone(), new.map(Arc::new));
        self.log_change(table, key);
    }

    /// Like [`Self::put_attempt`], and updates the device too.
    pub(super) fn put_attempt_and_device(
        &mut self,
        product: &ProductId,
        at: (&ReleaseId, &DeviceKey),
        old: Option<&Trial>,
        new: Trial,
    ) {
        let has_offers = || self.products.get(product).is_some_and(|rows| rows.offers.contains_key(at.0));
        // Restoring a snapshot mostly adds attempts with an outcome, and need not read their devices.
        let is_linked = new.is_open() || old.is_some() || has_offers();
        let before = is_linked.then(|| self.device(product, at.1)).flatten();
        let mut seen = before.as_deref().cloned();
        self.put_attempt(at, old, Some(new), seen.as_mut());
        if seen.as_ref() != before.as_deref() {
            self.put_device(product, at.1, before.as_deref(), seen);
        }
    }
}
