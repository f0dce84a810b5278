//! Applies the follower's updates to the snapshot store, and logs connection events.

use std::sync::Arc;

use tidegate_distribution::{Batch, Event, Guards, Sink, Stop, StreamError, VerifiedCatalog};
use tidegate_eligibility::Snapshot;

use crate::guard_copy;
use crate::shared::Shared;

pub(crate) struct CatalogSink(pub(crate) Arc<Shared>);

impl Sink for CatalogSink {
    async fn replaced(&mut self, verified: &VerifiedCatalog) {
        self.0.metrics.replaced.inc();
        let (catalog, stamp) = (verified.catalog.clone(), verified.stamp);
        // Compiling a large catalog takes seconds of one core, which checks must not wait for.
        if let Ok(snapshot) = self.0.platform.spawner.run_blocking("edge compile", move || Snapshot::of(&catalog, stamp)).await {
            tracing::info!(
                config_version = verified.stamp.config_version,
                objects = verified.catalog.len(),
                "applied a full snapshot"
            );
            self.0.snapshots.replace(verified.clone(), snapshot);
        }
    }

    fn advanced(&mut self, verified: &VerifiedCatalog, batches: Vec<Batch>) {
        self.0.metrics.advanced.inc_by(batches.len() as u64);
        self.0.snapshots.advance(verified.clone(), batches);
    }

    async fn guarded(&mut self, update: Guards) {
        let (shared, guards) = (Arc::clone(&self.0), Arc::new(self.0.guards.load().merged(update)));
        if shared.guards.swap(Arc::clone(&guards)).products == guards.products {
            return;
        }
        let write = move || guard_copy::write(&*shared.platform.vfs, &shared.config.data_dir, &guards);
        if let Ok(Err(error)) = self.0.platform.spawner.run_blocking("guard copy", write).await {
            tracing::error!(%error, "cannot write the product guards; after a restart, the previous ones apply until the upstream responds");
        }
    }

    fn stopped(&mut self, stops: Vec<Stop>) {
        self.0.snapshots.stop(stops);
    }

    fn on_event(&mut self, event: Event<'_>) {
        match event {
            Event::Connected { upstream } => {
                self.0.metrics.connects.inc();
                self.0.set_connected(true);
                if self.0.is_refused(upstream) {
                    tracing::debug!(upstream, "retrying a rejected upstream");
                } else {
                    tracing::info!(upstream, "following");
                }
            }
            Event::Disconnected { upstream, reason, delay } => {
                self.0.set_connected(false);
                if let StreamError::Refused(refused) = reason {
                    self.0.metrics.refused.inc();
                    match self.0.refuse(upstream, refused) {
                        Some(why) => tracing::error!(upstream, why, "rejected the upstream's catalog"),
                        // Already logged; the metric counts every occurrence.
                        None => tracing::debug!(upstream, %refused, pause = ?delay, "the upstream is still rejected"),
                    }
                } else {
                    tracing::warn!(upstream, %reason, pause = ?delay, "not following");
                }
            }
            Event::Probed { is_proven } => {
                if is_proven {
                    self.0.metrics.probes.inc();
                    self.0.clear_refusals();
                }
            }
        }
    }
}
