//! Two systems side by side: short slices in turn, so that whatever else the machine does meets both, and the ratio of
//! each pair.

use std::future::Future;
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::task::LocalSet;

use crate::figures::Times;

/// How long one request of a warm-up is retried. It covers the start of the event log in a new cluster.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(20);
const WARM_UP_INTERVAL: Duration = Duration::from_millis(10);

/// How long and how often.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Length of a slice.
    pub slice: Duration,
    /// Pairs of slices; the one that begins changes from pair to pair.
    pub pairs: usize,
    /// Only rows whose name has this in it are measured.
    pub rows: &'static str,
}

impl Plan {
    /// Whether the row of this name is to be measured.
    pub fn wants(&self, what: &str) -> bool {
        what.contains(self.rows)
    }
}

/// What one system did in one slice.
#[derive(Clone, Debug, Default)]
pub struct Slice {
    /// Operations per second.
    pub rate: f64,
    /// How long each took.
    pub times: Times,
}

/// Somebody who asks over a connection of its own.
pub trait Client: Send + 'static {
    /// Connects anew: servers end connections that nobody used, and a connection belongs to the thread that made it.
    async fn connect(&mut self) -> anyhow::Result<()>;
}

/// Has each of the `clients` connect and do `one` in a loop until the time is over. Only what is finished within it counts. An
/// error of any ends the slice.
///
/// Clients are spread over one thread for each processor and stay there, as in other programs that make load: threads that
/// take tasks from one another wake each other for it, on the processors of those that are measured.
pub async fn closed_loop<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    all_at_once(clients, slice, Pace::Closed, one).await
}

/// The same with so many operations a second by all clients together, as far as the server keeps up. A time begins when an operation is
/// due, so that one that is late because of the one before counts as slow, too.
pub async fn at_rate<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    per_second: f64,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    let every = Duration::from_secs_f64(clients.len() as f64 / per_second);
    all_at_once(clients, slice, Pace::Every(every), one).await
}

/// As [`closed_loop`], for load that is not measured itself: its threads come after all others, as if it came from another machine.
pub async fn closed_loop_behind<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    all_at_once(clients, slice, Pace::ClosedBehindOthers, one).await
}

/// When clients send their next request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// After the answer to the one before.
    Closed,
    /// The same, while nobody else needs the processors.
    ClosedBehindOthers,
    /// Each client once in this time.
    Every(Duration),
}

async fn all_at_once<C: Client>(
    clients: Vec<C>,
    slice: Duration,
    pace: Pace,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<(Slice, Vec<C>)> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(clients.len());
    let mut shares: Vec<Vec<C>> = (0..threads).map(|_| Vec::new()).collect();
    clients.into_iter().enumerate().for_each(|(number, client)| shares[number % threads].push(client));
    let together = Arc::new(Barrier::new(threads));
    let running: Vec<_> = shares
        .into_iter()
        .map(|share| {
            let (one, together) = (one.clone(), Arc::clone(&together));
            let (done, ended) = tokio::sync::oneshot::channel();
            // A thread of its own: what it is nice about, it stays nice about.
            std::thread::spawn(move || {
                if pace == Pace::ClosedBehindOthers {
                    let _is_set = rustix::process::nice(10).is_ok();
                }
                // Who waits has gone if another share has failed.
                let _is_heard = done.send(share_of_loop(share, (slice, pace), &one, &together)).is_ok();
            });
            ended
        })
        .collect();
    let (mut back, mut all) = (Vec::new(), Times::default());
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

/// What one thread does of it: all its clients connect, and begin when those of the other threads have connected too.
fn share_of_loop<C: Client>(
    mut clients: Vec<C>,
    (slice, pace): (Duration, Pace),
    one: &(impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + 'static),
    together: &Barrier,
) -> anyhow::Result<Vec<(C, Times)>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connected = runtime.block_on(async {
        for client in &mut clients {
            client.connect().await?;
        }
        anyhow::Ok(())
    });
    // Also after an error, for the others wait here.
    together.wait();
    connected?;
    let began = Instant::now();
    let tasks = LocalSet::new();
    let count = u32::try_from(clients.len()).unwrap_or(u32::MAX);
    let begin = |(number, client)| {
        // Spread over the time, so that they do not come all at once.
        let pace = if let Pace::Every(every) = pace { Some((began + every * number / count, every)) } else { None };
        tasks.spawn_local(ask_until_over(client, (began, slice), pace, one.clone()))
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

async fn ask_until_over<C>(
    mut client: C,
    (began, slice): (Instant, Duration),
    mut pace: Option<(Instant, Duration)>,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()>,
) -> anyhow::Result<(C, Times)> {
    let mut times = Times::default();
    loop {
        let mut sent = Instant::now();
        if let Some((due, every)) = &mut pace {
            if *due > sent {
                tokio::time::sleep_until((*due).into()).await;
                // What the timer is late is not the server's.
                sent = Instant::now();
            } else {
                sent = *due;
            }
            *due += *every;
        }
        if sent.duration_since(began) >= slice {
            return Ok((client, times));
        }
        one(&mut client).await?;
        let ended = Instant::now();
        if ended.duration_since(began) <= slice {
            times.add(i64::try_from((ended - sent).as_micros()).unwrap_or(i64::MAX));
        }
    }
}

/// One slice with these clients, which are back afterwards.
pub async fn turn<C: Client>(
    clients: &Mutex<Vec<C>>,
    plan: Plan,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<Slice> {
    let mut clients = clients.lock().await;
    let (slice, back) = closed_loop(std::mem::take(&mut *clients), plan.slice, one).await?;
    *clients = back;
    Ok(slice)
}

/// Runs both in turn.
pub async fn in_turn<A, B>(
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
