//! Propagation latency. For Tidegate: from the acknowledgement of a pause until no node offers the release. For etcd: from the
//! acknowledgement of a put until watchers on all three members have received the event.

use std::time::Instant;

use tidegate_harness::cluster::Cluster;

use crate::baseline::Clusters;
use crate::comparison::{Comparison, Metric, Peer};
use crate::freshness::{AtNodes, signed_us};
use crate::latencies::{Latencies, ms};
use crate::peers::etcd::{self, Changes, Etcd, Member};
use crate::slices::{Plan, Slice, alternate};

/// Target for p99, in microseconds.
const TARGET_US: i64 = 2_000;
/// Target for p99, as a multiple of etcd's.
const TARGET_RATIO: i64 = 3;
const KEY: &[u8] = b"propagation";
/// Pauses per slice against a baseline.
const PAUSES_PER_SLICE: usize = 50;

/// The latencies of both systems.
pub struct Propagation {
    /// For each pause, until the last node applied it.
    pub ours: Latencies,
    /// For each put, until the last watcher received the event.
    pub theirs: Latencies,
}

/// Compares with etcd, alternating after every ten changes.
pub async fn compare(rounds: usize, cluster: &Cluster, etcd: &Etcd) -> anyhow::Result<Propagation> {
    let mut result = Propagation { ours: Latencies::default(), theirs: Latencies::default() };
    let mut writer = Writer::connect(etcd).await?;
    for _ in 0..rounds.div_ceil(10) {
        let AtNodes { everywhere, .. } = crate::freshness::at_nodes(cluster, 10).await?;
        result.ours.extend(&everywhere);
        for _ in 0..10 {
            result.theirs.add(writer.round().await?);
        }
    }
    Ok(result)
}

/// Compares with the baseline. It uses the median of each slice, which has too few samples for a p99.
pub async fn compare_builds(plan: Plan, clusters: &Clusters) -> anyhow::Result<Vec<Comparison>> {
    let what = "acknowledged to everywhere, p50".to_owned();
    if !plan.wants(&what) {
        return Ok(Vec::new());
    }
    let pairs = alternate(plan, || pauses(&clusters.ours), || pauses(&clusters.baseline)).await?;
    Ok(vec![Comparison { what, peer: Peer::Baseline, metric: Metric::Latency, pairs }])
}

async fn pauses(cluster: &Cluster) -> anyhow::Result<Slice> {
    let times = crate::freshness::at_nodes(cluster, PAUSES_PER_SLICE).await?.everywhere;
    Ok(Slice { times, ..Slice::default() })
}

/// A writer at the leader and a watcher at each member.
struct Writer {
    member: Member,
    watchers: Vec<Changes>,
    version: i64,
}

impl Writer {
    async fn connect(cluster: &Etcd) -> anyhow::Result<Self> {
        let mut watchers = Vec::new();
        for address in &cluster.addresses {
            watchers.push(etcd::watch(address, KEY).await?);
        }
        Ok(Self { member: Member::connect(&cluster.leader().await?).await?, watchers, version: 0 })
    }

    /// Makes one put, and returns the microseconds from its acknowledgement to the last watcher's event.
    async fn round(&mut self) -> anyhow::Result<i64> {
        let received = self.watchers.iter_mut().map(|watcher| async { watcher.next().await.map(|_| Instant::now()) });
        let put = async {
            self.member.put_if(KEY, self.version, b"changed").await?;
            anyhow::Ok(Instant::now())
        };
        let (received, acknowledged) = tokio::join!(futures_util::future::join_all(received), put);
        self.version += 1;
        let acknowledged = acknowledged?;
        let mut last = i64::MIN;
        for at in received {
            last = last.max(signed_us(acknowledged, at?));
        }
        Ok(last)
    }
}

impl Propagation {
    /// One table row for each target.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let (ours, theirs) = (self.ours.at(990).unwrap_or(i64::MAX), self.theirs.at(990).unwrap_or(0));
        let side = |times: &Latencies| format!("p50 {} p99 {} max {} ms", ms(times.at(500)), ms(times.at(990)), ms(times.max()));
        #[allow(clippy::cast_precision_loss, reason = "microseconds of a round are far below 2^52")]
        let ratio = format!("{:.2}", ours as f64 / theirs.max(1) as f64);
        let met = |is_met| if is_met { "met" } else { "NOT MET" }.to_owned();
        let what = "acknowledged to everywhere, p99";
        vec![
            vec![
                what.to_owned(),
                side(&self.ours),
                format!("etcd: {}", side(&self.theirs)),
                ratio,
                "-".to_owned(),
                format!("<= {TARGET_RATIO}"),
                met(ours <= TARGET_RATIO * theirs),
            ],
            vec![
                what.to_owned(),
                side(&self.ours),
                "2 ms".to_owned(),
                "-".to_owned(),
                "-".to_owned(),
                "<= 2 ms".to_owned(),
                met(ours <= TARGET_US),
            ],
        ]
    }

    /// Whether both targets are met.
    pub fn is_met(&self) -> bool {
        let (ours, theirs) = (self.ours.at(990).unwrap_or(i64::MAX), self.theirs.at(990).unwrap_or(0));
        ours <= TARGET_US && ours <= TARGET_RATIO * theirs
    }
}
