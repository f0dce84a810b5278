//! `console`: page times of two clusters, one ten times the size of the other, and the throughput of checks beside open pages.
//!
//! One product has all devices. A tenth of them have installed its active rollout, of which one in 200 failed. Every other active
//! rollout has a product of its own.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tidegate_harness::binary;
use tokio::task::JoinSet;

use super::devices::{self, Fleet};
use super::load::{self, Work};
use super::nodes::{Nodes, poll};
use crate::baseline::Baseline;
use crate::http1::{self, Workload};
use crate::sender::Sender;
use crate::{machine, table};

const SETTINGS: &str = "listen.console = \"127.0.0.1:0\"\nconsole.anonymous = true\n";
const REFRESH: &str = "tidegate-request: refresh\r\n";
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const OPEN_PAGES: u32 = 50;
const SAMPLES: usize = 21;
const PAGE_RATIO_MAX: f64 = 2.0;
const CHECK_RATIO_MIN: f64 = 0.95;

#[derive(clap::Args)]
pub struct Arguments {
    /// Devices of the larger cluster.
    #[arg(long, default_value_t = 3_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    devices: u64,
    /// Its active rollouts.
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(u64).range(10..))]
    rollouts: u64,
    /// Measure this `tidegate` binary instead of building one.
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// A cluster, and a connection to the console of a follower.
struct Site {
    nodes: Nodes,
    node: usize,
    console: Sender,
}

pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let binary = match &arguments.binary {
        Some(path) => Baseline::new(path)?.path(),
        None => binary::build(false).map(|()| binary::path().as_path())?,
    };
    table::print_line(format!("measured on {}", machine::describe()));
    let large = Site::start(binary, arguments.devices, arguments.rollouts).await?;
    let mut sites = [Site::start(binary, arguments.devices / 10, arguments.rollouts / 10).await?, large];
    let mut rows = Vec::new();
    for path in pages() {
        eprintln!("measuring {path}");
        let [(small_first, small_scan), (large_first, large_scan)] = [sites[0].open(&path).await?, sites[1].open(&path).await?];
        let mut times = [Vec::new(), Vec::new()];
        for sample in 0..2 * SAMPLES {
            times[sample % 2].push(sites[sample % 2].time(&path).await?);
        }
        let [small, large] = times.map(median);
        let pairs = [(small_first, large_first), (small_scan, large_scan), (small, large)]
            .map(|(small, large)| format!("{small:.1} / {large:.1}"));
        rows.push(
            [path]
                .into_iter()
                .chain(pairs)
                .chain([format!("{:.2}", large / small), result(large / small <= PAGE_RATIO_MAX)])
                .collect(),
        );
    }
    table::print("Pages: a tenth / full size", &["page", "first ms", "all counted s", "median ms", "ratio", "result"], &rows);
    let [small, mut large] = sites;
    drop(small);
    large.measure_checks().await
}

/// The last one is not live.
fn pages() -> Vec<String> {
    let (product, release) = (devices::product_id(0), devices::release_id(0, 1));
    let mut pages =
        ["/", "/rollouts", "/releases", "/audit", "/cluster", "/devices", "/devices?state=failed"].map(str::to_owned).to_vec();
    pages.extend([
        format!("/devices?product={product}&where=serial%3D{}", devices::serial(7)),
        format!("/device?product={product}&key={}", devices::key(7)),
        format!("/rollouts/{release}"),
        format!("/releases/{product}"),
        format!("/actions/withdraw?release={release}"),
    ]);
    pages
}

