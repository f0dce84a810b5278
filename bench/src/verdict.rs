//! `verdict`: how long a cluster with thousands of active rollouts takes to stop one whose devices roll back.
//!
//! Start with [`run`]. [`setup`] loads the [`Sites`] into the cluster, and [`Background`] keeps it busy during the measurement.

mod background;
mod results;
mod setup;
mod sites;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Options};
use tidegate_harness::cluster::Cluster;
use tidegate_platform::{Platform, Random, SeededRandom, TcpNetwork};

use self::background::Background;
use self::results::{Measurement, Results};
use self::setup::Roster;
use self::sites::Sites;
use crate::latencies::{Latencies, ms};
use crate::usage::{self, Usage};
use crate::{machine, table};

/// The deadline of one request, and of one verdict.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks while a verdict is pending. A tight loop would take a core from the nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The background runs this long before the measurement, while the cluster finishes the work that the setup caused.
const WARM_UP: Duration = Duration::from_secs(5);
/// Failures are one to two times this far apart, so that reports do not arrive in phase with the controller's passes.
const GAP_MS_MIN: u64 = 500;

/// Options of `verdict`.
#[derive(clap::Args)]
pub struct Arguments {
    /// Number of active rollouts, one for each site.
    #[arg(long, default_value_t = 3_000)]
    rollouts: usize,
    /// Number of known devices; at least 24 for each rollout.
    #[arg(long, default_value_t = 100_000)]
    devices: usize,
    /// Number of rollouts that fail, one after the other.
    #[arg(long, default_value_t = 20)]
    failures: usize,
    /// Background requests per second. A quarter of them are success reports, and the rest are checks.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// How long to measure the background alone, in seconds.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    background_s: u64,
    /// Chooses the failing rollouts, the gaps between them and the background requests.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Also write the results to this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// Measures and prints. A missed target does not fail the run; a missing or wrong verdict does.
pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let sites = Sites::new(arguments.rollouts, arguments.devices)?;
    ensure!((1..=sites.count).contains(&arguments.failures), "--failures must be between 1 and --rollouts ({})", sites.count);
    tidegate_harness::binary::build(false)?;
    let machine = machine::describe();
    table::print_line(format!("measured on {machine}"));

    let began = Instant::now();
    let cluster = Cluster::start_direct(3, "").await;
    let clients = cluster.nodes.iter().map(|node| device_client(&node.addresses.device)).collect::<anyhow::Result<Vec<_>>>()?;
    let mut rosters = setup::load(&cluster, &clients, sites).await?;
    let setup = began.elapsed();

    let random = SeededRandom::new(arguments.seed);
    shuffle(&mut rosters, &random);
    let (failing, healthy) = rosters.split_at(arguments.failures);
    let leader = cluster.leader().await;
    let pid = cluster.nodes[leader].pid().context("the leader is not running")?;
    let bench = Bench { sites, leader_pid: pid, follower: &clients[(leader + 1) % clients.len()] };
    let mut background = Background::new(sites, healthy, random.u64());
    let measurement = tokio::select! {
        measurement = bench.measure(failing, Duration::from_secs(arguments.background_s), &random) => measurement?,
        never = background.run(&clients, arguments.rate) => match never {},
    };
    ensure!(cluster.leader().await == leader, "the leader changed during the measurement");
    setup::verify_paused(&cluster, sites, failing).await?;

