//! Writes devices and attempts, and keeps the totals, counters and indexes that are derived from them in step.

use std::sync::Arc;

use tidegate_model::{DeviceKey, ProductId, ReleaseId};

use crate::FleetState;
use crate::attempt::Attempt;
use crate::seen::{OpenAttempt, Seen};
use crate::state::ProductRows;
use crate::sum::Sum;
use crate::totals::Counted;

impl FleetState {
    pub(crate) fn product_mut(&mut self, product: &ProductId) -> &mut ProductRows {
        self.products.entry(product.clone()).or_insert_with(|| ProductRows { table: self.tables.create(), ..Default::default() })
    }

    /// Replaces the row `old` of a device.
    pub(crate) fn put_device(&mut self, product: &ProductId, key: &DeviceKey, old: Option<&Seen>, mut new: Option<Seen>) {
        if let Some(new) = &mut new {
            new.open_attempts.retain(|open| self.has_table(open));
            if old.is_none_or(|old| (&old.offered, &old.runs) != (&new.offered, &new.runs)) {
                let offer = new.offered.as_ref().filter(|offered| new.runs.as_ref() != Some(*offered));
                new.is_offer_open = offer.is_some_and(|release| self.attempt(release, key).is_none());
            }
        }
        self.count_open_attempts(old, false);
        self.count_open_attempts(new.as_ref(), true);
        let table = self.product_mut(product).table;
        let rows = self.products.get_mut(product).expect("it was just added");
        rows.device_writes += 1;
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
        self.by_release.get(&open.release).is_some_and(|attempts| attempts.table == open.table)
    }

    fn count_open_attempts(&mut self, seen: Option<&Seen>, is_present: bool) {
        let Some(seen) = seen else { return };
        for open in &seen.open_attempts {
            if let Some(attempts) = self.by_release.get_mut(&open.release).filter(|attempts| attempts.table == open.table) {
                attempts.tally.count(seen.attempt_group(open), is_present);
            }
        }
    }

    /// Replaces the attempt `old` at a release that has a table. The caller must then put `seen`, the row of its device.
    pub(crate) fn put_attempt(
        &mut self,
        (release, key): (&ReleaseId, &DeviceKey),
        old: Option<&Attempt>,
        new: Option<Attempt>,
        seen: Option<&mut Seen>,
    ) {
        let Some(attempts) = self.by_release.get_mut(release) else { return };
        let (before, after) = (Sum::of_attempt(release, key, old), Sum::of_attempt(release, key, new.as_ref()));
        attempts.rows.replace(before, after);
        attempts.durations.replace(old.and_then(Attempt::duration), new.as_ref().and_then(Attempt::duration));
        attempts.totals.note(old.and_then(Counted::of), new.as_ref().and_then(Counted::of));
        for (attempt, is_present) in [(old, false), (new.as_ref(), true)] {
            attempt.and_then(Attempt::ended_group).into_iter().for_each(|group| attempts.tally.count(group, is_present));
            attempt.into_iter().for_each(|attempt| attempts.count_failed_download(attempt, is_present));
        }
        match (old.is_some_and(Attempt::is_crashing), new.as_ref().is_some_and(Attempt::is_crashing)) {
            (false, true) => drop(attempts.crashing.insert(key.clone())),
            (true, false) => drop(attempts.crashing.remove(key)),
            (false, false) | (true, true) => {}
        }
        match (old.and_then(Attempt::last_failure), new.as_ref().and_then(Attempt::last_failure)) {
            (before, Some(last)) if before != Some(last) => {
                self.failed_attempts.insert((release.clone(), key.clone()), last);
            }
            (Some(_), None) => drop(self.failed_attempts.remove(&(release.clone(), key.clone()))),
            (_, Some(_)) | (None, None) => {}
        }
        match (old.is_some_and(Attempt::has_recovered), new.as_ref().is_some_and(Attempt::has_recovered)) {
            (false, true) => drop(self.recovered.insert((release.clone(), key.clone()))),
            (true, false) => drop(self.recovered.remove(&(release.clone(), key.clone()))),
            (false, false) | (true, true) => {}
        }
        if let Some(new) = &new {
            let ended_at = new.outcomes.last().map(|outcome| outcome.ingested.at);
            attempts.last_report_at = attempts.last_report_at.max(ended_at).max(new.reported_at).max(new.began_at);
            seen.into_iter().for_each(|seen| seen.link(release, attempts.table, new));
        }
        let (table, product) = (attempts.table, attempts.product.clone());
        self.product_mut(&product).totals.replace(before, after);
        self.tables.attempts.put(table, key.clone(), new.map(Arc::new));
        self.log_change(table, key);
    }

    /// Like [`Self::put_attempt`], and updates the device too.
    pub(crate) fn put_attempt_and_device(
        &mut self,
        product: &ProductId,
        at: (&ReleaseId, &DeviceKey),
        old: Option<&Attempt>,
        new: Attempt,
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
