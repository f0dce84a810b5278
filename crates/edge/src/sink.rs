//! Applies the follower's updates to the snapshot store, and logs connection events.

use std::sync::Arc;

use tidegate_distribution::{Batch, Event, Sink, Stop, StreamError, VerifiedCatalog};
use tidegate_eligibility::Snapshot;
use tokio::sync::oneshot;

use crate::shared::Shared;

pub(crate) struct CatalogSink(pub(crate) Arc<Shared>);

impl Sink for CatalogSink {
    async fn replaced(&mut self, held: &VerifiedCatalog) {
        self.0.metrics.replaced.inc();
        let (done, snapshot) = oneshot::channel();
        let held = held.clone();
        let work = {
            let held = held.clone();
            move || {
                // The follower may have been stopped meanwhile.
                let _is_wanted = done.send(Snapshot::of(&held.catalog, held.stamp)).is_ok();
            }
        };
        // Compiling a large catalog takes seconds of one core, which checks must not wait for.
        self.0.platform.spawner.spawn_blocking("edge compile", Box::new(work));
        if let Ok(snapshot) = snapshot.await {
            tracing::info!(config_version = held.stamp.config_version, objects = held.catalog.len(), "catalog taken over whole");
            self.0.snapshots.replace(held, snapshot);
        }
    }

    fn advanced(&mut self, held: &VerifiedCatalog, batches: Vec<Batch>) {
        self.0.metrics.advanced.inc_by(batches.len() as u64);
        self.0.snapshots.advance(held.clone(), batches);
    }

    fn stopped(&mut self, stops: Vec<Stop>) {
        self.0.snapshots.stop(stops);
    }

    fn happened(&mut self, event: Event<'_>) {
        match event {
            Event::Connected { upstream } => {
                self.0.metrics.connects.inc();
                self.0.set_connected(true);
                if self.0.is_refused(upstream) {
                    tracing::debug!(upstream, "asking an upstream again that was not believed");
                } else {
                    tracing::info!(upstream, "following");
                }
            }
            Event::Disconnected { upstream, reason, pause } => {
                self.0.set_connected(false);
                if let StreamError::Refused(refused) = reason {
                    self.0.metrics.refused.inc();
                    match self.0.refuse(upstream, refused) {
                        Some(why) => tracing::error!(upstream, why, "what the upstream sent is not believed"),
                        // Already logged; the metric counts every occurrence.
                        None => tracing::debug!(upstream, %refused, ?pause, "what the upstream sent is still not believed"),
                    }
                } else {
                    tracing::warn!(upstream, %reason, ?pause, "not following");
                }
            }
            Event::Probed { is_proven } => {
                if is_proven {
                    self.0.metrics.probes.inc();
                    self.0.believe();
                }
            }
        }
    }
}
