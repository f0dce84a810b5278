//! The load generator. Two systems are measured in short alternating slices, so that background noise affects both.

use std::future::Future;
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::task::LocalSet;

use crate::latencies::Latencies;

/// How long one request of a warm-up is retried. It covers the start of the event log in a new cluster.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(20);
const WARM_UP_INTERVAL: Duration = Duration::from_millis(10);

/// The length and number of slices.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Length of a slice.
    pub slice: Duration,
    /// Pairs of slices. The side that goes first alternates.
    pub pairs: usize,
    /// Only rows whose name contains this text are measured.
    pub rows: &'static str,
}

impl Plan {
    /// Whether to measure the row with this name.
    pub fn wants(&self, what: &str) -> bool {
        what.contains(self.rows)
    }
}

/// The result of one system in one slice.
#[derive(Clone, Debug, Default)]
pub struct Slice {
    /// Operations per second.
    pub rate: f64,
    /// The latency of each operation.
    pub times: Latencies,
}

/// A client with its own connection.
pub trait Client: Send + 'static {
    /// Reconnects before each slice: servers close idle connections, and a connection belongs to the runtime that opened it.
    async fn connect(&mut self) -> anyhow::Result<()>;
}

/// Connects each client and runs `operation` in a closed loop for one slice. Only operations that finish within the slice count.
/// Any error fails the slice.
///
/// Clients are pinned to one thread per CPU. Work stealing would cost wake-ups on the CPUs that the server needs.
pub async fn closed_loop<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    run_clients(clients, slice, Pace::Closed, operation).await
}

/// Runs `per_second` operations a second in total, as far as the server keeps up. Latency counts from the scheduled time, which
/// avoids coordinated omission.
pub async fn at_rate<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    per_second: f64,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    let every = Duration::from_secs_f64(clients.len() as f64 / per_second);
    run_clients(clients, slice, Pace::Every(every), operation).await
}

/// Like [`closed_loop`], for background load. Its threads have a low priority, as if the load came from another machine.
pub async fn background_loop<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    run_clients(clients, slice, Pace::Background, operation).await
}

/// When clients send their next request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// After the previous response.
    Closed,
    /// After the previous response, at low priority.
    Background,
    /// Once per interval for each client.
    Every(Duration),
}

async fn run_clients<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    pace: Pace,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(clients.len());
    let mut shares: Vec<Vec<C>> = (0..threads).map(|_| Vec::new()).collect();
    clients.into_iter().enumerate().for_each(|(number, client)| shares[number % threads].push(client));
    let barrier = Arc::new(Barrier::new(threads));
    let running: Vec<_> = shares
        .into_iter()
        .map(|share| {
            let (operation, barrier) = (operation.clone(), Arc::clone(&barrier));
            let (done, ended) = tokio::sync::oneshot::channel();
            // A dedicated thread, because niceness cannot be undone.
            std::thread::spawn(move || {
                if pace == Pace::Background {
                    let _is_set = rustix::process::nice(10).is_ok();
                }
                // The receiver is dropped if another thread has failed.
                let _is_sent = done.send(run_thread(share, (slice, pace), &operation, &barrier)).is_ok();
            });
            ended
        })
        .collect();
    let (mut back, mut all) = (Vec::new(), Latencies::default());
    for thread in running {
        for (client, times) in thread.await?? {
            back.push(client);
            all.extend(&times);
        }
    }
    #[allow(clippy::cast_precision_loss, reason = "counts of seconds of work are far below 2^52")]
    let rate = all.count() as f64 / slice.as_secs_f64();
    Ok((Slice { rate, times: all }, back))
}

/// Connects the clients of one thread, and starts them once all threads have connected.
fn run_thread<C: Client>(
    mut clients: Vec<C>,
    (slice, pace): (Duration, Pace),
    operation: &(impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + 'static),
    barrier: &Barrier,
) -> anyhow::Result<Vec<(C, Latencies)>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connected = runtime.block_on(async {
        for client in &mut clients {
            client.connect().await?;
        }
        anyhow::Ok(())
    });
    // Also after an error, because the other threads wait here.
    barrier.wait();
    connected?;
    let began = Instant::now();
    let tasks = LocalSet::new();
    let count = u32::try_from(clients.len()).unwrap_or(u32::MAX);
    let begin = |(number, client)| {
        // Stagger the clients over the interval.
        let pace = if let Pace::Every(every) = pace { Some((began + every * number / count, every)) } else { None };
        tasks.spawn_local(run_client(client, (began, slice), pace, operation.clone()))
    };
    let running: Vec<_> = (0..).zip(clients).map(begin).collect();
    runtime.block_on(tasks.run_until(async {
        let mut back = Vec::with_capacity(running.len());
        for client in running {
            back.push(client.await??);
        }
        Ok(back)
    }))
}

async fn run_client<C>(
    mut client: C,
    (began, slice): (Instant, Duration),
    mut pace: Option<(Instant, Duration)>,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()>,
) -> anyhow::Result<(C, Latencies)> {
    let mut times = Latencies::default();
    loop {
        let mut sent = Instant::now();
        if let Some((due, every)) = &mut pace {
            if *due > sent {
                tokio::time::sleep_until((*due).into()).await;
                // Timer delay is not server latency.
                sent = Instant::now();
            } else {
                sent = *due;
            }
            *due += *every;
        }
        if sent.duration_since(began) >= slice {
            return Ok((client, times));
        }
        operation(&mut client).await?;
        let ended = Instant::now();
        if ended.duration_since(began) <= slice {
            times.add(i64::try_from((ended - sent).as_micros()).unwrap_or(i64::MAX));
        }
    }
}

/// Runs one closed-loop slice and puts the clients back.
pub async fn run_slice<C: Client>(
    clients: &Mutex<Vec<C>>,
    plan: Plan,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<Slice> {
    let mut clients = clients.lock().await;
    let (slice, back) = closed_loop(std::mem::take(&mut *clients), plan.slice, operation).await?;
    *clients = back;
    Ok(slice)
}

/// Runs the pairs of slices, and alternates the side that goes first.
pub async fn alternate<A, B>(
    plan: Plan,
    mut ours: impl FnMut() -> A,
    mut theirs: impl FnMut() -> B,
) -> anyhow::Result<Vec<(Slice, Slice)>>
where
    A: Future<Output = anyhow::Result<Slice>>,
    B: Future<Output = anyhow::Result<Slice>>,
{
    let mut pairs = Vec::new();
    for pair in 0..plan.pairs {
        pairs.push(if pair % 2 == 0 {
            let ours = ours().await?;
            (ours, theirs().await?)
        } else {
            let theirs = theirs().await?;
            (ours().await?, theirs)
        });
    }
    Ok(pairs)
}

/// Repeats a warm-up request until it succeeds. After the timeout, returns the last error.
pub async fn retry(mut attempt: impl AsyncFnMut() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let deadline = Instant::now() + WARM_UP_TIMEOUT;
    loop {
        let result = attempt().await;
        if result.is_ok() || Instant::now() >= deadline {
            return result;
        }
        tokio::time::sleep(WARM_UP_INTERVAL).await;
    }
}
