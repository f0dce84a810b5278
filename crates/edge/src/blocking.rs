//! Runs disk I/O and long computations off the async threads.

use tidegate_platform::Platform;
use tokio::sync::oneshot;

/// Starts `work` on a blocking thread. The receiver fails if the work panics or the runtime stops.
pub(crate) fn spawn<T: Send + 'static>(
    platform: &Platform,
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> oneshot::Receiver<T> {
    let (sender, result) = oneshot::channel();
    platform.spawner.spawn_blocking(name, Box::new(move || drop(sender.send(work()))));
    result
}
