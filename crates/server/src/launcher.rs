//! Where the Raft groups run. In production, each has a thread of its own.

use std::sync::Arc;

use tidegate_consensus::{Loading, Service, Settings, StartError};
use tidegate_events::EventState;
use tidegate_platform::{Platform, RuntimeThread};
use tidegate_replica::ReplicatedState;
use tidegate_replica::peer::Router;

/// What a Raft group is started with.
pub struct RaftGroup<A> {
    /// Its settings.
    pub settings: Settings,
    /// The platform, with the group's share of the peer port.
    pub platform: Platform,
    /// Applies its entries.
    pub application: A,
    /// Handles the requests of peers.
    pub peers: Arc<Router>,
}

/// Starts the two Raft groups: on threads in production, on one deterministic runtime in the simulation.
pub trait Launcher: Send + Sync + 'static {
    /// Without threads, the journal and the event archive are written while applying.
    const HAS_THREADS: bool;

    /// Starts the group of the configuration.
    fn start_config(&self, group: RaftGroup<ReplicatedState>) -> impl Future<Output = Result<Service, StartError>>;

    /// Starts the group of the event log, again after each fault. `loading` receives its progress.
    fn start_events(
        &self,
        group: RaftGroup<EventState>,
        loading: Arc<Loading>,
    ) -> impl Future<Output = Result<Service, StartError>> + Send;
}

pub(crate) struct RaftThreads {
    config: RuntimeThread,
    /// Has a lower priority, so that the configuration never waits for events.
    events: RuntimeThread,
    pub(crate) overrides: TestOverrides,
}

impl RaftThreads {
    pub(crate) fn start(overrides: TestOverrides) -> std::io::Result<Self> {
        Ok(Self { config: RuntimeThread::start("consensus")?, events: RuntimeThread::start_low_priority("events")?, overrides })
    }
}

impl Launcher for RaftThreads {
    const HAS_THREADS: bool = true;

    async fn start_config(&self, group: RaftGroup<ReplicatedState>) -> Result<Service, StartError> {
        let RaftGroup { settings, platform, application, peers } = group;
        #[cfg(feature = "testing")]
        let starting = {
            let TestOverrides { freshness, log, application: sabotage, supported_version } = self.overrides;
            let application =
                application.with_supported_version(supported_version).with_sabotage(sabotage, platform.clock.clone());
            Service::start_sabotaged(settings, platform, application, peers, freshness, log)
        };
        #[cfg(not(feature = "testing"))]
        let starting = Service::start(settings, platform, application, peers);
        self.config.run(starting).await
    }

    async fn start_events(&self, group: RaftGroup<EventState>, loading: Arc<Loading>) -> Result<Service, StartError> {
        let RaftGroup { settings, platform, application, peers } = group;
        #[cfg(feature = "testing")]
        let application = {
            let mut application = application;
            application.counts_duplicates =
                self.overrides.application == Some(tidegate_replica::sabotage::Sabotage::EventsCountAgain);
            application
        };
        self.events.run(Service::start_observed(settings, platform, application, peers, loading)).await
    }
}

/// Deliberate defects and simulated versions, for tests.
#[derive(Clone, Copy)]
pub struct TestOverrides {
    /// A defect in the freshness proof.
    #[cfg(feature = "testing")]
    pub freshness: Option<tidegate_consensus::freshness::Sabotage>,
    /// A defect in the log.
    #[cfg(feature = "testing")]
    pub log: Option<tidegate_store::Sabotage>,
    /// A defect in a state machine.
    #[cfg(feature = "testing")]
    pub application: Option<tidegate_replica::sabotage::Sabotage>,
    /// The newest cluster version that the node supports.
    pub supported_version: u32,
}

impl TestOverrides {
    /// No overrides, as in production.
    #[must_use]
    pub const fn none() -> Self {
        Self {
            #[cfg(feature = "testing")]
            freshness: None,
            #[cfg(feature = "testing")]
            log: None,
            #[cfg(feature = "testing")]
            application: None,
            supported_version: tidegate_machine::settings::CLUSTER_VERSION_MAX,
        }
    }
}
