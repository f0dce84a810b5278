//! Removes devices, attempts and products from the evidence. The totals of a release remain as long as it does.

use std::collections::BTreeSet;

use tidegate_model::{Catalog, DeviceKey, ProductId, ReleaseId, Timestamp};

use crate::registers::device_register;
use crate::sum::Sum;
use crate::totals::{Counted, Totals};
use crate::{FleetState, ReleaseAttempts};

/// A release whose attempts no gate watches any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// Its id.
    pub release: ReleaseId,
    /// Whether the release was deleted.
    pub is_deleted: bool,
}

impl FleetState {
    /// Releases whose attempts no gate watches any more, each with its product and the time of its last report.
    pub fn finished<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = (Finished, &'a ProductId, Option<Timestamp>)> {
        self.by_release.iter().filter_map(|(release, attempts)| {
            let stored = catalog.releases().get(release);
            let is_watched = stored.is_some_and(|stored| tidegate_model::waitlist::is_watched(catalog, &stored.body));
            let is_deleted = stored.is_none();
            let finished = || (Finished { release: release.clone(), is_deleted }, &attempts.product, attempts.last_report_at);
            (is_deleted || !is_watched && attempts.rows.attempts > 0).then(finished)
        })
    }

    /// Evicts the attempts at these releases. Totals and failure codes are retained while the release exists, so that its codes
    /// are not new problems of the next release.
    pub fn forget(&mut self, finished: &[Finished]) {
        for Finished { release, is_deleted } in finished {
            let forgotten = Totals(self.outcomes(release));
            let Some(ReleaseAttempts { product, bundle, table, rows, codes, .. }) = self.by_release.remove(release) else {
                continue;
            };
            self.product_mut(&product).totals.replace(rows, Sum::default());
            self.tables.drop_table(table);
            if *is_deleted {
                self.crashes.stats.remove(release);
                if self.by_release.values().all(|other| other.bundle != bundle) {
                    self.roll_backs = self.roll_backs.iter().filter(|(_, of, _)| *of != bundle).cloned().collect();
                }
            } else {
                self.by_release.insert(
                    release.clone(),
                    ReleaseAttempts { codes, forgotten, ..ReleaseAttempts::new(product, bundle, self.tables.create()) },
                );
            }
            self.recovered = self.recovered.iter().filter(|(of, _)| of != release).cloned().collect();
            self.failed_attempts = self
                .failed_attempts
                .iter()
                .filter(|((of, _), _)| of != release)
                .map(|(key, last)| (key.clone(), *last))
                .collect();
        }
    }

    /// Removes all that these devices have reported. With `seen_before`, it keeps the devices that were seen since.
    pub fn remove_devices(&mut self, product: &ProductId, devices: &[DeviceKey], seen_before: Option<Timestamp>, at: Timestamp) {
        let (releases, mut removed) = (Vec::from_iter(self.attempted_releases(product).cloned()), BTreeSet::new());
        for key in devices {
            let seen = self.device(product, key);
            if seen.as_ref().zip(seen_before).is_some_and(|(seen, cutoff)| seen.at >= cutoff) {
                continue;
            }
            if let Some(seen) = &seen {
                self.crashes.count(product, &seen.facts, seen.runs.as_ref(), false);
                self.versions.remove(product, seen.runs.as_ref(), at);
                self.put_device(product, key, Some(seen), None);
            }
            releases.iter().for_each(|release| self.remove_attempt(release, key));
            let register = device_register(product, key);
            if let Some(old) = self.register(&register) {
                self.put_register(register, Some(&old), None);
            }
            removed.insert(key);
        }
        self.remove_roll_backs(product, |key| removed.contains(key));
        for release in &releases {
            let attempts = self.by_release.get_mut(release).expect("no release was removed");
            attempts.codes = attempts.codes.iter().map(|(code, reports)| (code.clone(), reports.without(&removed))).collect();
        }
    }

    fn remove_attempt(&mut self, release: &ReleaseId, key: &DeviceKey) {
        if let Some((attempt, attempts)) = self.attempt(release, key).zip(self.by_release.get_mut(release)) {
            attempts.forgotten.note(None, Counted::of(&attempt).filter(|_| !attempt.counts_as_failed_download()));
            self.put_attempt((release, key), Some(&attempt), None, None);
        }
    }

    /// Whether anything is stored about a device. One with an attempt has a row too.
    #[must_use]
    pub fn has_device(&self, product: &ProductId, key: &DeviceKey) -> bool {
        self.device(product, key).is_some() || self.register(&device_register(product, key)).is_some()
    }

    /// Whether anything is stored about a product.
    #[must_use]
    pub fn has_product(&self, product: &ProductId) -> bool {
        self.products.contains_key(product)
    }

    /// Removes all evidence of a product, including its totals.
    pub fn remove_product(&mut self, product: &ProductId) {
        let deleted = |release| Finished { release, is_deleted: true };
        self.forget(&self.attempted_releases(product).cloned().map(deleted).collect::<Vec<_>>());
        let table = self.products.remove(product).map(|rows| rows.table);
        table.into_iter().for_each(|table| self.tables.drop_table(table));
        self.ids.remove(table, product);
        self.remove_roll_backs(product, |_| true);
        self.crashes.remove_product(product);
        for release in self.versions.remove_product(product) {
            self.crashes.stats.remove(&release);
        }
    }

    fn remove_roll_backs(&mut self, product: &ProductId, is_removed: impl Fn(&DeviceKey) -> bool) {
        for roll_back in self.roll_backs.clone().iter().filter(|(of, _, key)| of == product && is_removed(key)) {
            self.roll_backs.remove(roll_back);
        }
    }
}
