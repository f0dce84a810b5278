//! The handle of the events service.

use std::sync::{Arc, Mutex};

use prometheus_client::registry::Registry;
use tidegate_consensus::Handle;
use tidegate_controller::Controller;
use tidegate_controller::limits::SCAN_ROWS_MAX;
use tidegate_controller::status::RecentWaits;
use tidegate_fleet::FleetState;
use tidegate_gateway::Sightings;
use tidegate_machine::State;
use tidegate_model::Timestamp;
use tidegate_proto::peer::v1::Evidence;
use tidegate_proto::storage::v1::RegisterWrite;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::{Replica, RequestError, Result};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::archive::EventArchive;
use crate::availability::Availability;
use crate::batch::{Incoming, Outgoing};
use crate::discard_counter::Discards;
use crate::fleet_store::DiskUsage;
use crate::limits::REGISTER_STALENESS_MAX;
use crate::monitor::Monitor;
use crate::outage_record::Outages;
use crate::records::Records;
use crate::registers::{self, Registers};
use crate::shared_controller::SharedController;
use crate::shedding::{ShedCounter, check_register};
use crate::transfers::Transfers;

/// Records and reads install events, sightings and registers, from any node.
pub struct Events {
    /// The Raft group of the event log. While it loads or has failed, it behaves like a stopped node.
    pub log: Handle,
    /// The state that this node has applied.
    pub records: Arc<Records>,
    /// Past events, by position.
    pub archive: Arc<EventArchive>,
    /// Devices that checked on this node and are not replicated yet.
    pub sightings: Sightings,
    pub(crate) availability: Arc<Availability>,
    pub(crate) fleet_usage: DiskUsage,
    pub(crate) transfers: Transfers,
    pub(crate) replica: Arc<Replica>,
    pub(crate) discards: Discards,
    pub(crate) shed: ShedCounter,
    pub(crate) monitor: Monitor,
    pub(crate) outages: Outages,
    pub(crate) controller: SharedController,
    pub(crate) censuses: crate::censuses::Censuses,
    pub(crate) recent_waits: Mutex<RecentWaits>,
    /// Waits to be forwarded to the leader.
    pub(crate) outgoing: mpsc::Sender<Outgoing>,
    /// On the leader: waits to be proposed.
    pub(crate) incoming: mpsc::Sender<Incoming>,
}

