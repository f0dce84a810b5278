//! Pins connections with cheap requests to single-threaded runtimes.
//!
//! This avoids the cost of work stealing, but pays off only with enough connections to keep the threads awake, so the first few
//! stay on the accepting runtime. A worker exits when its listener and its last connection are dropped.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::runtime_thread::RuntimeThread;
use crate::spawn::{Spawner, Task, log_panic};

/// Name of each thread.
const THREAD: &str = "connections";

/// The workers of one listener.
#[derive(Debug)]
pub(crate) struct ConnectionWorkers {
    threads: Vec<RuntimeThread>,
    /// The number of concurrent connections that stay on the accepting runtime.
    unpinned: usize,
    /// Each open connection holds a clone, wherever it runs.
    open: Arc<()>,
    next: AtomicUsize,
}

/// Where the tasks of a connection run. Counts as an open connection until dropped.
#[derive(Debug, Default)]
pub struct ConnectionWorker {
    thread: Option<RuntimeThread>,
    _open: Arc<()>,
}

impl ConnectionWorkers {
    /// Starts one worker per CPU.
    pub(crate) fn start(unpinned: usize) -> io::Result<Self> {
        let count = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = (0..count).map(|_| RuntimeThread::start(THREAD)).collect::<io::Result<_>>()?;
        Ok(Self { threads, unpinned, open: Arc::default(), next: AtomicUsize::new(0) })
    }

    /// Assigns a worker, and registers the stream with its reactor.
    pub(crate) fn place(&self, stream: TcpStream) -> io::Result<(TcpStream, ConnectionWorker)> {
        let before = Arc::strong_count(&self.open) - 1;
        let mut worker = ConnectionWorker { thread: None, _open: Arc::clone(&self.open) };
        if before < self.unpinned {
            return Ok((stream, worker));
        }
        let thread = &self.threads[self.next.fetch_add(1, Ordering::Relaxed) % self.threads.len()];
        let stream = stream.into_std()?;
        let within = thread.runtime().enter();
        let stream = TcpStream::from_std(stream)?;
        drop(within);
        worker.thread = Some(thread.clone());
        Ok((stream, worker))
    }
}

impl ConnectionWorker {
    /// Runs a step of the connection's setup on its worker, else in the caller. Dropping the future cancels the step. `None` if it
    /// panics on a worker.
    pub(crate) async fn run<T: Send + 'static>(&self, step: impl Future<Output = T> + Send + 'static) -> Option<T> {
        let Some(thread) = &self.thread else { return Some(step.await) };
        let mut task = JoinSet::new();
        task.spawn_on(step, thread.runtime());
        task.join_next().await?.inspect_err(|error| tracing::error!(%error, "connection setup failed")).ok()
    }

    /// Spawns the connection's task on its worker, else through `spawner`. Its subtasks run on the same runtime.
    pub fn spawn(self, spawner: &dyn Spawner, name: &'static str, task: Task) {
        let runtime = self.thread.as_ref().map(|thread| thread.runtime().clone());
        let counted: Task = Box::pin(async move {
            task.await;
            drop(self);
        });
        match runtime {
            Some(runtime) => drop(runtime.spawn(log_panic(name, counted))),
            None => spawner.spawn(name, counted),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::net::{Accepted, Network as _, TcpNetwork};
    use crate::spawn::TokioSpawner;

    /// Echoes one byte, and reports the name of its thread.
    fn echo(accepted: Accepted, told: mpsc::UnboundedSender<Option<String>>) -> watch::Sender<()> {
        let Accepted { mut io, worker, .. } = accepted;
        let (alive, mut end) = watch::channel(());
        let task = async move {
            let byte = io.read_u8().await.unwrap();
            told.send(std::thread::current().name().map(str::to_owned)).unwrap();
            io.write_u8(byte).await.unwrap();
            while end.changed().await.is_ok() {}
        };
        worker.spawn(&TokioSpawner, "echo", Box::pin(task));
        alive
    }

    /// Connections that stay on the accepting runtime in these tests.
    const FEW: usize = 3;

    #[tokio::test]
    async fn connections_beyond_the_first_few_move_to_workers() {
        let mut listener = TcpNetwork.listen_with_workers("127.0.0.1:0".parse().unwrap(), FEW).await.unwrap();
        let address = listener.local_addr().unwrap();
        let here = std::thread::current().name().map(str::to_owned);
        let (told, mut names) = mpsc::unbounded_channel();
        let mut open = Vec::new();
        for number in 0..FEW + 3 {
            let mut client = TcpStream::connect(address).await.unwrap();
            let alive = echo(listener.accept().await.unwrap(), told.clone());
            client.write_u8(7).await.unwrap();
            let name = names.recv().await.unwrap();
            let expected = if number < FEW { here.clone() } else { Some(THREAD.to_owned()) };
            assert_eq!(name, expected, "connection {number}");
            assert_eq!(client.read_u8().await.unwrap(), 7);
            open.push((client, alive));
        }
    }

    #[tokio::test]
    async fn a_worker_counts_as_open_until_dropped_and_its_thread_exits_with_the_last() {
        let workers = ConnectionWorkers::start(FEW).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut placed = Vec::new();
        for _ in 0..=FEW {
            placed.push(workers.place(TcpStream::connect(address).await.unwrap()).unwrap());
        }
        assert_eq!(Arc::strong_count(&workers.open) - 1, FEW + 1);
        let (_, last) = placed.pop().unwrap();
        let runtime = last.thread.as_ref().unwrap().runtime().clone();
        placed.clear();
        assert_eq!(Arc::strong_count(&workers.open) - 1, 1);
        // The runtime outlives the listener, and drops its pending tasks when it ends.
        drop(workers);
        let (held, gone) = tokio::sync::oneshot::channel::<()>();
        runtime.spawn(async move {
            let _held = held;
            std::future::pending::<()>().await;
        });
        assert_eq!(runtime.spawn(async { 5 }).await.unwrap(), 5, "still there for the connection");
        drop(last);
        assert!(gone.await.is_err(), "and gone with it");
    }

    #[tokio::test]
    async fn a_setup_step_runs_on_the_worker_and_ends_with_its_caller() {
        let worker = ConnectionWorker { thread: Some(RuntimeThread::start(THREAD).unwrap()), _open: Arc::default() };
        let name = worker.run(async { std::thread::current().name().map(str::to_owned) }).await;
        assert_eq!(name.flatten().as_deref(), Some(THREAD));
        let (held, gone) = tokio::sync::oneshot::channel::<()>();
        let endless = worker.run(async move {
            let _held = held;
            std::future::pending::<()>().await;
        });
        assert_eq!(futures_util::FutureExt::now_or_never(endless), None);
        assert!(gone.await.is_err());
    }

    #[tokio::test]
    async fn a_panic_on_a_worker_ends_only_its_task() {
        let thread = RuntimeThread::start(THREAD).unwrap();
        let worker = || ConnectionWorker { thread: Some(thread.clone()), _open: Arc::default() };
        let (dropped, gone) = tokio::sync::oneshot::channel::<()>();
        let unlucky = async move {
            let _held = dropped;
            panic!("on purpose");
        };
        worker().spawn(&TokioSpawner, "unlucky", Box::pin(unlucky));
        assert!(gone.await.is_err());
        let (alive, heard) = tokio::sync::oneshot::channel();
        worker().spawn(&TokioSpawner, "lucky", Box::pin(async move { alive.send(3).unwrap() }));
        assert_eq!(heard.await, Ok(3));
    }
}
