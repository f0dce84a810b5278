//! A thousand devices fetch the same file from one edge at once. The edge should download it only once.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::content::noise;
use tidegate_harness::edge::Edge;
use tidegate_harness::wait;
use tokio::io::AsyncWriteExt as _;
use tokio::task::JoinSet;

use super::{Row, download, push};
use crate::counting_proxy::CountingProxy;
use crate::http1;

const DEVICES: usize = 1_000;
const BYTES: usize = 8_000_000;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Measures the edge's upstream traffic relative to the file size.
pub async fn fetch(cluster: &Cluster) -> anyhow::Result<Row> {
    let file = push(cluster, &noise(BYTES, 5), "4.0.0").await?;
    let proxy = CountingProxy::start(&cluster.nodes[0].addresses.admin).await?;
    let edge = Edge::start(cluster.folder.path(), "site", &format!("http://{}", proxy.address), &[]);
    wait::until("the edge is ready", TIMEOUT, || async { (edge.readiness().await == 200).then_some(()) }).await;
    let before = proxy.traffic();
    let mut devices = JoinSet::new();
    for _ in 0..DEVICES {
        let (address, path) = (edge.device.clone(), file.path.clone());
        devices.spawn(async move {
            let mut stream = download::connect(&address).await?;
            stream.write_all(&http1::get(&path, "")).await?;
            download::drain(&mut stream, &mut Vec::with_capacity(64 * 1024), &AtomicU64::new(0)).await
        });
    }
    while let Some(device) = devices.join_next().await {
        anyhow::ensure!(device?? == BYTES as u64, "a device received a file of the wrong size");
    }
    let came = proxy.traffic().since(before).down;
    Ok(Row {
        what: format!("{DEVICES} devices at one edge fetch 8 MB at once"),
        ours: format!("{:.1} MB from upstream", came as f64 / 1e6),
        peer: "-".to_owned(),
        ratio: Some(came as f64 / BYTES as f64),
        target: Some(1.2),
        is_upper_limit: true,
    })
}
