//! Download throughput: clients fetch a file repeatedly and discard it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use super::{Plan, Row, link, median};
use crate::http1;
use crate::usage::Usage;

/// Bytes that a client reads at a time.
const READ_BYTES: usize = 128 * 1024;
/// Warm-up time before bytes are counted.
const WARM_UP: Duration = Duration::from_millis(400);

/// A file on a server.
#[derive(Clone)]
pub struct ServedFile {
    pub address: String,
    pub path: String,
    /// The server's process ids.
    pub processes: Vec<u32>,
}

/// The result of one slice.
#[derive(Clone, Copy)]
pub struct Rate {
    /// Total throughput in MB/s.
    pub mb_per_s: f64,
    /// The server's CPU seconds per GB.
    pub cpu_s_per_gb: f64,
}

/// Connects from the address whose bandwidth can be limited.
pub async fn connect(address: &str) -> anyhow::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((link::CLIENT, 0)))?;
    socket.connect(address.parse()?).await.with_context(|| format!("cannot connect to {address}"))
}

/// Reads a whole response, adds the body bytes to `count` as they arrive, and returns the body length.
pub async fn drain(stream: &mut TcpStream, buffer: &mut Vec<u8>, count: &AtomicU64) -> anyhow::Result<u64> {
    buffer.clear();
    let (head, length) = loop {
        anyhow::ensure!(stream.read_buf(buffer).await? > 0, "the server has closed the connection");
        if let Some((head, length)) = http1::head(buffer)? {
            break (head, length as u64);
        }
    };
    let mut read = (buffer.len() - head) as u64;
    count.fetch_add(read, Ordering::Relaxed);
    while read < length {
        buffer.clear();
        let more = stream.read_buf(buffer).await? as u64;
        anyhow::ensure!(more > 0, "the response ends after {read} of {length} bytes");
        count.fetch_add(more, Ordering::Relaxed);
        read += more;
    }
    Ok(length)
}

/// Starts `count` clients that download until the set is dropped. Also returns their byte counter.
pub fn clients(target: &ServedFile, count: usize) -> (JoinSet<anyhow::Result<()>>, Arc<AtomicU64>) {
    let (mut running, bytes) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
    for _ in 0..count {
        let (target, bytes) = (target.clone(), Arc::clone(&bytes));
        running.spawn(async move {
            let mut stream = connect(&target.address).await?;
            let request = http1::get(&target.path, "");
            let mut buffer = Vec::with_capacity(READ_BYTES);
            loop {
                stream.write_all(&request).await?;
                drain(&mut stream, &mut buffer, &bytes).await?;
            }
        });
    }
    (running, bytes)
}

/// Downloads for one slice.
pub async fn rate(target: &ServedFile, count: usize, slice: Duration) -> anyhow::Result<Rate> {
    let (mut running, bytes) = clients(target, count);
    let cpu = || target.processes.iter().try_fold(Duration::ZERO, |sum, pid| anyhow::Ok(sum + Usage::of(*pid)?.cpu));
    tokio::time::sleep_until((Instant::now() + WARM_UP).into()).await;
    let (began, before, cpu_before) = (Instant::now(), bytes.load(Ordering::Relaxed), cpu()?);
    tokio::time::sleep_until((began + slice).into()).await;
    let (read, took) = (bytes.load(Ordering::Relaxed) - before, began.elapsed().as_secs_f64());
    let cpu = cpu()?.saturating_sub(cpu_before).as_secs_f64();
    // A client only exits on an error.
    if let Some(ended) = running.try_join_next() {
        ended??;
    }
    let mb = read as f64 / 1e6;
    anyhow::ensure!(mb > 0.0, "nothing was sent by {}", target.address);
    Ok(Rate { mb_per_s: mb / took, cpu_s_per_gb: cpu / (mb / 1e3) })
}

/// Compares both servers in alternating slices.
pub async fn compare(
    plan: Plan,
    ours: &ServedFile,
    theirs: &ServedFile,
    way: &str,
    target: Option<f64>,
) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for count in super::CLIENTS {
        let (mut results, mut ratios) = ([Vec::new(), Vec::new()], Vec::new());
        for pair in 0..plan.pairs {
            let mut rates = [None; 2];
            for side in [pair % 2, (pair + 1) % 2] {
                let rate = rate([ours, theirs][side], count, plan.slice).await?;
                rates[side] = Some(rate.mb_per_s);
                results[side].push(rate);
            }
            ratios.push(rates[0].unwrap_or(0.0) / rates[1].unwrap_or(f64::NAN));
        }
        let side = |rates: &[Rate]| {
            let median_of = |pick: fn(&Rate) -> f64| median(rates.iter().map(pick).collect());
            format!("{:.0} MB/s, {:.2} s/GB", median_of(|rate| rate.mb_per_s), median_of(|rate| rate.cpu_s_per_gb))
        };
        rows.push(Row {
            what: format!("download {way}, {count} clients"),
            ours: side(&results[0]),
            peer: format!("nginx: {}", side(&results[1])),
            ratio: Some(median(ratios)),
            target,
            is_upper_limit: false,
        });
    }
    Ok(rows)
}
