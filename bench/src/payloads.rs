//! `payloads`: download throughput against nginx, upload throughput against the disk, memory by file size, check latency during
//! downloads, and the upstream traffic of an edge that serves a thousand devices.
//!
//! If permitted, it runs in its own network namespace, where downloads can be limited to 1 Gbit/s.

mod checks;
mod download;
mod link;
mod site;
mod upload;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};
use tidegate_harness::binary;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::content::noise;

use self::download::ServedFile;
use self::link::Link;
use crate::peers::nginx::{self, Nginx};
use crate::usage::Usage;
use crate::{machine, table};

/// Concurrent downloads.
const CLIENTS: [usize; 3] = [1, 64, 512];
/// The size of the file that is compared with nginx.
const FILE_BYTES: usize = 64 * 1024 * 1024;
const PRODUCT: &str =
    "{kind: product, id: app, default_cohort: stable, allow_unregistered: true}\n---\n{kind: cohort, id: stable, product: app}\n";

/// Options of `payloads`.
#[derive(clap::Args)]
pub struct Arguments {
    /// Use fewer and shorter measurement intervals.
    #[arg(long)]
    quick: bool,
    /// Size of the large file, in GiB.
    #[arg(long, default_value_t = 10)]
    large: u64,
    /// Also write the results to this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// The length and number of slices.
#[derive(Clone, Copy)]
struct Plan {
    slice: Duration,
    pairs: usize,
}

/// One line of the table.
struct Row {
    what: String,
    ours: String,
    peer: String,
    /// Must be at least `target`, or at most with `is_upper_limit`.
    ratio: Option<f64>,
    target: Option<f64>,
    is_upper_limit: bool,
}

impl Row {
    fn is_met(&self) -> Option<bool> {
        let (ratio, target) = (self.ratio?, self.target?);
        Some(if self.is_upper_limit { ratio <= target } else { ratio >= target })
    }

    fn cells(&self) -> Vec<String> {
        let number = |number: Option<f64>| number.map_or_else(|| "-".to_owned(), |number| format!("{number:.2}"));
        let met = match self.is_met() {
            None => "-",
            Some(true) => "met",
            Some(false) => "NOT MET",
        };
        vec![self.what.clone(), self.ours.clone(), self.peer.clone(), number(self.ratio), number(self.target), met.to_owned()]
    }

