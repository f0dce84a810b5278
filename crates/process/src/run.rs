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
/// The fatal error. The process keeps running, and the caller must exit.
pub async fn run<P: Process>(mut process: P, mut signals: Signals, mut reload: impl FnMut(&mut P)) -> Result<(), P::Failure> {
    tidegate_platform::systemd::notify_ready();
    loop {
        tokio::select! {
            failure = process.failed() => {
                tracing::error!(%failure, "fatal error");
                // Dropping it would cancel its calls into a Raft core that is stopping, and openraft then panics in the other calls.
                std::mem::forget(process);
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

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;

    struct Failing {
        _tasks: Arc<()>,
    }

    impl Process for Failing {
        type Failure = io::Error;

        async fn failed(&mut self) -> io::Error {
            io::Error::other("disk")
        }

        async fn shutdown(self) {}
    }

    #[tokio::test]
    async fn a_fatal_error_cancels_no_task() {
        let (tasks, signals) = (Arc::new(()), Signals::listen(false).unwrap());
        let failure = run(Failing { _tasks: Arc::clone(&tasks) }, signals, |_| {}).await.unwrap_err();
        assert_eq!((failure.to_string().as_str(), Arc::strong_count(&tasks)), ("disk", 2));
    }
}