impl Site {
    async fn start(binary: &'static Path, devices: u64, rollouts: u64) -> anyhow::Result<Self> {
        eprintln!("starting a cluster with {devices} devices and {rollouts} rollouts");
        let (nodes, fleet) = (Nodes::start(binary, SETTINGS).await, Fleet { devices, products: 1, rollouts: 1 });
        nodes.create_products(Fleet { products: rollouts, ..fleet }).await?;
        load::run(&nodes, fleet, Work::Checks { rate: None, has_queue_metric: true }, None).await;
        ensure!(nodes.known_devices(fleet, devices).await? == devices, "devices are missing");
        nodes.publish(0..1, 1).await?;
        let (installed, mut sender) = (devices / 10, Sender::new(nodes.address(0)));
        let events = load::run(&nodes, Fleet { devices: installed, ..fleet }, Work::Events { release: 1 }, None).await;
        ensure!(events.successes == installed, "events are missing");
        for first in (installed..installed + installed / 200).step_by(5) {
            sender.deliver(&devices::events(0, first..first + 5, 1, "failed")).await?;
        }
        nodes.publish(1..rollouts, 1).await?;
        nodes.wait_until_idle().await;
        let node = nodes.follower().await?;
        let status: serde_json::Value =
            serde_json::from_slice(Sender::new(nodes.status_address(node)).send(&http1::get("/v1/status", "")).await?)?;
        let url = status["console_url"].as_str().context("the node has no console")?;
        eprintln!("its console is at {url}");
        Ok(Self { console: Sender::new(url.trim_start_matches("http://").trim_end_matches('/')), nodes, node })
    }

    /// Milliseconds to load a page.
    async fn time(&mut self, path: &str) -> anyhow::Result<f64> {
        let began = Instant::now();
        self.console.send(&http1::get(path, "")).await?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    /// Milliseconds of the first load, and seconds until its scan has ended.
    async fn open(&mut self, path: &str) -> anyhow::Result<(f64, f64)> {
        let (began, first) = (Instant::now(), self.time(path).await?);
        poll(Duration::from_secs(300), Duration::from_millis(100), async || self.require_counted(path).await).await?;
        Ok((first, began.elapsed().as_secs_f64()))
    }

    async fn require_counted(&mut self, path: &str) -> anyhow::Result<()> {
        let page = self.console.send(&http1::get(path, REFRESH)).await?;
        ensure!(!String::from_utf8_lossy(page).contains("<progress"), "{path} is still counting");
        Ok(())
    }

    /// Alternates slices of checks with and without pages that refresh as the browser does, all on one node.
    async fn measure_checks(&mut self) -> anyhow::Result<()> {
        eprintln!("measuring checks beside {OPEN_PAGES} open pages");
        let mut paths = pages();
        paths.pop();
        let open_all = async || {
            let mut result = Ok(());
            for path in &paths {
                result = result.and(self.require_counted(path).await);
            }
            result
        };
        poll(Duration::from_secs(300), REFRESH_INTERVAL, open_all).await?;
        let checks = Workload::new(&[self.nodes.address(self.node)], (0..1_000).map(|device| devices::check(0, device, 1)));
        let mut rates = [Vec::new(), Vec::new()];
        for has_pages in [false, true, true, false].into_iter().cycle().take(2 * SAMPLES) {
            let mut browsers = JoinSet::new();
            for (number, path) in (0..OPEN_PAGES).zip(paths.iter().cycle()).filter(|_| has_pages) {
                let (mut sender, request) = (Sender::new(&self.console.address), http1::get(path, REFRESH));
                let deadline = Instant::now() + REFRESH_INTERVAL * number / OPEN_PAGES;
                browsers.spawn(async move {
                    tokio::time::sleep_until(deadline.into()).await;
                    sender.send(&request).await.map(drop)
                });
            }
            rates[usize::from(has_pages)].push(checks.run(64, REFRESH_INTERVAL).await?.rate);
            browsers.join_all().await.into_iter().collect::<anyhow::Result<()>>()?;
        }
        let ratio = median(rates[0].iter().zip(&rates[1]).map(|(alone, beside)| beside / alone).collect());
        let row = rates
            .map(|rates| format!("{:.0}/s", median(rates)))
            .into_iter()
            .chain([format!("{ratio:.3}"), result(ratio > CHECK_RATIO_MIN)]);
        table::print("Checks", &["alone", "beside open pages", "median ratio", "result"], &[row.collect()]);
        Ok(())
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn result(is_met: bool) -> String {
    if is_met { "met" } else { "NOT MET" }.to_owned()
}
