//! Upload throughput, compared with writing a majority of copies directly to the disk.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use anyhow::Context as _;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::content::noise;

use super::{Plan, Row, median};

const BYTES: usize = 256 * 1024 * 1024;
const CHUNK_BYTES: usize = 4 * 1024 * 1024;
/// Copies that make a majority of three nodes.
const COPIES: usize = 2;
/// Concurrent chunk writes.
const CONCURRENCY: usize = 4;

/// Alternates between pushing a new file and writing its copies directly.
pub async fn compare(plan: Plan, cluster: &Cluster) -> anyhow::Result<Vec<Row>> {
    let (mut ratios, mut ours, mut theirs) = (Vec::new(), Vec::new(), Vec::new());
    let path = cluster.folder.path().join("upload.bin");
    let file = path.to_str().context("the temporary path is not UTF-8")?;
    for pair in 0..plan.pairs.min(5) {
        let content = noise(BYTES, 101 + 2 * pair as u64);
        std::fs::write(&path, &content)?;
        let (mut push_s, mut disk_s) = (0.0, 0.0);
        for is_ours in [pair % 2 == 0, pair % 2 != 0] {
            let began = Instant::now();
            if is_ours {
                let version = format!("9.{pair}.0");
                cluster.run(&["bundle", "push", file, "--product", "app", "--version", &version, "--deltas", "0"]).await;
                push_s = began.elapsed().as_secs_f64();
            } else {
                let folder = cluster.folder.path().join("copies");
                tokio::task::block_in_place(|| write(&folder, &content))?;
                disk_s = began.elapsed().as_secs_f64();
                std::fs::remove_dir_all(&folder)?;
            }
        }
        ratios.push(disk_s / push_s);
        ours.push(BYTES as f64 / 1e6 / push_s);
        theirs.push(BYTES as f64 / 1e6 / disk_s);
    }
    Ok(vec![Row {
        what: "upload of 256 MiB, until a majority has it".to_owned(),
        ours: format!("{:.0} MB/s", median(ours)),
        peer: format!("two copies on the disk: {:.0} MB/s", median(theirs)),
        ratio: Some(median(ratios)),
        target: Some(0.8),
        is_upper_limit: false,
    }])
}

/// Writes the copies in concurrent chunks, with an fsync for each.
fn write(folder: &Path, content: &[u8]) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)?;
    let chunks: Vec<(usize, &[u8])> = (0..COPIES).flat_map(|_| content.chunks(CHUNK_BYTES)).enumerate().collect();
    std::thread::scope(|scope| {
        let writers: Vec<_> = (0..CONCURRENCY)
            .map(|first| {
                let chunks = &chunks;
                scope.spawn(move || {
                    for (number, chunk) in chunks.iter().skip(first).step_by(CONCURRENCY) {
                        let mut file = File::create(folder.join(number.to_string()))?;
                        file.write_all(chunk)?;
                        file.sync_data()?;
                    }
                    anyhow::Ok(())
                })
            })
            .collect();
        writers.into_iter().try_for_each(|writer| writer.join().map_err(|_| anyhow::anyhow!("a writer has panicked"))?)
    })
}
