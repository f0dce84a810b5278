//! Runs and supervises the listeners of a process.

use std::io;
use std::sync::Arc;

use tidegate_gateway::Gateway;
use tidegate_platform::Spawner;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::limits::REFRESH_INTERVAL;
use crate::listeners::Bound;

/// A permanent listener failure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the {listener} listener failed: {reason}")]
pub struct ListenerFailure {
    /// Which listener.
    pub listener: &'static str,
    /// The cause.
    pub reason: String,
}

/// The supervisor of the listeners.
pub struct Supervisor {
    spawner: Arc<dyn Spawner>,
    stop: watch::Sender<bool>,
    failed: watch::Sender<Option<ListenerFailure>>,
}

impl Supervisor {
    /// A supervisor without listeners.
    #[must_use]
    pub fn new(spawner: Arc<dyn Spawner>) -> Self {
        Self { spawner, stop: watch::Sender::new(false), failed: watch::Sender::new(None) }
    }

    /// Becomes true at shutdown, which waits until all receivers are dropped.
    #[must_use]
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    /// Serves devices, and the dashboard and metrics on `status` if that listener exists.
    pub fn serve_devices(&self, gateway: Gateway, device: Bound, status: Option<Bound>) {
        let status = status.map(|status| ("status", status, gateway.for_status()));
        for (name, bound, gateway) in [("device", device, gateway)].into_iter().chain(status) {
            let serving = tidegate_gateway::serve(bound.listener, Arc::new(gateway), Arc::clone(&self.spawner), self.stopping());
            self.serve(name, serving);
        }
    }

    /// Spawns the accept loop of a listener. Its error is fatal.
    pub fn serve(&self, listener: &'static str, serving: impl Future<Output = io::Result<()>> + Send + 'static) {
        let failed = self.failed.clone();
        let task = async move {
            if let Err(error) = serving.await {
                failed.send_replace(Some(ListenerFailure { listener, reason: error.to_string() }));
            }
        };
        self.spawner.spawn(listener, Box::pin(task));
    }

    /// Calls `refresh` periodically while `shared` lives, and publishes its result as gRPC health.
    pub fn spawn_refresh<T: Send + Sync + 'static>(
        &self,
        shared: &Arc<T>,
        health: HealthReporter,
        refresh: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) {
        let weak = Arc::downgrade(shared);
        let task = async move {
            while let Some(shared) = weak.upgrade() {
                let status = if refresh(&shared) { ServingStatus::Serving } else { ServingStatus::NotServing };
                drop(shared);
                health.set_service_status("", status).await;
                tokio::time::sleep(REFRESH_INTERVAL).await;
            }
        };
        self.spawner.spawn("refresh", Box::pin(task));
    }

    /// Waits until a listener has failed.
    pub async fn failed(&self) -> ListenerFailure {
        let mut failed = self.failed.subscribe();
        let failure = failed.wait_for(Option::is_some).await.ok().and_then(|failure| failure.clone());
        failure.expect("the sender is alive, and the wait ended on a failure")
    }

    /// Signals shutdown and waits for all tasks. Returns `false` if `deadline` passes first.
    pub async fn stop(&self, deadline: Instant) -> bool {
        self.stop.send_replace(true);
        tokio::time::timeout_at(deadline, self.stop.closed()).await.is_ok()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use tidegate_platform::TokioSpawner;
    use tokio::sync::Notify;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_listener_failure_is_reported_and_shutdown_waits_for_the_rest() {
        let shell = Supervisor::new(Arc::new(TokioSpawner));
        let (stopping, last_call) = (shell.stopping(), Arc::new(Notify::new()));
        let is_over = Arc::clone(&last_call);
        let lasting = async move {
            is_over.notified().await;
            drop(stopping);
            Ok(())
        };
        shell.serve("admin", lasting);
        shell.serve("device", async { Err(io::Error::other("gone")) });
        assert_eq!(shell.failed().await.to_string(), "the device listener failed: gone");
        assert!(!shell.stop(Instant::now() + Duration::from_secs(1)).await);
        last_call.notify_one();
        assert!(shell.stop(Instant::now() + Duration::from_secs(1)).await);
    }
}
