//! Serializes and restores evidence as rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{BundleId, DeviceKey, Outcomes, ProductId, ReleaseId, Timestamp};

pub use super::codes::Reports;
use super::totals::Counted;
pub use super::trial::{Moment, Outcome, Trial};
use super::{CrashStats, Health, Seen, SeenFacts, Trials, VersionChange};

/// One row. A [`Release`](Self::Release) comes before its codes and trials; otherwise the order does not matter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HealthRow {
    /// Number of ingested events.
    Arrivals(u64),
    /// A hashed event id with its day of ingestion.
    Id([u8; 16]),
    /// A device that was seen.
    Seen(SeenRow),
    /// A local rollback.
    RollBack(ProductId, BundleId, DeviceKey),
    /// A release that was attempted.
    Release(ReleaseId, ProductId, BundleId),
    /// A failure code of a release.
    Code(ReleaseId, String, Reports),
    /// A device's attempt at a release.
    Trial(ReleaseId, DeviceKey, Trial),
    /// Totals of evicted attempts, by starting stage.
    Forgotten(ReleaseId, Option<u32>, Outcomes),
    /// Crash statistics of a release.
    Troubles(ReleaseId, CrashStats),
    /// How many devices ran a release at the end of an hour.
    Version(VersionChange),
}

/// A device that was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenRow {
    /// Its product.
    pub product: ProductId,
    /// Its key.
    pub device: DeviceKey,
    /// Time of the last sighting.
    pub at: Timestamp,
    /// Reported attributes.
    pub attributes: Vec<(String, String)>,
    /// Reported tags.
    pub tags: BTreeSet<String>,
    /// The installed release, if reported.
    pub runs: Option<ReleaseId>,
    /// The release that it was offered last.
    pub offered: Option<ReleaseId>,
    /// When that release was first offered.
    pub offered_at: Option<Timestamp>,
    /// Its last crash that counted in the comparison between releases.
    pub crashed_at: Option<Timestamp>,
}

impl Health {
    /// All evidence, except the gate state derived from catalog changes.
    pub fn rows(&self) -> impl Iterator<Item = HealthRow> + '_ {
        let seen = self.device_tables.keys().flat_map(|product| {
            self.devices(product, None).map(|(device, seen)| {
                let Seen { at, facts, runs, offered, offered_at, crashed_at } = Arc::unwrap_or_clone(seen);
                let attributes = facts.attributes().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
                let (product, tags) = (product.clone(), facts.tags().map(str::to_owned).collect());
                HealthRow::Seen(SeenRow { product, device, at, attributes, tags, runs, offered, offered_at, crashed_at })
            })
        });
        let roll_backs = self.roll_backs.iter().cloned();
        let releases = self.trials.iter().flat_map(|(release, trials)| {
            let codes =
                trials.codes.iter().map(|(code, reported)| HealthRow::Code(release.clone(), code.clone(), reported.clone()));
            let devices = self
                .attempts(release)
                .map(|(device, trial)| HealthRow::Trial(release.clone(), device, Arc::unwrap_or_clone(trial)));
            let own = HealthRow::Release(release.clone(), trials.product.clone(), trials.bundle.clone());
            let forgotten = trials.forgotten.iter();
            let forgotten = forgotten.map(|(stage, counted)| HealthRow::Forgotten(release.clone(), stage, *counted));
            std::iter::once(own).chain(codes).chain(devices).chain(forgotten)
        });
        std::iter::once(HealthRow::Arrivals(self.arrivals))
            .chain(self.ids.rows().map(HealthRow::Id))
            .chain(seen)
            .chain(roll_backs.map(|(product, bundle, device)| HealthRow::RollBack(product, bundle, device)))
            .chain(releases)
            .chain(self.versions.changes().map(HealthRow::Version))
            .chain(self.crashes.stats.iter().map(|(release, stats)| HealthRow::Troubles(release.clone(), stats.clone())))
    }

    /// Restores one row. No device or attempt may occur twice.
    ///
    /// # Errors
    /// The row refers to a release whose own row has not been restored.
    pub fn restore(&mut self, row: HealthRow) -> Result<(), String> {
        match row {
            HealthRow::Version(change) => self.versions.restore(change),
            HealthRow::Troubles(release, stats) => drop(self.crashes.stats.insert(release, stats)),
            HealthRow::Forgotten(release, stage, counted) => self.restored(&release)?.forgotten.add(stage, &counted),
            HealthRow::Arrivals(arrivals) => self.arrivals = arrivals,
            HealthRow::Id(id) => self.ids.restore(&id),
            HealthRow::Seen(SeenRow { product, device, at, attributes, tags, runs, offered, offered_at, crashed_at }) => {
                self.versions.restore_device(&product, runs.as_ref());
                let attributes = attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                let seen = Seen {
                    at,
                    facts: SeenFacts::new(attributes, tags.iter().map(String::as_str)),
                    runs,
                    offered,
                    offered_at,
                    crashed_at,
                };
                self.crashes.count(&product, &seen.facts, seen.runs.as_ref(), true);
                let table = self.ensure_device_table(&product);
                self.tables.devices.insert(table, device, Arc::new(seen));
                self.seen_total += 1;
            }
            HealthRow::RollBack(product, bundle, device) => {
                self.roll_backs.insert((product, bundle, device));
            }
            HealthRow::Release(release, product, bundle) => {
                self.trials.insert(release, Trials::new(product, bundle, self.tables.create()));
            }
            HealthRow::Code(release, code, reports) => {
                self.restored(&release)?.codes.insert(code, reports);
            }
            HealthRow::Trial(release, device, trial) => {
                let last_failure = trial.last_failure();
                let trials = self.restored(&release)?;
                trials.totals.note(None, Counted::of(&trial));
                trials.devices += 1;
                let table = trials.table;
                self.tables.attempts.insert(table, device.clone(), Arc::new(trial));
                self.trials_total += 1;
                if let Some(last) = last_failure {
                    self.failed_trials.insert((release, device), last);
                }
            }
        }
        Ok(())
    }

    fn restored(&mut self, release: &ReleaseId) -> Result<&mut Trials, String> {
        self.trials.get_mut(release).ok_or_else(|| format!("a row refers to release {release} before its release row"))
    }
}
