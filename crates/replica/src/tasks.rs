//! Background tasks that end with their node.

use std::sync::Arc;

use tidegate_platform::Spawner;
use tidegate_platform::spawn::Task;
use tokio::sync::watch;

/// Owns long-running tasks. Dropping it cancels them, which releases the handles that they hold.
pub struct TaskGroup {
    spawner: Arc<dyn Spawner>,
    alive: watch::Sender<()>,
}

impl TaskGroup {
    /// An empty group.
    #[must_use]
    pub fn new(spawner: Arc<dyn Spawner>) -> Self {
        Self { spawner, alive: watch::Sender::new(()) }
    }

    /// Runs `task` until it ends or the group is dropped.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let (mut alive, task): (_, Task) = (self.alive.subscribe(), Box::pin(task));
        let task = async move {
            tokio::select! {
                biased;
                _ = alive.changed() => {}
                () = task => {}
            }
        };
        self.spawner.spawn(name, Box::pin(task));
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn dropping_the_group_releases_what_its_tasks_hold() {
        let tasks = TaskGroup::new(Arc::new(tidegate_platform::TokioSpawner));
        let (mut held, mut released) = oneshot::channel::<()>();
        tasks.spawn("endless", async move { held.closed().await });
        let timeout = std::time::Duration::from_secs(1);
        assert!(tokio::time::timeout(timeout, &mut released).await.is_err());
        drop(tasks);
        assert!(tokio::time::timeout(timeout, released).await.is_ok());
    }
}