impl Events {
    /// Whether the evidence and the registers may be used. Otherwise they are partial, or come from a failed read.
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        self.availability.is_loaded()
    }

    /// Why the fleet state cannot be used, with the progress of loading; `None` if it can.
    #[must_use]
    pub fn unavailable_reason(&self) -> Option<String> {
        self.availability.reason()
    }

    /// Fails with a retryable error unless the fleet state is loaded. Just after a start it waits, because a small fleet loads soon.
    pub async fn ensure_loaded(&self) -> Result<()> {
        if !self.is_loaded() {
            self.availability.settled().await;
        }
        self.require_loaded()
    }

    /// Fails with a retryable error unless the fleet state is loaded. Call it after a read too, which may have failed.
    pub fn require_loaded(&self) -> Result<()> {
        self.unavailable_reason().map_or(Ok(()), |reason| Err(RequestError::NotServing { reason }))
    }

    /// Waits until the event log has loaded.
    pub async fn loaded(&self) {
        self.availability.loaded().await;
    }

    /// Waits until the event log fails, and returns the reason.
    pub async fn failed(&self) -> String {
        self.availability.failed().await
    }

    /// How often the event log has failed since the node started.
    #[must_use]
    pub fn fault_count(&self) -> u64 {
        self.availability.faults()
    }

    /// What this node knows about devices. Valid only if it [is loaded](Self::is_loaded).
    #[must_use]
    pub fn evidence(&self) -> FleetState {
        self.records.replicated()
    }

    /// The size of the files that hold this node's devices, attempts and event ids.
    #[must_use]
    pub fn fleet_store_bytes(&self) -> u64 {
        self.fleet_usage.bytes()
    }

    /// Runs `work` on the blocking pool. Its inputs are read under the lock, so the controller never gets older ones than before.
    pub(crate) async fn with_controller<T: Send + 'static>(
        self: &Arc<Self>,
        name: &'static str,
        work: impl FnOnce(&mut Controller, &State, &FleetState, Timestamp) -> T + Send + 'static,
    ) -> Result<T> {
        self.ensure_loaded().await?;
        let (service, mut shared) = (Arc::clone(self), self.controller.lock().await);
        let run = move || {
            let (controller, result) = service.with_inputs(|state, fleet_state, now| {
                // Taken out, so that a panic or a failed read leaves a new controller and not a half-updated one.
                let mut controller = std::mem::take(&mut *shared);
                controller.scan_rows_max = Some(SCAN_ROWS_MAX);
                controller.outage = service.latest_outage(now);
                let result = work(&mut controller, state, fleet_state, now);
                (controller, result)
            })?;
            if service.replica.is_leader() {
                *shared = controller;
            }
            Ok(result)
        };
        self.replica.blocking(name, run).await?
    }

    /// Runs `work` on the current state and evidence. Fails if either was unusable at any time during it.
    pub(crate) fn with_inputs<T>(&self, work: impl FnOnce(&State, &FleetState, Timestamp) -> T) -> Result<T> {
        let published = self.replica.published()?;
        let faults = self.fault_count();
        self.require_loaded()?;
        let result = work(&published.state, &self.evidence(), self.replica.now());
        // A read of the fleet store may have failed meanwhile.
        self.require_loaded()?;
        if self.fault_count() != faults {
            return Err(RequestError::NotReady);
        }
        self.replica.published()?;
        Ok(result)
    }

    /// Registers the metrics of erasure, discarded reports and sightings.
    pub fn register_metrics(&self, registry: &mut Registry) {
        self.archive.register_metrics(registry);
        self.discards.register(registry);
        self.shed.register(registry);
        self.sightings.register_metrics(registry);
    }

    /// Waits until the registers have every write that was acknowledged [`REGISTER_STALENESS_MAX`] ago. Usually they do, at no cost.
    pub async fn sync_registers_recent(&self) -> Result<()> {
        self.ensure_loaded().await?;
        self.log.freshness().ensure_fresh(REGISTER_STALENESS_MAX).await.map(drop).map_err(|_| RequestError::NotConfirmed)
    }

    /// Waits until the registers have every write that was acknowledged before the call.
    pub async fn sync_registers(&self) -> Result<()> {
        self.ensure_loaded().await?;
        self.log.read_index(Instant::now() + PEER_TIMEOUT).await?;
        Ok(())
    }

    /// Reads the registers. Fails if the fleet store has failed, because every register would then seem not to exist.
    pub fn read_registers<T>(&self, read: impl FnOnce(Registers<'_>) -> T) -> Result<T> {
        let result = self.records.with_replicated(|fleet_state| read(Registers(fleet_state)));
        self.require_loaded().map(|()| result)
    }

    /// Compare-and-set of a register; `false` on a conflict. After an error the write may still take effect.
    pub async fn write_register(&self, write: RegisterWrite) -> Result<bool> {
        self.ensure_loaded().await?;
        self.records.with_replicated(|fleet_state| {
            check_register(&self.replica.snapshots.load().state, fleet_state, &write, &self.shed)
        })?;
        let response = self.ingest(Evidence { registers: vec![write], ..Evidence::default() }).await?;
        match response.answers.last() {
            Some(&registers::status::WRITTEN) => Ok(true),
            Some(&registers::status::CONFLICT) => Ok(false),
            Some(_) => Err(RequestError::Busy),
            // The leader's response was lost.
            None => Err(RequestError::NoLeader),
        }
    }
}
