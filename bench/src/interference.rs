//! Latency of checks and writes at a fixed rate, with and without event load. Events must not delay either.

use std::sync::Arc;

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tokio::sync::Mutex;

use crate::events::Device;
use crate::http1;
use crate::latencies::{Latencies, ms};
use crate::slices::{Client, Plan, Slice, at_rate, background_loop, run_slice};
use crate::store::{StoreClient as _, TidegateClient};
use crate::table;

/// Numbers of check connections, writers, and reporting devices.
const CLIENTS: (usize, usize, usize) = (64, 16, 64);
/// The rate of paced requests, as a fraction of their peak throughput.
const FRACTION_OF_PEAK: f64 = 0.3;
/// The maximum ratio of p99 with events to p99 without.
const TARGET: f64 = 1.5;

/// The peak throughput is the median of this many slices.
const PEAK_SLICES: usize = 3;

/// How fast single events are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EventLoad {
    /// At [`FRACTION_OF_PEAK`], beside checks only.
    Paced,
    /// In a closed loop, beside checks and writes.
    Peak,
}

impl EventLoad {
    fn name(self) -> &'static str {
        match self {
            Self::Paced => "beside events at 30%",
            Self::Peak => "beside events at their peak",
        }
    }
}

/// The results for one kind of request.
pub struct Interference {
    what: &'static str,
    load: EventLoad,
    per_second: f64,
    /// Without and with events.
    times: [Latencies; 2],
    /// The ratio of p99 in each pair.
    ratios: Vec<f64>,
    events_per_second: f64,
}

impl Interference {
    fn ratio(&self) -> f64 {
        self.ratios.get(self.ratios.len() / 2).copied().unwrap_or(f64::NAN)
    }

    fn is_met(&self) -> bool {
        self.ratio() <= TARGET
    }
}

/// Measures each event load that the plan wants.
pub async fn measure(plan: Plan, cluster: &Cluster) -> anyhow::Result<Vec<Interference>> {
    let mut results = Vec::new();
    for load in [EventLoad::Paced, EventLoad::Peak].into_iter().filter(|load| plan.wants(load.name())) {
        eprintln!("measuring latency {}", load.name());
        results.extend(measure_load(plan, cluster, load).await?);
    }
    Ok(results)
}

/// Alternates slices with and without events.
async fn measure_load(plan: Plan, cluster: &Cluster, load: EventLoad) -> anyhow::Result<Vec<Interference>> {
    let requests: Arc<[Vec<u8>]> =
        (0..CLIENTS.0).map(|number| http1::post("/v1/check", &fleet::request(&format!("dev-{number}")).to_string())).collect();
    let (mut checks, mut writes) = (Vec::new(), Vec::new());
    for number in 0..CLIENTS.0 {
        let address = &cluster.nodes[number % cluster.nodes.len()].addresses.device;
        checks.push(http1::Connection::open(address, Arc::clone(&requests), number).await?);
    }
    let leader = &cluster.nodes[cluster.leader().await].addresses.admin;
    for number in (0..CLIENTS.1).filter(|_| load == EventLoad::Peak) {
        writes.push(TidegateClient::new(leader, &format!("beside-{number}"), 1_000_000 + number as u64).await?);
    }
    let devices = Device::several(cluster, CLIENTS.2, if load == EventLoad::Paced { "paced" } else { "peak" }).await?;
    let (checks, writes, devices) = (Mutex::new(checks), Mutex::new(writes), Mutex::new(devices));
    let check = async |one: &mut http1::Connection| one.exchange().await;
    let write = async |one: &mut TidegateClient| one.write().await;
    let report = async |device: &mut Device| device.report().await;

    let check_rate = paced_rate(&checks, plan, check).await?;
    let (write_rate, event_rate) = match load {
        EventLoad::Paced => (None, Some(paced_rate(&devices, plan, report).await?)),
        EventLoad::Peak => (Some(paced_rate(&writes, plan, write).await?), None),
    };
    let result = |what, per_second| Interference {
        what,
        load,
        per_second,
        times: Default::default(),
        ratios: Vec::new(),
        events_per_second: 0.0,
    };
    let mut results = vec![result("checks", check_rate)];
    results.extend(write_rate.map(|rate| result("compare-and-set writes", rate)));
    for pair in 0..plan.pairs {
        let mut slices = [const { None }; 2];
        for has_events in [pair % 2 == 0, pair % 2 != 0] {
            let writing = async {
                let Some(rate) = write_rate else { return Ok(None) };
                paced(&writes, plan, rate, write).await.map(Some)
            };
            let reporting = async {
                match event_rate {
                    _ if !has_events => Ok(Slice::default()),
                    Some(rate) => paced(&devices, plan, rate, report).await,
                    None => {
                        let mut devices = devices.lock().await;
                        let (slice, back) = background_loop(std::mem::take(&mut *devices), plan.slice, report).await?;
                        *devices = back;
                        Ok(slice)
                    }
                }
            };
            let (checked, written, reported) = tokio::try_join!(paced(&checks, plan, check_rate, check), writing, reporting)?;
            results.iter_mut().for_each(|one| one.events_per_second += reported.rate / plan.pairs as f64);
            slices[usize::from(has_events)] = Some(std::iter::once(checked).chain(written));
        }
        let [Some(alone), Some(beside)] = slices else { anyhow::bail!("a measurement is missing") };
        for (one, (alone, beside)) in results.iter_mut().zip(alone.zip(beside)) {
            let p99 = |slice: &Slice| slice.times.at(990).map_or(f64::NAN, |us| us as f64);
            one.ratios.push(p99(&beside) / p99(&alone));
            one.times[0].extend(&alone.times);
            one.times[1].extend(&beside.times);
        }
    }
    results.iter_mut().for_each(|one| one.ratios.sort_by(f64::total_cmp));
    Ok(results)
}

