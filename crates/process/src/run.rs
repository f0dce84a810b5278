//! The main loop of a process.

use std::error::Error;

use crate::signals::Signals;

/// A running node or edge.
pub trait Process: Sized {
    /// A fatal error.
    type Failure: Error + Send + Sync + 'static;

    /// Waits for a fatal error.
    fn failed(&mut self) -> impl Future<Output = Self::Failure>;

    /// Shuts down gracefully.
    fn shutdown(self) -> impl Future<Output = ()>;
}

/// Runs until a stop signal; calls `reload` on SIGHUP.
///
/// # Errors
/// The fatal error.
pub async fn run<P: Process>(mut process: P, mut signals: Signals, mut reload: impl FnMut(&mut P)) -> Result<(), P::Failure> {
    loop {
        tokio::select! {
            failure = process.failed() => {
                tracing::error!(%failure, "fatal error");
                return Err(failure);
            }
            is_stop = signals.next_is_stop() => {
                if is_stop {
                    process.shutdown().await;
                    return Ok(());
                }
                reload(&mut process);
            }
        }
    }
}
