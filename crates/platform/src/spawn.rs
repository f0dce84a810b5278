//! The spawning seam: every task starts here, with a name.

use std::any::Any;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;

use futures_util::FutureExt as _;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

use crate::blocking_threads;

/// A boxed task.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send + 'static>>;

/// Awaits `work`, or cancels it and returns `None` once `stop` is true or its sender is dropped. `stop` is checked first.
pub async fn unless_stopped<F: Future>(stop: &mut watch::Receiver<bool>, work: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        _ = stop.wait_for(|is_stopping| *is_stopping) => None,
        output = work => Some(output),
    }
}

/// Starts tasks and blocking work.
pub trait Spawner: Send + Sync + 'static {
    /// Runs `task` concurrently. The implementation logs a panic with the task's name.
    fn spawn(&self, name: &'static str, task: Task);

    /// Runs `work`, which may block on disk or burn CPU, away from the async threads (a thread of its own in production,
    /// inline in the simulation).
    fn spawn_blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>);

    /// Runs short, frequent blocking work on a thread pool: a new thread costs more than a disk read.
    fn spawn_short(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        self.spawn_blocking(name, work);
    }
}

impl dyn Spawner {
    /// Starts `work` on a blocking thread. The receiver fails if the work panics or the runtime stops.
    pub fn run_blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, result) = oneshot::channel();
        self.spawn_blocking(name, Box::new(move || drop(sender.send(work()))));
        result
    }
}

/// Tasks on the current tokio runtime.
#[derive(Debug, Default)]
pub struct TokioSpawner;

impl Spawner for TokioSpawner {
    fn spawn(&self, name: &'static str, task: Task) {
        tokio::spawn(log_panic(name, task));
    }

    fn spawn_blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        if let Err(error) = blocking_threads::spawn(name, blocking_threads::KEEP_ALIVE, work) {
            tracing::error!(task = name, %error, "cannot start a thread");
            std::process::abort();
        }
    }

    fn spawn_short(&self, _name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        tokio::task::spawn_blocking(work);
    }
}

/// Spawns on one fixed runtime, from any thread.
#[derive(Clone, Debug)]
pub struct RuntimeSpawner(Handle);

impl RuntimeSpawner {
    /// On the current runtime.
    ///
    /// # Panics
    /// Outside of a runtime.
    #[must_use]
    pub fn current() -> Self {
        Self(Handle::current())
    }
}

impl Spawner for RuntimeSpawner {
    fn spawn(&self, name: &'static str, task: Task) {
        self.0.spawn(log_panic(name, task));
    }

    fn spawn_blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        TokioSpawner.spawn_blocking(name, work);
    }

    fn spawn_short(&self, _name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        self.0.spawn_blocking(work);
    }
}

/// Logs a panic of the task. A supervising task would cost too much, since HTTP/2 spawns one task per request.
pub(crate) fn log_panic(name: &'static str, task: Task) -> impl Future<Output = ()> + Send + 'static {
    AssertUnwindSafe(task).catch_unwind().map(move |ended| {
        if let Err(payload) = ended {
            tracing::error!(task = name, error = panic_message(payload.as_ref()), "task panicked");
        }
    })
}

/// The message of a caught panic.
#[must_use]
pub fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<&'static str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str)).unwrap_or("no panic message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_ends_its_task_and_nothing_else() {
        let (dropped, gone) = tokio::sync::oneshot::channel::<()>();
        let (alive, heard) = tokio::sync::oneshot::channel();
        TokioSpawner.spawn(
            "unlucky",
            Box::pin(async move {
                let _held = dropped;
                panic!("on purpose");
            }),
        );
        assert!(gone.await.is_err(), "what it held is let go");
        TokioSpawner.spawn("lucky", Box::pin(async move { assert!(alive.send(7).is_ok()) }));
        assert_eq!(heard.await, Ok(7));
    }

    #[test]
    fn panic_messages_are_extracted() {
        let payloads: [Box<dyn Any + Send>; 3] = [Box::new("a"), Box::new("b".to_owned()), Box::new(3)];
        assert_eq!(payloads.each_ref().map(|payload| panic_message(payload.as_ref())), ["a", "b", "no panic message"]);
    }
}