/// Measures the peak throughput, and returns [`FRACTION_OF_PEAK`] of it.
async fn paced_rate<C: Client>(
    clients: &Mutex<Vec<C>>,
    plan: Plan,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<f64> {
    let mut rates = [0.0; PEAK_SLICES];
    for rate in &mut rates {
        *rate = run_slice(clients, plan, one.clone()).await?.rate;
    }
    rates.sort_by(f64::total_cmp);
    anyhow::ensure!(rates[PEAK_SLICES / 2] > 0.0, "no request completed within a slice");
    Ok(rates[PEAK_SLICES / 2] * FRACTION_OF_PEAK)
}

/// Runs one slice at a fixed rate. Any failed request fails the run.
async fn paced<C: Client>(
    clients: &Mutex<Vec<C>>,
    plan: Plan,
    per_second: f64,
    one: impl AsyncFn(&mut C) -> anyhow::Result<()> + Clone + Send + 'static,
) -> anyhow::Result<Slice> {
    let mut clients = clients.lock().await;
    let (slice, back) = at_rate(std::mem::take(&mut *clients), plan.slice, per_second, one).await?;
    *clients = back;
    Ok(slice)
}

/// Prints the table, unless there are no results.
pub fn print(results: &[Interference]) {
    if results.is_empty() {
        return;
    }
    let times = |times: &Latencies| format!("p50 {} p99 {} ms", ms(times.at(500)), ms(times.at(990)));
    let row = |one: &Interference| {
        let met = if one.is_met() { "met" } else { "NOT MET" };
        let [alone, beside] = &one.times;
        let rate = format!("{:.0}/s", one.per_second);
        vec![
            format!("{} {}", one.what, one.load.name()),
            rate,
            format!("{:.0}/s", one.events_per_second),
            times(alone),
            times(beside),
            format!("{:.2}", one.ratio()),
            format!("{TARGET:.2}"),
            met.to_owned(),
        ]
    };
    table::print(
        "Latency at 30% of peak throughput, without and with single events (ratio: median p99 ratio)",
        &["workload", "rate", "events", "without events", "with events", "ratio", "target", "result"],
        &results.iter().map(row).collect::<Vec<_>>(),
    );
}

/// The results as JSON.
pub fn json(results: &[Interference]) -> Value {
    let one = |one: &Interference| {
        json!({
            "what": one.what, "load": one.load.name(), "per_second": one.per_second,
            "events_per_second": one.events_per_second, "ratio": one.ratio(),
            "bar": TARGET, "met": one.is_met(), "alone": one.times[0].json(), "beside": one.times[1].json(),
        })
    };
    results.iter().map(one).collect()
}
