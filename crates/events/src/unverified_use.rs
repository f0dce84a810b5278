//! Remembers which releases are run by devices that lack a valid credential. Their checks are no evidence, but retention must keep those
//! releases. Each has a register, which `discards` writes and deletes.

use std::collections::BTreeSet;

use tidegate_model::{Product, ReleaseId, Timestamp};
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::storage::v1::DiscardedReports;
use tidegate_replica::Result;

use crate::convert::SightingReader;
use crate::discard_counter::USE_PREFIX;
use crate::events::Events;
use crate::limits::UNVERIFIED_USE_REFRESH;

impl Events {
    /// The releases that such devices have run within the product's active window.
    pub fn unverified_use(&self, product: &Product, now: Timestamp) -> Result<BTreeSet<ReleaseId>> {
        let (prefix, window) = (format!("{USE_PREFIX}{}/", product.id), product.active_window.plus(UNVERIFIED_USE_REFRESH));
        let uses = self.all_discards(&prefix)?.into_iter().map(|(_, it)| it);
        let recent = uses.filter(|it| now < Timestamp::from_millis(it.last_at_ms).plus(window));
        Ok(recent.filter_map(|it| ReleaseId::new(&it.release).ok()).collect())
    }

    /// Notes the releases that these discarded checks name.
    pub(crate) fn note_unverified_use(&self, sightings: Vec<wire::Sighting>) {
        if sightings.is_empty() {
            return;
        }
        let (published, now) = (self.replica.snapshots.load(), self.replica.now());
        let mut reader = SightingReader::new(published.state.catalog(), now);
        let sightings = sightings.into_iter().filter_map(|sighting| Some(reader.read(sighting)?.sighting));
        for (product, release) in BTreeSet::from_iter(sightings.filter_map(|it| Some((it.product, it.runs?)))) {
            let key = format!("{USE_PREFIX}{product}/{release}");
            let (_, stored) = self.stored_discards(&key).unwrap_or_default();
            if Timestamp::from_millis(stored.last_at_ms).plus(UNVERIFIED_USE_REFRESH) <= now {
                let (product, release, last_at_ms) = (product.to_string(), release.to_string(), now.as_millis());
                self.discards.add_to(key, DiscardedReports { product, release, last_at_ms, ..DiscardedReports::default() });
            }
        }
    }
}
