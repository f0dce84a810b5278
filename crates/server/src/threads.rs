//! A spawner that tracks blocking work, so that shutdown can wait for it.

use std::sync::Arc;
use std::time::Duration;

use tidegate_platform::Spawner;
use tidegate_platform::spawn::Task;
use tokio::sync::watch;

/// Counts the blocking work that runs through it.
pub struct TrackingSpawner {
    inner: Arc<dyn Spawner>,
    /// Each running job holds a receiver, and drops it when it ends or panics.
    running: watch::Sender<()>,
}

impl TrackingSpawner {
    /// Runs everything on `inner`.
    #[must_use]
    pub fn new(inner: Arc<dyn Spawner>) -> Self {
        Self { inner, running: watch::Sender::new(()) }
    }

    fn counted(&self, work: Box<dyn FnOnce() + Send + 'static>) -> Box<dyn FnOnce() + Send + 'static> {
        let running = self.running.subscribe();
        Box::new(move || {
            let _running = running;
            work();
        })
    }

    /// Waits until all blocking work has ended; false if some is left after `timeout`.
    pub async fn wait_idle(&self, timeout: Duration) -> bool {
        tokio::time::timeout(timeout, self.running.closed()).await.is_ok()
    }
}

impl Spawner for TrackingSpawner {
    fn spawn(&self, name: &'static str, task: Task) {
        self.inner.spawn(name, task);
    }

    fn spawn_blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        self.inner.spawn_blocking(name, self.counted(work));
    }

    fn spawn_short(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        self.inner.spawn_short(name, self.counted(work));
    }
}

#[cfg(test)]
mod tests {
    use tidegate_platform::TokioSpawner;

    use super::*;

    #[tokio::test]
    async fn the_spawner_is_idle_once_all_blocking_work_ends() {
        let tracked = TrackingSpawner::new(Arc::new(TokioSpawner));
        assert!(tracked.wait_idle(Duration::ZERO).await);
        let (resume, blocked) = std::sync::mpsc::channel::<()>();
        tracked.spawn_blocking(
            "waits",
            Box::new(move || {
                let _is_resumed = blocked.recv().is_ok();
            }),
        );
        assert!(!tracked.wait_idle(Duration::from_millis(5)).await);
        drop(resume);
        assert!(tracked.wait_idle(Duration::from_secs(20)).await);
    }
}
