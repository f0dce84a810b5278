//! Runs the Raft group of the event log in the background, and restarts it after a fault. Checks never wait for it.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tidegate_consensus::Service;
use tidegate_events::{Loader, Run};
use tidegate_platform::{Backoff, Platform, Spawner, causes, unless_stopped};
use tidegate_replica::peer::Router;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::launcher::{Launcher, RaftGroup};
use crate::limits::{
    FLEET_CANCEL_TIMEOUT, FLEET_LOAD_DEFERRAL_MAX, FLEET_PROGRESS_INTERVAL, FLEET_QUICK_RESTART_DELAY_MAX,
    FLEET_RESTART_DELAY_MAX, FLEET_RESTART_DELAY_MIN, READY_POLL_INTERVAL,
};
use crate::threads::TrackingSpawner;

/// Owns the task that supervises the group. Dropping it stops the group.
pub(crate) struct EventGroup {
    /// The task holds the receiver until it ends.
    stop: watch::Sender<bool>,
}

struct Supervisor<L> {
    loader: Arc<Loader>,
    /// Weak, so that the Raft threads end with the node.
    launcher: Weak<L>,
    peers: Arc<Router>,
    /// Tracks the blocking work of the runs.
    threads: Arc<TrackingSpawner>,
    stop: watch::Receiver<bool>,
}

impl EventGroup {
    /// Starts loading when `may_load` resolves.
    pub(crate) fn start<L: Launcher>(
        loader: Loader,
        launcher: Weak<L>,
        peers: Arc<Router>,
        may_load: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        let (spawner, (stop, stopping)) = (Arc::clone(&loader.platform.spawner), watch::channel(false));
        let threads = Arc::new(TrackingSpawner::new(Arc::clone(&spawner)));
        let supervisor = Supervisor { loader: Arc::new(loader), launcher, peers, threads, stop: stopping };
        spawner.spawn("event log supervisor", Box::pin(supervisor.supervise(may_load)));
        Self { stop }
    }

    /// Stops the group, or cancels its loading.
    pub(crate) async fn shutdown(self) {
        self.stop.send_replace(true);
        self.stop.closed().await;
    }
}

impl<L: Launcher> Supervisor<L> {
    async fn supervise(self, may_load: impl Future<Output = ()>) {
        let mut stop = self.stop.clone();
        let Some(()) = unless_stopped(&mut stop, may_load).await else { return };
        let mut backoff = Backoff::new(FLEET_RESTART_DELAY_MIN, FLEET_RESTART_DELAY_MAX);
        loop {
            let (run, loading_since) = (self.loader.begin(), Instant::now());
            let service = self.load(&run).await;
            let load_time = loading_since.elapsed();
            if let Some(service) = service {
                let began_at = Instant::now();
                self.serve(&run, service).await;
                if began_at.elapsed() > FLEET_RESTART_DELAY_MAX {
                    backoff.reset();
                }
            }
            let restart = async {
                let (reason, delay) = (run.failed().await, restart_delay(&mut backoff, load_time));
                tracing::error!(reason, ?delay, "the event log failed and will restart; checks continue");
                sleep(delay).await;
                // A stalled write must not reach the files of the next run.
                while !self.threads.wait_idle(FLEET_PROGRESS_INTERVAL).await {
                    tracing::warn!("the event log cannot restart before its disk operations end");
                }
            };
            let Some(()) = unless_stopped(&mut stop, restart).await else { return };
        }
    }

    /// Starts the group; `None` if the run fails or the node stops first.
    async fn load(&self, run: &Run) -> Option<Service> {
        let mut starting = pin!(self.start_group(run));
        tokio::select! {
            biased;
            started = &mut starting => return started.map_err(|reason| run.fail(reason)).ok(),
            () = self.stopping() => {}
            () = watch_loading(run) => {}
        }
        run.loading.cancel();
        // Verifying the log cannot be cancelled, but it is as safe to abandon as to kill.
        if let Ok(Ok(service)) = timeout(FLEET_CANCEL_TIMEOUT, starting).await {
            service.shutdown().await;
        }
        None
    }

    async fn start_group(&self, run: &Run) -> Result<Service, String> {
        let (spawner, own): (Arc<dyn Spawner>, _) = (self.threads.clone(), run.clone());
        let application = spawner.run_blocking("fleet state reset", move || own.reset()).await;
        let application = application.map_err(|_| "cannot reset the fleet state".to_owned())?;
        let platform = Platform { spawner, ..self.loader.platform.clone() };
        let group = RaftGroup { settings: self.loader.settings.clone(), platform, application, peers: Arc::clone(&self.peers) };
        let launcher = self.launcher.upgrade().ok_or("the node has stopped")?;
        launcher.start_events(group, Arc::clone(&run.loading)).await.map_err(|error| causes(&error))
    }

    /// Runs the group until it fails or the node stops. Its shutdown transfers its leadership.
    async fn serve(&self, run: &Run, service: Service) {
        let handle = service.handle();
        let open = async {
            run.open(handle).await;
            tracing::info!("fleet state loaded");
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = self.stopping() => {}
            fault = service.failed() => run.fail(fault.to_string()),
            _ = run.failed() => {}
            () = open => {}
        }
        service.shutdown().await;
        // A shutdown that timed out has left its snapshot work running.
        run.loading.cancel();
    }

    async fn stopping(&self) {
        let _is_requested = self.stop.clone().wait_for(|stop| *stop).await.is_ok();
    }
}

/// Lets the node get ready for checks before a large load competes for its disk and cores. A node without a quorum never does.
pub(crate) async fn defer_until(is_ready: impl Fn() -> bool) {
    let deadline = Instant::now() + FLEET_LOAD_DEFERRAL_MAX;
    while !is_ready() && Instant::now() < deadline {
        sleep(READY_POLL_INTERVAL).await;
    }
}

/// The delay before the next run. Only a slow load justifies a long one, which keeps the node from loading all the time.
fn restart_delay(backoff: &mut Backoff, load_time: Duration) -> Duration {
    backoff.next_delay().min(load_time.max(FLEET_QUICK_RESTART_DELAY_MAX))
}

/// Logs the progress, and cancels the start if the run fails. Never returns.
async fn watch_loading(run: &Run) {
    while timeout(FLEET_PROGRESS_INTERVAL, run.failed()).await.is_err() {
        tracing::info!(percent = run.loading.percent(), "loading the fleet state");
    }
    run.loading.cancel();
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_load_waits_for_readiness_but_not_forever() {
        let (soon, never) = (READY_POLL_INTERVAL * 3, FLEET_LOAD_DEFERRAL_MAX * 100);
        for (ready_after, expected) in [(Duration::ZERO, Duration::ZERO), (soon, soon), (never, FLEET_LOAD_DEFERRAL_MAX)] {
            let began = Instant::now();
            defer_until(|| began.elapsed() >= ready_after).await;
            assert_eq!(began.elapsed(), expected);
        }
    }

    #[test]
    fn the_restart_delay_grows_long_only_after_slow_loads() {
        let delays = |load_s| {
            let mut backoff = Backoff::new(FLEET_RESTART_DELAY_MIN, FLEET_RESTART_DELAY_MAX);
            [(); 10].map(|()| restart_delay(&mut backoff, Duration::from_secs(load_s)).as_secs())
        };
        assert_eq!(delays(0), [1, 2, 4, 8, 16, 20, 20, 20, 20, 20]);
        assert_eq!([delays(90)[0], delays(90)[9], delays(900)[9]], [1, 90, 300]);
    }
}
