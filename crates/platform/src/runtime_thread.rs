//! A thread with its own single-threaded runtime.

use std::future::Future;
use std::io;
use std::sync::Arc;

use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

/// Niceness of a background thread: about a tenth of a normal CPU share.
#[cfg(target_os = "linux")]
const BACKGROUND_NICENESS: i32 = 10;

/// The thread and its tasks end when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct RuntimeThread {
    runtime: Handle,
    _needed: Arc<watch::Sender<()>>,
}

impl RuntimeThread {
    /// Starts the thread under this name.
    ///
    /// # Errors
    /// The thread or its reactor cannot be created.
    pub fn start(name: &str) -> io::Result<Self> {
        Self::start_with(name, || {})
    }

    /// Starts a low-priority thread. Threads that it spawns inherit the priority.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_low_priority(name: &str) -> io::Result<Self> {
        Self::start_with(name, || {
            // Only Linux applies niceness per thread. Failure leaves the normal priority.
            #[cfg(target_os = "linux")]
            let _is_set = rustix::process::nice(BACKGROUND_NICENESS).is_ok();
        })
    }

    fn start_with(name: &str, first: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (needed, mut gone) = watch::channel(());
        let this = Self { runtime: runtime.handle().clone(), _needed: Arc::new(needed) };
        std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            first();
            runtime.block_on(async {
                // Nothing is ever sent: the loop ends when the sender is dropped.
                while gone.changed().await.is_ok() {}
            });
        })?;
        Ok(this)
    }

    /// Its runtime.
    #[must_use]
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Runs `work` on the thread, which also gets its subtasks and sockets.
    ///
    /// # Panics
    /// If `work` does.
    pub async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        // Only a panic fails the task: the join handle is private, and `self` keeps the runtime alive.
        self.runtime.spawn(work).await.unwrap_or_else(|failed| std::panic::resume_unwind(failed.into_panic()))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::panic::AssertUnwindSafe;

    use futures_util::FutureExt as _;

    use super::*;
    use crate::spawn::panic_message;

    #[tokio::test]
    async fn work_and_what_it_starts_run_on_the_thread_and_end_with_it() {
        let apart = RuntimeThread::start("somewhere else").unwrap();
        let name = || std::thread::current().name().map(str::to_owned);
        let (held, gone) = tokio::sync::oneshot::channel::<()>();
        let (at, of_task) = apart
            .run(async move {
                tokio::spawn(async move {
                    let _held = held;
                    std::future::pending::<()>().await;
                });
                (name(), tokio::spawn(async move { name() }).await.unwrap())
            })
            .await;
        assert_eq!((at.as_deref(), of_task.as_deref()), (Some("somewhere else"), Some("somewhere else")));
        drop(apart);
        assert!(gone.await.is_err(), "the task that never ends has gone with the thread");
    }

    #[tokio::test]
    async fn a_panic_propagates_to_the_caller() {
        let apart = RuntimeThread::start("unlucky").unwrap();
        let ended = AssertUnwindSafe(apart.run(async { panic!("on purpose") })).catch_unwind().await;
        let payload: Box<dyn std::any::Any + Send> = ended.err().unwrap();
        assert_eq!(panic_message(payload.as_ref()), "on purpose");
        assert_eq!(apart.run(async { 5 }).await, 5, "the thread is still there");
    }
}
