//! Checks and configuration writes at a fixed rate, alone and beside events at their peak: neither may wait for events.

use std::sync::Arc;

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tokio::sync::Mutex;

use crate::events::Device;
use crate::figures::{Times, ms};
use crate::http1;
use crate::slices::{Client, Plan, Slice, at_rate, closed_loop_behind, turn};
use crate::store::{StoreClient as _, TidegateClient};
use crate::table;

/// Connections of the checks, clients that write, and devices that report.
const CLIENTS: (usize, usize, usize) = (64, 16, 64);
/// Part of the peak at which checks and writes come.
const PART_OF_PEAK: f64 = 0.3;
/// How many times as long the slowest hundredth may take.
const BAR: f64 = 1.5;

/// One kind of request.
pub struct Beside {
    what: &'static str,
    per_second: f64,
    /// Alone, and beside events.
    times: [Times; 2],
    /// The ratio of p99 in each pair.
    ratios: Vec<f64>,
    events_per_second: f64,
}

impl Beside {
    fn ratio(&self) -> f64 {
        self.ratios.get(self.ratios.len() / 2).copied().unwrap_or(f64::NAN)
    }

    fn is_met(&self) -> bool {
        self.ratio() <= BAR
    }
}

/// Slices with and without events in turn.
pub async fn measure(plan: Plan, cluster: &Cluster) -> anyhow::Result<Vec<Beside>> {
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
    let peak_of_checks = turn(&checks, plan, async |one: &mut http1::Connection| one.exchange().await).await?.rate;
    let peak_of_writes = turn(&writes, plan, async |one: &mut TidegateClient| one.write().await).await?.rate;
    let mut devices = Device::several(cluster, CLIENTS.2, "beside").await?;
    let beside = |what, peak: f64| Beside {
        what,
        per_second: peak * PART_OF_PEAK,
        times: Default::default(),
        ratios: Vec::new(),
        events_per_second: 0.0,
    };
    let mut found = [beside("checks", peak_of_checks), beside("compare-and-set writes", peak_of_writes)];
    for pair in 0..plan.pairs {
        let mut slices = [const { None }; 2];
        for is_beside in [pair % 2 == 0, pair % 2 != 0] {
            let checks = paced(&checks, plan, found[0].per_second, async |one: &mut http1::Connection| one.exchange().await);
            let writes = paced(&writes, plan, found[1].per_second, async |one: &mut TidegateClient| one.write().await);
            let events = async {
                let reporting = if is_beside { std::mem::take(&mut devices) } else { Vec::new() };
                if reporting.is_empty() {
                    return anyhow::Ok(None);
                }
                Ok(Some(closed_loop_behind(reporting, plan.slice, async |device: &mut Device| device.report().await).await?))
            };
            let (checks, writes, events) = tokio::try_join!(checks, writes, events)?;
            if let Some((reported, back)) = events {
                devices = back;
                found.iter_mut().for_each(|one| one.events_per_second += reported.rate / plan.pairs as f64);
            }
            slices[usize::from(is_beside)] = Some([checks, writes]);
        }
        let [Some(alone), Some(beside)] = slices else { anyhow::bail!("a measurement is missing") };
        for (one, (alone, beside)) in found.iter_mut().zip(alone.into_iter().zip(beside)) {
            let p99 = |slice: &Slice| slice.times.at(990).map_or(f64::NAN, |us| us as f64);
            one.ratios.push(p99(&beside) / p99(&alone));
            one.times[0].extend(&alone.times);
            one.times[1].extend(&beside.times);
        }
    }
    found.iter_mut().for_each(|one| one.ratios.sort_by(f64::total_cmp));
    Ok(found.into())
}

/// One slice at a fixed rate. An error of any request ends the run: all have to be answered.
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

/// The figures as a table, if there are any.
pub fn print(found: &[Beside]) {
    let Some(events) = found.first().map(|one| one.events_per_second) else { return };
    let times = |times: &Times| format!("p50 {} p99 {} ms", ms(times.at(500)), ms(times.at(990)));
    let row = |one: &Beside| {
        let met = if one.is_met() { "met" } else { "NOT MET" };
        let [alone, beside] = &one.times;
        let rate = format!("{:.0}/s", one.per_second);
        vec![
            one.what.to_owned(),
            rate,
            times(alone),
            times(beside),
            format!("{:.2}", one.ratio()),
            format!("{BAR:.2}"),
            met.to_owned(),
        ]
    };
    let title =
        format!("At 30 % of the peak, alone and beside {events:.0} single events a second, ratio: the median of the pairs' p99");
    table::print(
        &title,
        &["what", "rate", "alone", "beside events", "ratio", "bar", "met"],
        &found.iter().map(row).collect::<Vec<_>>(),
    );
}

/// All of it.
pub fn json(found: &[Beside]) -> Value {
    let one = |one: &Beside| {
        json!({
            "what": one.what, "per_second": one.per_second, "events_per_second": one.events_per_second, "ratio": one.ratio(),
            "bar": BAR, "met": one.is_met(), "alone": one.times[0].json(), "beside": one.times[1].json(),
        })
    };
    found.iter().map(one).collect()
}
