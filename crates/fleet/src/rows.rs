//! Serializes and restores evidence as rows.

use std::sync::Arc;

use tidegate_model::{BundleId, DeviceKey, Outcomes, ProductId, ReleaseId};

pub use crate::attempt::{Attempt, Moment, Outcome};
pub use crate::codes::Reports;
use crate::layered::TableId;
use crate::{CrashStats, FleetState, Register, ReleaseAttempts, Seen, VersionChange};

/// One row. A [`Release`](Self::Release) comes before its codes and attempts, and a device before its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FleetRow {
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
    Attempt(ReleaseId, DeviceKey, Attempt),
    /// Totals of evicted attempts, by starting stage.
    Forgotten(ReleaseId, Option<u32>, Outcomes),
    /// Crash statistics of a release.
    Troubles(ReleaseId, CrashStats),
    /// How many devices ran a release at the end of an hour.
    Version(VersionChange),
}

impl FleetState {
    /// All evidence, except the gate state derived from catalog changes.
    pub fn rows(&self) -> impl Iterator<Item = FleetRow> + '_ {
        let owners = || self.products.iter().map(|(product, rows)| (Some(product), rows.table)).chain([(None, TableId::SHARED)]);
        let ids = owners().flat_map(|(owner, table)| self.ids.rows(table).map(move |id| FleetRow::Id(owner.cloned(), id)));
        let registers = owners().flat_map(|(_, table)| self.tables.registers.range(table, None));
        let seen = self.products.keys().flat_map(|product| {
            self.devices(product, None).map(|(device, seen)| {
                let seen = Seen { open_attempts: Vec::new(), is_offer_open: false, ..Arc::unwrap_or_clone(seen) };
                FleetRow::Seen(product.clone(), device, seen)
            })
        });
        let roll_backs = self.roll_backs.iter().cloned();
        let releases = self.by_release.iter().flat_map(|(release, attempts)| {
            let codes =
                attempts.codes.iter().map(|(code, reported)| FleetRow::Code(release.clone(), code.clone(), reported.clone()));
            let devices = self
                .attempts(release)
                .map(|(device, attempt)| FleetRow::Attempt(release.clone(), device, Arc::unwrap_or_clone(attempt)));
            let own = FleetRow::Release(release.clone(), attempts.product.clone(), attempts.bundle.clone());
            let forgotten = attempts.forgotten.iter();
            let forgotten = forgotten.map(|(stage, counted)| FleetRow::Forgotten(release.clone(), stage, *counted));
            std::iter::once(own).chain(codes).chain(devices).chain(forgotten)
        });
        std::iter::once(FleetRow::Arrivals(self.arrivals))
            .chain(ids)
            .chain(self.ids.deleted.iter().cloned().map(FleetRow::DeletedIds))
            .chain(registers.map(|(key, register)| FleetRow::Register(key, register)))
            .chain(seen)
            .chain(roll_backs.map(|(product, bundle, device)| FleetRow::RollBack(product, bundle, device)))
            .chain(releases)
            .chain(self.versions.changes().map(FleetRow::Version))
            .chain(self.crashes.stats.iter().map(|(release, stats)| FleetRow::Troubles(release.clone(), stats.clone())))
    }

    /// Restores one row. No device or attempt may occur twice.
    ///
    /// # Errors
    /// The row refers to a release whose own row has not been restored.
    pub fn restore(&mut self, row: FleetRow) -> Result<(), String> {
        match row {
            FleetRow::Version(change) => self.versions.restore(change),
            FleetRow::Troubles(release, stats) => drop(self.crashes.stats.insert(release, stats)),
            FleetRow::Forgotten(release, stage, counted) => self.restored(&release)?.forgotten.add(stage, &counted),
            FleetRow::Arrivals(arrivals) => self.arrivals = arrivals,
            FleetRow::Id(product, id) => {
                let table = product.map_or(TableId::SHARED, |product| self.product_mut(&product).table);
                self.ids.restore(table, &id);
            }
            FleetRow::DeletedIds(product) => drop(self.ids.deleted.insert(product)),
            FleetRow::Register(key, register) => self.put_register(key, None, Some(register)),
            FleetRow::Seen(product, device, seen) => {
                self.versions.restore_device(&product, seen.runs.as_ref());
                self.crashes.count(&product, &seen.facts, seen.runs.as_ref(), true);
                self.put_device(&product, &device, None, Some(seen));
            }
            FleetRow::RollBack(product, bundle, device) => {
                self.roll_backs.insert((product, bundle, device));
            }
            FleetRow::Release(release, product, bundle) => {
                self.by_release.insert(release, ReleaseAttempts::new(product, bundle, self.tables.create()));
            }
            FleetRow::Code(release, code, reports) => {
                self.restored(&release)?.codes.insert(code, reports);
            }
            FleetRow::Attempt(release, device, attempt) => {
                let product = self.restored(&release)?.product.clone();
                self.put_attempt_and_device(&product, (&release, &device), None, attempt);
            }
        }
        Ok(())
    }

    fn restored(&mut self, release: &ReleaseId) -> Result<&mut ReleaseAttempts, String> {
        self.by_release.get_mut(release).ok_or_else(|| format!("a row refers to release {release} before its release row"))
    }
}
