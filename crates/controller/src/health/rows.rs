//! Serializes and restores evidence as rows.

use std::sync::Arc;

use tidegate_model::{BundleId, DeviceKey, Outcomes, ProductId, ReleaseId};

pub use super::codes::Reports;
use super::layered::TableId;
pub use super::trial::{Moment, Outcome, Trial};
use super::{CrashStats, Health, Register, Seen, Trials, VersionChange};

/// One row. A [`Release`](Self::Release) comes before its codes and attempts, and a device before its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HealthRow {
    /// Number of ingested events.
    Arrivals(u64),
    /// A hashed event id with its day of ingestion, and its product if that is known.
    Id(Option<ProductId>, [u8; 16]),
    /// A product that was deleted, so that ids without a product are not its own.
    DeletedIds(ProductId),
    /// A register.
    Register(String, Register),
    /// A device that was seen, without the fields that are derived from its attempts.
    Seen(ProductId, DeviceKey, Seen),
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

impl Health {
    /// All evidence, except the gate state derived from catalog changes.
    pub fn rows(&self) -> impl Iterator<Item = HealthRow> + '_ {
        let owners = || self.products.iter().map(|(product, rows)| (Some(product), rows.table)).chain([(None, TableId::SHARED)]);
        let ids = owners().flat_map(|(owner, table)| self.ids.rows(table).map(move |id| HealthRow::Id(owner.cloned(), id)));
        let registers = owners().flat_map(|(_, table)| self.tables.registers.range(table, None));
        let seen = self.products.keys().flat_map(|product| {
            self.devices(product, None).map(|(device, seen)| {
                let seen = Seen { open_attempts: Vec::new(), is_offer_open: false, ..Arc::unwrap_or_clone(seen) };
                HealthRow::Seen(product.clone(), device, seen)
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
            .chain(ids)
            .chain(self.ids.deleted.iter().cloned().map(HealthRow::DeletedIds))
            .chain(registers.map(|(key, register)| HealthRow::Register(key, register)))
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
            HealthRow::Id(product, id) => {
                let table = product.map_or(TableId::SHARED, |product| self.product_mut(&product).table);
                self.ids.restore(table, &id);
            }
            HealthRow::DeletedIds(product) => drop(self.ids.deleted.insert(product)),
            HealthRow::Register(key, register) => self.put_register(key, None, Some(register)),
            HealthRow::Seen(product, device, seen) => {
                self.versions.restore_device(&product, seen.runs.as_ref());
                self.crashes.count(&product, &seen.facts, seen.runs.as_ref(), true);
                self.put_device(&product, &device, None, Some(seen));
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
                let product = self.restored(&release)?.product.clone();
                self.put_attempt_and_device(&product, (&release, &device), None, trial);
            }
        }
        Ok(())
    }

    fn restored(&mut self, release: &ReleaseId) -> Result<&mut Trials, String> {
        self.trials.get_mut(release).ok_or_else(|| format!("a row refers to release {release} before its release row"))
    }
}
