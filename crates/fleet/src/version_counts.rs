//! How many devices run each release: now, and at the end of each hour of the last ninety days.

use std::collections::BTreeSet;

use imbl::OrdMap;
use tidegate_model::{ProductId, ReleaseId, Timestamp};

use crate::limits::VERSION_DAYS;

/// A release of a product; `None` for devices that have not reported one.
type Running = (ProductId, Option<ReleaseId>);

/// How many devices ran a release from the end of an hour on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionChange {
    /// The product.
    pub product: ProductId,
    /// The release; `None` if unreported.
    pub runs: Option<ReleaseId>,
    /// Hours since 1970.
    pub hour: u32,
    /// Devices.
    pub devices: u64,
}

impl VersionChange {
    /// When the hour ends.
    #[must_use]
    pub fn at(&self) -> Timestamp {
        Timestamp::from_secs((i64::from(self.hour) + 1) * 3_600)
    }
}

/// Current and hourly device counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct VersionCounts {
    pub(crate) now: OrdMap<Running, u64>,
    /// The last count of each hour in which it changed.
    pub(crate) past: OrdMap<(Running, u32), u64>,
    /// The day up to which old hours were dropped.
    pub(crate) swept: u32,
}

impl VersionCounts {
    /// Moves a device to another release; `from` is `None` for a new device.
    pub(crate) fn note(&mut self, product: &ProductId, from: Option<Option<&ReleaseId>>, to: Option<&ReleaseId>, at: Timestamp) {
        let hour = hour(at);
        if let Some(from) = from {
            self.add(product, from, false, hour);
        }
        self.add(product, to, true, hour);
        if hour / 24 > self.swept {
            self.swept = hour / 24;
            self.sweep((self.swept * 24).saturating_sub(VERSION_DAYS * 24));
        }
    }

    /// Removes a device.
    pub(crate) fn remove(&mut self, product: &ProductId, runs: Option<&ReleaseId>, at: Timestamp) {
        self.add(product, runs, false, hour(at));
    }

    /// Removes the counts of a product, and returns the releases that it had.
    pub(crate) fn remove_product(&mut self, product: &ProductId) -> BTreeSet<ReleaseId> {
        let releases = self.changes().filter(|change| change.product == *product).filter_map(|change| change.runs).collect();
        self.now = std::mem::take(&mut self.now).into_iter().filter(|((of, _), _)| of != product).collect();
        self.past = std::mem::take(&mut self.past).into_iter().filter(|(((of, _), _), _)| of != product).collect();
        releases
    }

    /// For how many minutes devices have had a release installed, counted in whole hours.
    pub(crate) fn device_minutes(&self, product: &ProductId, release: &ReleaseId, now: Timestamp) -> u64 {
        let (running, end) = ((product.clone(), Some(release.clone())), hour(now));
        let (mut hours, mut since, mut count) = (0, 0, 0);
        for ((_, changed), devices) in self.past.range((running.clone(), 0)..=(running, u32::MAX)) {
            let from = changed.saturating_add(1).min(end);
            hours += u64::from(from - since) * count;
            (since, count) = (from, *devices);
        }
        60 * (hours + u64::from(end - since) * count)
    }

    /// How many devices of a product run each release.
    pub(crate) fn current<'a>(&'a self, product: &'a ProductId) -> impl Iterator<Item = (Option<&'a ReleaseId>, u64)> {
        let own = self.now.range((product.clone(), None)..).take_while(move |((of, _), _)| of == product);
        own.map(|((_, runs), devices)| (runs.as_ref(), *devices))
    }

    fn add(&mut self, product: &ProductId, runs: Option<&ReleaseId>, is_more: bool, hour: u32) {
        let running = (product.clone(), runs.cloned());
        let devices = crate::bucket::count(&mut self.now, running.clone(), is_more);
        self.past.insert((running, hour), devices);
    }

    /// Drops the hours up to `last`, except the count still valid then.
    fn sweep(&mut self, last: u32) {
        let mut kept = OrdMap::new();
        let mut rows = self.past.iter().peekable();
        while let Some((key, devices)) = rows.next() {
            let (running, hour) = key;
            let is_followed = rows.peek().is_some_and(|((next, at), _)| next == running && *at <= last);
            if *hour > last || !is_followed && *devices > 0 {
                kept.insert(key.clone(), *devices);
            }
        }
        self.past = kept;
    }

    /// All changes, in the order of products and releases.
    pub(crate) fn changes(&self) -> impl Iterator<Item = VersionChange> + '_ {
        self.past.iter().map(|(((product, runs), hour), devices)| VersionChange {
            product: product.clone(),
            runs: runs.clone(),
            hour: *hour,
            devices: *devices,
        })
    }

    pub(crate) fn restore(&mut self, change: VersionChange) {
        let VersionChange { product, runs, hour, devices } = change;
        self.past.insert(((product, runs), hour), devices);
    }

    pub(crate) fn restore_device(&mut self, product: &ProductId, runs: Option<&ReleaseId>) {
        *self.now.entry((product.clone(), runs.cloned())).or_default() += 1;
    }
}

/// Hours since 1970.
pub(crate) fn hour(at: Timestamp) -> u32 {
    u32::try_from(at.since(Timestamp::from_millis(0)).as_millis() / 3_600_000).unwrap_or(u32::MAX)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn at(hour: i64) -> Timestamp {
        Timestamp::from_secs(hour * 3_600 + 60)
    }

    #[test]
    fn expired_hours_are_dropped_except_the_current_count() {
        let (product, old, new) = (ProductId::new("os").unwrap(), ReleaseId::new("r1").unwrap(), ReleaseId::new("r2").unwrap());
        let mut counts = VersionCounts::default();
        (0..3).for_each(|_| counts.note(&product, None, Some(&old), at(1)));
        counts.note(&product, Some(Some(&old)), Some(&new), at(2));
        counts.note(&product, Some(Some(&old)), Some(&new), at(2));
        let seen = |counts: &VersionCounts| -> Vec<(String, u32, u64)> {
            counts.changes().map(|change| (change.runs.unwrap().to_string(), change.hour, change.devices)).collect()
        };
        let row = |release: &str, hour, devices| (release.to_owned(), hour, devices);
        assert_eq!(seen(&counts), [row("r1", 1, 3), row("r1", 2, 1), row("r2", 2, 2)]);
        assert_eq!([&old, &new].map(|release| counts.device_minutes(&product, release, at(5)) / 60), [3 + 2, 2 * 2]);
        let later = i64::from(VERSION_DAYS) * 24 + 100;
        counts.note(&product, Some(Some(&old)), Some(&new), at(later));
        let later = u32::try_from(later).unwrap();
        assert_eq!(seen(&counts), [row("r1", 2, 1), row("r1", later, 0), row("r2", 2, 2), row("r2", later, 3)]);
    }
}