    let results = Results { sites, seed: arguments.seed, rate: arguments.rate, setup, measurement, traffic: background.traffic };
    results.print();
    if let Some(file) = &arguments.json {
        let text = format!("{:#}\n", results.json(&machine));
        std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

/// A loaded cluster, as the measurement sees it.
struct Bench<'a> {
    sites: Sites,
    leader_pid: u32,
    /// Receives the rollbacks, and the checks that wait for the verdict.
    follower: &'a Client,
}

impl Bench<'_> {
    /// Measures the background alone for `quiet`, and then one verdict for each roster.
    async fn measure(&self, failing: &[Roster], quiet: Duration, random: &impl Random) -> anyhow::Result<Measurement> {
        for roster in failing {
            self.take_offers(roster).await?;
        }
        table::print_line(format!("background only, for {:?}", WARM_UP + quiet));
        tokio::time::sleep_until((Instant::now() + WARM_UP).into()).await;
        let (before, began) = (Usage::of(self.leader_pid)?, Instant::now());
        tokio::time::sleep_until((began + quiet).into()).await;
        let (between, failures_began) = (Usage::of(self.leader_pid)?, Instant::now());

        let (mut latencies, mut verdicts_cpu) = (Latencies::default(), Duration::ZERO);
        for (number, roster) in (1..).zip(failing) {
            let release = sites::new_release(roster.site);
            let (latency, cpu) = self.fail(roster).await.with_context(|| format!("cannot measure the verdict on {release}"))?;
            let us = i64::try_from(latency.as_micros())?;
            table::print_line(format!("{number}/{}: {release} paused after {} ms", failing.len(), ms(Some(us))));
            latencies.add(us);
            verdicts_cpu += cpu;
            let next_at = Instant::now() + Duration::from_millis(GAP_MS_MIN + random.u64() % GAP_MS_MIN);
            tokio::time::sleep_until(next_at.into()).await;
        }
        Ok(Measurement {
            latencies,
            verdicts_cpu,
            background_cpu_percent: usage::percent(&before, &between, failures_began - began),
            failures_cpu_percent: usage::percent(&between, &Usage::of(self.leader_pid)?, failures_began.elapsed()),
        })
    }

    /// Lets each admitted device check, as it would before it installs.
    async fn take_offers(&self, roster: &Roster) -> anyhow::Result<()> {
        let release = sites::new_release(roster.site);
        for &device in &roster.admitted {
            let check = self.sites.check(device, sites::old_release(roster.site));
            let take = async || {
                let response = self.follower.check_as_device(&check).await?;
                ensure!(response.eligible, "{release} is not offered to an admitted device: {}", response.reason);
                Ok(())
            };
            crate::slices::retry(take).await?;
        }
        Ok(())
    }

    /// Reports all rollbacks in one request, which is therefore the deciding one. Returns the time from sending it until the follower
    /// answers PAUSED, and the leader's CPU time meanwhile.
    ///
    /// The checks come from a device outside the roster: one that has rolled back can lose its offer without any verdict.
    async fn fail(&self, roster: &Roster) -> anyhow::Result<(Duration, Duration)> {
        let check = self.sites.check(roster.bystander, sites::old_release(roster.site));
        let is_paused = async || anyhow::Ok(self.follower.check_as_device(&check).await?.reason == "PAUSED");
        ensure!(!is_paused().await?, "it was paused before any device rolled back");
        let rollback = |&device| sites::event(device, sites::new_release(roster.site), InstallEventKind::RolledBackLocally);
        let rollbacks = roster.admitted.iter().map(rollback).collect();

        let (before, sent) = (Usage::of(self.leader_pid)?, Instant::now());
        let report = async {
            let discarded = self.follower.report_as_device(rollbacks).await?.discarded;
            ensure!(discarded == 0, "{discarded} rollbacks were discarded");
            Ok(())
        };
        let poll = async {
            while !is_paused().await? {
                ensure!(sent.elapsed() < TIMEOUT, "it is not paused after {TIMEOUT:?}");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok((sent.elapsed(), Usage::of(self.leader_pid)?.cpu.saturating_sub(before.cpu)))
        };
        Ok(tokio::try_join!(report, poll)?.1)
    }
}

fn device_client(address: &str) -> anyhow::Result<Client> {
    let mut options = Options::new(&[format!("http://{address}")])?;
    options.deadline = TIMEOUT;
    Ok(Client::new(options, &Platform::system(), Arc::new(TcpNetwork)))
}

fn shuffle<T>(items: &mut [T], random: &impl Random) {
    items.sort_by_cached_key(|_| random.u64());
}
