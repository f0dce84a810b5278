//! Keeps the evidence in step with commands: an operator can clear a device's failures.

use tidegate_model::{Catalog, Command, DeviceKey, Release, Transition, Verb};
use tidegate_proto::peer::v1::Evidence;
use tidegate_proto::storage::v1::Clearance;
use tidegate_replica::{RequestError, Result, Write};

use crate::events::Events;

impl Events {
    /// Removes from the evidence what `write` clears. This must succeed before the write, or the controller would hold the device again.
    /// Returns whether that includes a failure or a crash.
    pub async fn clear_evidence(&self, write: &Write) -> Result<bool> {
        let (mut clearances, mut has_failures) = (Vec::new(), false);
        let state = &self.replica.snapshots.load().state;
        for_each_cleared(state.trust().effective(&write.command), state.catalog(), &mut |release, device| {
            has_failures |= self.evidence().can_clear(&release.product, device, &release.bundle);
            let (product, bundle) = (release.product.to_string(), release.bundle.to_string());
            clearances.push(Clearance { product, device: device.to_string(), bundle });
        });
        if clearances.is_empty() {
            return Ok(has_failures);
        }
        match self.replica.dry_run(write.clone()).await {
            // The write gets the same rejection, or its remembered result.
            Err(RequestError::Rejected(_)) => return Ok(false),
            Ok(run) if run.needs_review => return Ok(false),
            result => result?,
        };
        if self.replica.published_with_requests().await?.state.requests().get(&write.principal, &write.request_id).is_none() {
            self.ingest(Evidence { clearances, ..Evidence::default() }).await?;
        }
        Ok(has_failures)
    }
}

fn for_each_cleared(command: &Command, catalog: &Catalog, visit: &mut impl FnMut(&Release, &DeviceKey)) {
    if let Command::Batch(commands) = command {
        commands.iter().for_each(|command| for_each_cleared(command, catalog, visit));
    } else if let Command::Transition(Transition { release, verb: Verb::Clear { device }, .. }) = command
        && let Some(stored) = catalog.releases().get(release)
    {
        visit(&stored.body, device);
    }
}
