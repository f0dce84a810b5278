//! Checks at a fixed rate while downloads saturate the link. None may fail, and p99 should barely rise.

use std::sync::Arc;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;

use super::download::{self, ServedFile};
use super::{Plan, Row, median};
use crate::http1;
use crate::latencies::{Latencies, ms};
use crate::slices::{at_rate, closed_loop};

const CLIENTS: usize = 64;
const FRACTION_OF_PEAK: f64 = 0.3;

/// Alternates slices with and without downloads. Any failed check fails the run.
pub async fn during_downloads(plan: Plan, cluster: &Cluster, file: &ServedFile) -> anyhow::Result<Row> {
    fleet::load(cluster).await;
    let requests: Arc<[Vec<u8>]> =
        (0..CLIENTS).map(|number| http1::post("/v1/check", &fleet::request(&format!("dev-{number}")).to_string())).collect();
    let mut clients = Vec::new();
    for number in 0..CLIENTS {
        clients.push(http1::Connection::open(&cluster.nodes[0].addresses.device, Arc::clone(&requests), number).await?);
    }
    let one = async |one: &mut http1::Connection| one.exchange().await;
    let (peak, mut clients) = closed_loop(clients, plan.slice, one).await?;
    let (mut times, mut ratios) = ([Latencies::default(), Latencies::default()], Vec::new());
    for pair in 0..plan.pairs {
        let mut p99 = [f64::NAN; 2];
        for has_downloads in [pair % 2 == 0, pair % 2 != 0] {
            let _downloads = has_downloads.then(|| download::clients(file, CLIENTS));
            let (slice, back) = at_rate(clients, plan.slice, peak.rate * FRACTION_OF_PEAK, one).await?;
            clients = back;
            p99[usize::from(has_downloads)] = slice.times.at(990).map_or(f64::NAN, |us| us as f64);
            times[usize::from(has_downloads)].extend(&slice.times);
        }
        ratios.push(p99[1] / p99[0]);
    }
    let [alone, beside] = times;
    let side = |times: &Latencies| format!("p50 {} p99 {} ms", ms(times.at(500)), ms(times.at(990)));
    Ok(Row {
        what: format!("{:.0} checks a second beside downloads, and alone", peak.rate * FRACTION_OF_PEAK),
        ours: side(&beside),
        peer: format!("alone: {}", side(&alone)),
        ratio: Some(median(ratios)),
        target: Some(1.5),
        is_upper_limit: true,
    })
}
