//! Disk usage and restart time of a cluster with a long history.

use std::time::{Duration, Instant};

use tidegate_client::Run;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{permit, report};
use tidegate_manifest::Source;
use tokio::task::JoinSet;

use tidegate_harness::fleet;
use tidegate_harness::folder::bytes_of;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Number of log entries to write. `TIDEGATE_TEST_ENTRIES=990000` runs the full-size test, just below a cluster's daily request
/// limit.
fn entries() -> u64 {
    std::env::var("TIDEGATE_TEST_ENTRIES").ok().and_then(|text| text.parse().ok()).unwrap_or(6_000)
}

/// Upper bound on the bytes per stored response, in a snapshot and in the retained log.
const ANSWER_BYTES_MAX: u64 = 256;
/// Upper bound on the bytes per audit record in the journal, including tree overhead.
const RECORD_BYTES_MAX: u64 = 2_048;
/// Concurrent writes.
const WRITERS: u64 = 96;
const WRITERS_STEP: usize = 96;

/// Rewrites a few devices concurrently through all nodes, one log entry per write.
async fn churn(cluster: &Cluster, numbers: std::ops::Range<u64>) {
    let clients = [0, 1, 2].map(|first| fleet::client(cluster, &[first, (first + 1) % 3, (first + 2) % 3], TIMEOUT));
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = clients[usize::try_from(writer % 3).expect("below three")].clone();
        let numbers = numbers.clone();
        writers.spawn(async move {
            for number in numbers.skip(usize::try_from(writer).expect("a small number")).step_by(WRITERS_STEP) {
                let text = format!("{{kind: device, id: churn-{writer}, product: app, attributes: {{at: \"{number}\"}}}}");
                let source = Source { name: "test".to_owned(), text };
                let documents: Vec<_> =
                    tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|located| located.value).collect();
                client.apply(&documents, &client.request_id(), Run::Commit).await.expect("three of three nodes are there");
            }
        });
    }
    writers.join_all().await;
}

/// The largest size on any node of log plus snapshots, and of the journal, in bytes.
fn sizes(cluster: &Cluster) -> (u64, u64) {
    let journals = cluster.nodes.iter().map(|node| bytes_of(&node.data().join("journal")));
    let logs = cluster.nodes.iter().map(|node| bytes_of(&node.data().join("group-0")));
    (logs.max().unwrap_or_default(), journals.max().unwrap_or_default())
}

/// Disk usage and restart time depend on the retained state, not on the number of writes. Besides the catalog, that state has the
/// responses kept for deduplication: one day of log time and at most a million, so all of them here. The journal is bounded by
/// audit retention, here a fifth of the writes.
#[tokio::test(flavor = "multi_thread")]
async fn disk_usage_stays_bounded_with_a_long_history() {
    let log_max = (16 << 20) + 2 * entries() * ANSWER_BYTES_MAX;
    let records = (entries() / 5).max(1_000);
    let journal_max = (32 << 20) + 2 * records * RECORD_BYTES_MAX;
    let _permit = permit::exclusive().await;
    let between = (entries() / 20).max(1_000);
    let extra = format!(
        "storage.segment_bytes = 1048576\nstorage.snapshot_entries = {between}\nstorage.log_entries_kept = {}",
        between / 2
    );
    let mut cluster = Cluster::start_with(3, &extra).await;
    fleet::load(&cluster).await;
    cluster.run(&["cluster", "settings", &format!("audit_records_max={records}")]).await;
    let mut written = 0;
    for upto in [entries() / 10, entries() * 3 / 10, entries() * 6 / 10, entries()] {
        let begun = Instant::now();
        churn(&cluster, written..upto).await;
        let (log, journal) = sizes(&cluster);
        report::line(format!(
            "{upto} entries, the last {} at {} a second; on each node log and snapshots {} KiB, journal {} KiB",
            upto - written,
            u128::from(upto - written) * 1_000 / begun.elapsed().as_millis().max(1),
            log / 1024,
            journal / 1024
        ));
        written = upto;
    }
    let status = cluster.status().await;
    assert!(status["applied_index"].as_u64() >= Some(entries()), "{status}");
    for node in &mut cluster.nodes {
        node.kill();
    }
    let (log, journal) = sizes(&cluster);
    assert!(log <= log_max, "log and snapshots use {log} bytes, the bound is {log_max}");
    assert!(journal <= journal_max, "the journal with {records} records uses {journal} bytes, the bound is {journal_max}");
    let restarted = Instant::now();
    cluster.launch().await;
    let ready = restarted.elapsed();
    fleet::agree(&cluster).await;
    report::line(format!(
        "all killed and started again: ready after {} ms, agreed after {} ms",
        ready.as_millis(),
        restarted.elapsed().as_millis()
    ));
}