    fn json(&self) -> Value {
        json!({"what": self.what, "ours": self.ours, "peer": self.peer, "ratio": self.ratio, "bar": self.target, "met": self.is_met()})
    }
}

/// The rows so far. Each is printed when it is added.
#[derive(Default)]
struct Rows(Vec<Row>);

impl Rows {
    fn add(&mut self, rows: impl IntoIterator<Item = Row>) {
        for row in rows {
            table::print_line(row.cells().join(" | "));
            self.0.push(row);
        }
    }
}

/// Measures and prints the results.
pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    if link::is_inside() {
        binary::use_folder(binary::own_folder()?);
    } else {
        binary::build(false)?;
        if let Some(ended) = link::run_in_namespace()? {
            anyhow::ensure!(ended.success(), "the run in the namespace has failed");
            return Ok(());
        }
    }
    let machine = machine::describe();
    table::print_line(format!("measured on {machine}"));
    let plan = if arguments.quick {
        Plan { slice: Duration::from_millis(1_500), pairs: 4 }
    } else {
        Plan { slice: Duration::from_secs(3), pairs: 9 }
    };
    let mut skipped = Vec::new();
    let cluster = Cluster::start_direct(3, "").await;
    cluster.apply(PRODUCT).await;
    let content = noise(FILE_BYTES, 1);
    let ours = push(&cluster, &content, "1.0.0").await?;
    let mut rows = Rows::default();
    if nginx::is_installed() {
        let nginx = Nginx::start(&content, None).await?;
        let theirs = ServedFile { address: nginx.address.clone(), path: "/answer.json".to_owned(), processes: nginx.processes() };
        match Link::limit() {
            Ok(_link) => rows.add(download::compare(plan, &ours, &theirs, "over 1 Gbit/s", Some(0.95)).await?),
            Err(why) => skipped.push(format!("downloads over 1 Gbit/s: {why:#}")),
        }
        rows.add(download::compare(plan, &ours, &theirs, "over loopback", None).await?);
    } else {
        skipped.push("nginx is not installed (Debian: nginx-light)".to_owned());
    }
    rows.add(upload::compare(plan, &cluster).await?);
    match Link::limit() {
        Ok(_link) => rows.add([checks::during_downloads(plan, &cluster, &ours).await?]),
        Err(why) => skipped.push(format!("checks during downloads: {why:#}")),
    }
    rows.add([memory(plan, &cluster, arguments.large).await?]);
    rows.add([site::fetch(&cluster).await?]);
    let Rows(rows) = rows;
    let cells: Vec<_> = rows.iter().map(Row::cells).collect();
    table::print("Files (ratio: median over pairs)", &["workload", "Tidegate", "peer", "ratio", "target", "result"], &cells);
    skipped.iter().for_each(|what| table::print_line(format!("skipped: {what}")));
    if let Some(file) = &arguments.json {
        let rows: Vec<_> = rows.iter().map(Row::json).collect();
        let text = json!({"machine": machine, "rows": rows, "skipped": skipped});
        std::fs::write(file, format!("{text:#}\n")).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

/// Uploads a file, and returns where the first node serves it.
async fn push(cluster: &Cluster, content: &[u8], version: &str) -> anyhow::Result<ServedFile> {
    let path = cluster.folder.path().join("file.bin");
    std::fs::write(&path, content)?;
    push_file(cluster, &path, version).await
}

async fn push_file(cluster: &Cluster, path: &std::path::Path, version: &str) -> anyhow::Result<ServedFile> {
    let file = path.to_str().context("the temporary path is not UTF-8")?;
    cluster.run(&["bundle", "push", file, "--product", "app", "--version", version, "--deltas", "0"]).await;
    let row: Value = serde_json::from_str(&cluster.run(&["-o", "json", "bundle", "get", &format!("app-{version}")]).await)
        .context("the output is not JSON")?;
    let sha256 = row[0]["sha256"].as_str().context("the bundle has no file")?;
    let node = &cluster.nodes[0];
    let processes = vec![node.pid().context("the node is not running")?];
    Ok(ServedFile { address: node.addresses.device.clone(), path: format!("/v1/payloads/{sha256}"), processes })
}

/// Memory of a node that sends a small file and then a large one to 64 clients.
async fn memory(plan: Plan, cluster: &Cluster, gib: u64) -> anyhow::Result<Row> {
    let small = push(cluster, &noise(10 * 1_000 * 1_000, 3), "2.0.0").await?;
    let path = cluster.folder.path().join("large.bin");
    let file = std::fs::File::create(&path)?;
    // A sparse file takes no disk space here, and the cluster stores its identical chunks once.
    file.set_len(gib << 30)?;
    let resident = async |target: &ServedFile| {
        download::rate(target, 64, plan.slice).await?;
        anyhow::Ok(Usage::of(target.processes[0])?.resident_bytes)
    };
    let before = resident(&small).await?;
    let large = push_file(cluster, &path, "3.0.0").await?;
    std::fs::remove_file(&path)?;
    let after = resident(&large).await?;
    let mb = |bytes: u64| format!("{} MB of memory", bytes / 1_000_000);
    Ok(Row {
        what: format!("memory while sending {gib} GiB, beside 10 MB"),
        ours: mb(after),
        peer: mb(before),
        ratio: Some(after as f64 / before as f64),
        target: Some(1.1),
        is_upper_limit: true,
    })
}

fn median(mut ratios: Vec<f64>) -> f64 {
    ratios.sort_by(f64::total_cmp);
    ratios.get(ratios.len() / 2).copied().unwrap_or(f64::NAN)
}
