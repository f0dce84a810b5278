//! Counts discarded device reports for `rollout status`, `doctor` and the metrics.
//!
//! Each node counts in memory and periodically adds its counts to registers of the event log, so a flood of bad reports costs one write per
//! release and interval. Keys are products and releases of the catalog, never names that a device chose. The totals are diagnostics: a crash
//! can lose one interval, and a retried write can count one twice.

use std::sync::Arc;

use prost::Message as _;
use tidegate_model::{Catalog, ProductId, Release};
use tidegate_proto::storage::v1::{DiscardedReports, RegisterWrite};
use tidegate_replica::Result;

use crate::discard_counter::{CLONE_PREFIX, KEY_PREFIX, USE_PREFIX, key, sum};
use crate::events::Events;
use crate::limits::{DISCARDS_FLUSH_INTERVAL, DISCARDS_RECENT_MS};

impl Events {
    /// The cluster-wide totals of one release.
    pub(crate) fn discards_of(&self, release: &Release) -> DiscardedReports {
        self.stored_discards(&key(release.product.as_str(), release.id.as_str())).unwrap_or_default().1
    }

    /// The cluster-wide totals that grew recently.
    pub fn recent_discards(&self) -> Vec<DiscardedReports> {
        let since_ms = self.replica.platform.clock.wall_ms() - DISCARDS_RECENT_MS;
        let totals = self.all_discards(KEY_PREFIX).unwrap_or_default().into_iter().map(|(_, total)| total);
        totals.filter(|total| total.last_at_ms >= since_ms).collect()
    }

    /// The registers with a prefix, and their keys.
    pub(crate) fn all_discards(&self, prefix: &str) -> Result<Vec<(String, DiscardedReports)>> {
        let decode = |(key, value): (String, bytes::Bytes)| Some((key, DiscardedReports::decode(value).ok()?));
        self.read_registers(|registers| registers.with_prefix(prefix).filter_map(decode).collect())
    }

    /// Removes the names of these devices from the totals.
    pub(crate) async fn forget_discards(&self, product: &ProductId, devices: &[String]) -> Result<()> {
        self.sync_registers().await?;
        let is_named = |total: &DiscardedReports| total.product == product.as_str() && devices.contains(&total.last_device);
        let totals = [self.all_discards(KEY_PREFIX)?, self.all_discards(CLONE_PREFIX)?].concat();
        for (key, _) in totals.into_iter().filter(|(_, total)| is_named(total)) {
            let (expected_revision, stored) = self.stored_discards(&key)?;
            let value = DiscardedReports { last_device: String::new(), ..stored }.encode_to_vec().into();
            // After a conflict, the register names the sender of a newer report.
            self.write_register(RegisterWrite { key, expected_revision, value }).await?;
        }
        Ok(())
    }

    /// Revision and content of a register.
    pub(crate) fn stored_discards(&self, key: &str) -> Result<(u64, DiscardedReports)> {
        let (revision, value) = self.read_registers(|registers| registers.get(key))?;
        Ok((revision, DiscardedReports::decode(value).unwrap_or_default()))
    }

    /// Adds the pending counts to their registers. Counts that lose a race or find no leader stay pending.
    async fn flush_discards(&self) {
        let pending = std::mem::take(&mut *self.discards.pending());
        for (key, counts) in pending {
            let Ok((expected_revision, stored)) = self.stored_discards(&key) else {
                self.discards.add_to(key, counts);
                continue;
            };
            let value = sum(stored, counts.clone()).encode_to_vec().into();
            if self.write_register(RegisterWrite { key: key.clone(), expected_revision, value }).await != Ok(true) {
                self.discards.add_to(key, counts);
            }
        }
    }

    /// Deletes the totals of deleted products and releases. Only the leader does, because its catalog does not lag.
    async fn prune_discards(&self) {
        if !self.replica.is_leader() || !self.replica.is_fresh() {
            return;
        }
        for (key, total) in
            [KEY_PREFIX, USE_PREFIX, CLONE_PREFIX].into_iter().flat_map(|prefix| self.all_discards(prefix).unwrap_or_default())
        {
            if is_orphan(&total, self.replica.snapshots.load().state.catalog()) {
                let Ok((expected_revision, _)) = self.stored_discards(&key) else { return };
                let write = RegisterWrite { expected_revision, key, ..RegisterWrite::default() };
                // The next interval retries.
                let _is_deleted = self.write_register(write).await == Ok(true);
            }
        }
    }
}

/// Replicates this node's counts.
pub(crate) async fn replicate_discards(service: Arc<Events>) {
    loop {
        tokio::time::sleep(DISCARDS_FLUSH_INTERVAL).await;
        service.flush_discards().await;
        service.prune_discards().await;
    }
}

fn is_orphan(total: &DiscardedReports, catalog: &Catalog) -> bool {
    let has_release = total.release.is_empty() || catalog.releases().get(total.release.as_str()).is_some();
    !has_release || catalog.products().get(total.product.as_str()).is_none()
}
