//! Work that may block on disk or burn CPU, awaited from a task.

use std::io;

use tidegate_platform::Spawner;

/// Runs `work` where blocking is allowed and returns what it returned; an error if it panicked.
pub(crate) async fn run<T: Send + 'static>(
    spawner: &dyn Spawner,
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    spawner.run_blocking(name, work).await.map_err(|_| io::Error::other(format!("{name} panicked")))
}
