//! Latency of checks and writes at a fixed rate, with and without peak event load. Events must not delay either.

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
/// The rate of checks and writes, as a fraction of their peak throughput.
const FRACTION_OF_PEAK: f64 = 0.3;
/// The maximum ratio of p99 with events to p99 without.
const TARGET: f64 = 1.5;

/// The results for one kind of request.
pub struct Interference {
    what: &'static str,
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

/// Alternates slices with and without events.
pub async fn measure(plan: Plan, cluster: &Cluster) -> anyhow::Result<Vec<Interference>> {
    if !plan.wants("beside events") {
        return Ok(Vec::new());
    }
    let requests: Arc<[Vec<u8>]> =
        (0..CLIENTS.0).map(|number| http1::post("/v1/check", &fleet::request(&format!("dev-{number}")).to_string())).collect();
    let (mut checks, mut writes) = (Vec::new(), Vec::new());
    for number in 0..CLIENTS.0 {
        let address = &cluster.nodes[number % cluster.nodes.len()].addresses.device;
        checks.push(http1::Connection::open(address, Arc::clone(&requests), number).await?);
    }
    let leader = &cluster.nodes[cluster.leader().await].addresses.admin;
    for number in 0..CLIENTS.1 {
        writes.push(TidegateClient::new(leader, &format!("beside-{number}"), 1_000_000 + number as u64).await?);
    }
    let (checks, writes) = (Mutex::new(checks), Mutex::new(writes));
    let peak_of_checks = run_slice(&checks, plan, async |one: &mut http1::Connection| one.exchange().await).await?.rate;
    let peak_of_writes = run_slice(&writes, plan, async |one: &mut TidegateClient| one.write().await).await?.rate;
    let mut devices = Device::several(cluster, CLIENTS.2, "beside").await?;
    let beside = |what, peak: f64| Interference {
        what,
        per_second: peak * FRACTION_OF_PEAK,
        times: Default::default(),
        ratios: Vec::new(),
        events_per_second: 0.0,
    };
    let mut results = [beside("checks", peak_of_checks), beside("compare-and-set writes", peak_of_writes)];
    for pair in 0..plan.pairs {
        let mut slices = [const { None }; 2];
        for has_events in [pair % 2 == 0, pair % 2 != 0] {
            let checks = paced(&checks, plan, results[0].per_second, async |one: &mut http1::Connection| one.exchange().await);
            let writes = paced(&writes, plan, results[1].per_second, async |one: &mut TidegateClient| one.write().await);
            let events = async {
                let reporting = if has_events { std::mem::take(&mut devices) } else { Vec::new() };
                if reporting.is_empty() {
                    return anyhow::Ok(None);
                }
                Ok(Some(background_loop(reporting, plan.slice, async |device: &mut Device| device.report().await).await?))
            };
            let (checks, writes, events) = tokio::try_join!(checks, writes, events)?;
            if let Some((reported, back)) = events {
                devices = back;
                results.iter_mut().for_each(|one| one.events_per_second += reported.rate / plan.pairs as f64);
            }
            slices[usize::from(has_events)] = Some([checks, writes]);
        }
        let [Some(alone), Some(beside)] = slices else { anyhow::bail!("a measurement is missing") };
        for (one, (alone, beside)) in results.iter_mut().zip(alone.into_iter().zip(beside)) {
            let p99 = |slice: &Slice| slice.times.at(990).map_or(f64::NAN, |us| us as f64);
            one.ratios.push(p99(&beside) / p99(&alone));
            one.times[0].extend(&alone.times);
            one.times[1].extend(&beside.times);
        }
    }
    results.iter_mut().for_each(|one| one.ratios.sort_by(f64::total_cmp));
    Ok(results.into())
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
    let Some(events) = results.first().map(|one| one.events_per_second) else { return };
    let times = |times: &Latencies| format!("p50 {} p99 {} ms", ms(times.at(500)), ms(times.at(990)));
    let row = |one: &Interference| {
        let met = if one.is_met() { "met" } else { "NOT MET" };
        let [alone, beside] = &one.times;
        let rate = format!("{:.0}/s", one.per_second);
        vec![
            one.what.to_owned(),
            rate,
            times(alone),
            times(beside),
            format!("{:.2}", one.ratio()),
            format!("{TARGET:.2}"),
            met.to_owned(),
        ]
    };
    let title = format!(
        "Latency at 30% of peak throughput, without and with {events:.0} single events a second (ratio: median p99 ratio)"
    );
    table::print(
        &title,
        &["workload", "rate", "without events", "with events", "ratio", "target", "result"],
        &results.iter().map(row).collect::<Vec<_>>(),
    );
}

/// The results as JSON.
pub fn json(results: &[Interference]) -> Value {
    let one = |one: &Interference| {
        json!({
            "what": one.what, "per_second": one.per_second, "events_per_second": one.events_per_second, "ratio": one.ratio(),
            "bar": TARGET, "met": one.is_met(), "alone": one.times[0].json(), "beside": one.times[1].json(),
        })
    };
    results.iter().map(one).collect()
}
