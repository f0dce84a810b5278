//! Prepares each run of the event log. The service outlives the runs: the first loads in the background, and a fault begins another.

use std::sync::Arc;

use tidegate_consensus::{Handle, Loading, ReadError, Settings};
use tidegate_platform::Platform;
use tidegate_replica::SnapshotStore;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::archive::ArchiveWriter;
use crate::availability::{Availability, RunFault};
use crate::fleet_store::FleetStores;
use crate::install::Installer;
use crate::limits::CATCH_UP_QUORUM_TIMEOUT;
use crate::log_state::LogState;
use crate::records::Records;
use crate::state::EventState;
use crate::store_transfer::{Wanted, fetch_through};

/// What the runs of the event log share.
pub struct Loader {
    /// The settings to start the group with.
    pub settings: Settings,
    /// The platform to start it with.
    pub platform: Platform,
    pub(crate) availability: Arc<Availability>,
    pub(crate) records: Arc<Records>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) archive: ArchiveWriter,
    pub(crate) fleet: FleetStores,
    pub(crate) wanted_stores: mpsc::Sender<Wanted>,
}

/// One run of the event log, from loading until a fault or the shutdown.
#[derive(Clone)]
pub struct Run {
    /// The progress of its start.
    pub loading: Arc<Loading>,
    loader: Arc<Loader>,
    fault: Arc<RunFault>,
}

impl Loader {
    /// Whether the fleet outgrew its memory in the node's last run. Loading it then keeps a core and the disk busy.
    #[must_use]
    pub fn is_fleet_large(&self) -> bool {
        self.fleet.has_directory()
    }

    /// Begins a run. The previous one must have failed, and its group must be gone.
    #[must_use]
    pub fn begin(self: &Arc<Self>) -> Run {
        let loading = Arc::<Loading>::default();
        Run { fault: self.availability.begin_run(Arc::clone(&loading)), loading, loader: Arc::clone(self) }
    }
}

impl Run {
    /// Unloads the fleet state, and returns the empty application of the group. Blocks.
    #[must_use]
    pub fn reset(&self) -> EventState {
        let Loader { availability, records, snapshots, archive, fleet, wanted_stores, .. } = &*self.loader;
        records.install(LogState::default(), None).inspect(|previous| previous.close());
        let stores = FleetStores { fault: Arc::clone(&self.fault), ..fleet.clone() };
        let fetch = fetch_through(wanted_stores.clone(), Arc::clone(&self.loading));
        let installer = Installer::new(stores, availability.faults() > 0, fetch);
        EventState::new(Arc::clone(records), Arc::clone(snapshots), archive.clone(), installer)
    }

    /// Connects the service to the started group, and makes the fleet state usable. After a long load or a fault, this first waits
    /// until the node has what the others have committed meanwhile, unless there is no quorum to say what that is.
    pub async fn open(&self, log: Handle) {
        let availability = &self.loader.availability;
        availability.attach(log.clone());
        if !availability.is_in_grace() && log.status().members.len() > 1 {
            while let Err(ReadError::Behind { .. }) = log.read_index(Instant::now() + CATCH_UP_QUORUM_TIMEOUT).await {}
        }
        availability.open();
    }

    /// Ends the run, unless it has failed already.
    pub fn fail(&self, reason: String) {
        self.fault.raise(reason);
    }

    /// Waits until the run fails, and returns the reason.
    pub async fn failed(&self) -> String {
        self.loader.availability.failed().await
    }
}
