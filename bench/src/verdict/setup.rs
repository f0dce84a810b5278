//! Loads the sites into a cluster and reads their rollouts back.
//!
//! The devices become known before the rollouts are published, so that each roster is filled in one step and then stays the same.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::edge::v1::ReportRequest;
use tidegate_client::edge::v1::snapshot_service_client::SnapshotServiceClient;
use tidegate_client::{Client, Consistency, Run};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_model::{Command, DeviceKey, Object, ProductId, ReleaseId, Rollout, RolloutState, Transition, Verb};
use tonic::transport::Channel;

use super::TIMEOUT;
use super::sites::{self, PRODUCT, Sites};
use crate::slices::retry;
use crate::table;

/// Sites per write. A batch holds at most 256 commands.
const SITES_PER_WRITE: usize = 200;
/// Sightings per report: about 100 KiB.
const SIGHTINGS_PER_REPORT: usize = 500;
/// How long the controller may take to fill all rosters.
const ROSTERS_TIMEOUT: Duration = Duration::from_secs(600);
/// The interval between reads of the whole fleet or catalog.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// Who may install the new release of a site.
pub struct Roster {
    /// The number of the site.
    pub site: usize,
    /// The devices on the roster.
    pub admitted: Vec<usize>,
    /// A device of the site that is not on it.
    pub bystander: usize,
}

/// Returns when every rollout is active and has a roster, on all nodes. `devices` has a client of each device listener.
pub async fn load(cluster: &Cluster, devices: &[Client], sites: Sites) -> anyhow::Result<Vec<Roster>> {
    let (admin, began) = (fleet::client(cluster, &[0, 1, 2], TIMEOUT), Instant::now());
    let progress = |what: String| table::print_line(format!("{:.1?}: {what}", began.elapsed()));
    admin.apply(&sites::product_documents()?, &admin.request_id(), Run::Commit).await.context("cannot create the product")?;
    let numbers: Vec<usize> = (0..sites.count).collect();
    for part in numbers.chunks(SITES_PER_WRITE) {
        let documents = part.iter().map(|&site| sites::site_documents(site)).collect::<anyhow::Result<Vec<_>>>()?.concat();
        admin.apply(&documents, &admin.request_id(), Run::Commit).await.context("cannot create the sites")?;
    }
    fleet::catch_up(cluster).await;
    progress(format!("created {} sites", sites.count));

    // A node is ready before the event log has a leader.
    for client in devices {
        let running = sites::event(0, sites::old_release(0), InstallEventKind::Running);
        let report = async || Ok(client.report_as_device(vec![running.clone()]).await.map(drop)?);
        retry(report).await.context("a node accepts no events")?;
    }
    report_devices(cluster, sites).await?;
    progress(format!("{} devices are known", sites.devices));

    for part in numbers.chunks(SITES_PER_WRITE) {
        let commands = part.iter().map(|&site| publish(site)).collect::<anyhow::Result<Vec<_>>>()?;
        admin.batch(&commands, &admin.request_id(), Run::Commit).await.context("cannot publish the rollouts")?;
    }
    progress(format!("published {} rollouts", sites.count));
    let rosters = wait_for_rosters(&admin, sites).await?;
    fleet::catch_up(cluster).await;
    progress(format!("admitted {} devices", rosters.iter().map(|roster| roster.admitted.len()).sum::<usize>()));
    Ok(rosters)
}

/// Fails unless the rollouts of `failing` are paused, and all others are active.
pub async fn verify_paused(cluster: &Cluster, sites: Sites, failing: &[Roster]) -> anyhow::Result<()> {
    let rollouts = rollouts(&fleet::client(cluster, &[0, 1, 2], TIMEOUT), sites).await?;
    for (site, Rollout { state, reason, .. }) in rollouts.iter().enumerate() {
        let expected = if failing.iter().any(|roster| roster.site == site) { RolloutState::Paused } else { RolloutState::Active };
        ensure!(*state == expected, "{} is {state:?} instead of {expected:?} (reason {reason:?})", sites::new_release(site));
    }
    Ok(())
}

fn publish(site: usize) -> anyhow::Result<Command> {
    let verb = Verb::Publish { supersede: false, insert_unphased: false };
    Ok(Command::Transition(Transition::new(ReleaseId::new(&sites::new_release(site))?, verb)))
}

/// Reports all devices as an edge does, which is faster than a check from each, and waits until the leader knows them.
async fn report_devices(cluster: &Cluster, sites: Sites) -> anyhow::Result<()> {
    let leader = cluster.leader().await;
    let endpoint = Channel::from_shared(format!("http://{}", cluster.nodes[leader].addresses.admin))?.timeout(TIMEOUT);
    let mut edge = SnapshotServiceClient::new(endpoint.connect().await?);
    let (admin, product) = (fleet::client(cluster, &[leader], TIMEOUT), ProductId::new(PRODUCT)?);
    for first in (0..sites.devices).step_by(SIGHTINGS_PER_REPORT) {
        let sightings = (first..sites.devices).take(SIGHTINGS_PER_REPORT).map(|device| sites.sighting(device)).collect();
        let request = ReportRequest { sightings, ..ReportRequest::default() };
        // A busy node refuses the report and expects the edge to send it again.
        retry(async || Ok(edge.report(request.clone()).await.map(drop)?)).await.context("cannot report devices")?;
    }
    let began = Instant::now();
    loop {
        let versions = admin.versions(&product, None, None, Consistency::Linearizable).await?;
        let known: u64 = versions.now.iter().map(|count| count.devices).sum();
        if known >= sites.devices as u64 {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "only {known} of {} devices are known after {TIMEOUT:?}", sites.devices);
        tokio::time::sleep(READ_INTERVAL).await;
    }
}

async fn wait_for_rosters(admin: &Client, sites: Sites) -> anyhow::Result<Vec<Roster>> {
    let began = Instant::now();
    loop {
        let rollouts = rollouts(admin, sites).await?;
        let empty = rollouts.iter().filter(|rollout| rollout.admitted.is_empty()).count();
        if empty == 0 {
            return rollouts.iter().enumerate().map(|(site, rollout)| roster(sites, site, rollout)).collect();
        }
        ensure!(began.elapsed() < ROSTERS_TIMEOUT, "{empty} rollouts have no roster after {ROSTERS_TIMEOUT:?}");
        tokio::time::sleep(READ_INTERVAL).await;
    }
}

fn roster(sites: Sites, site: usize, rollout: &Rollout) -> anyhow::Result<Roster> {
    let is_admitted = |device: &usize| DeviceKey::new(&sites::key(*device)).is_ok_and(|key| rollout.admitted.contains(&key));
    let (admitted, others): (Vec<usize>, Vec<usize>) = sites.devices_of(site).partition(is_admitted);
    ensure!(admitted.len() == rollout.admitted.len(), "site {site} has admitted devices of another site");
    Ok(Roster {
        site,
        admitted,
        bystander: *others.first().with_context(|| format!("site {site} has admitted all its devices"))?,
    })
}

/// The rollout of each site's new release, in the order of the sites.
async fn rollouts(admin: &Client, sites: Sites) -> anyhow::Result<Vec<Rollout>> {
    let mut by_id = BTreeMap::new();
    for object in admin.export(None, Consistency::Linearizable).await?.value {
        if let Object::Release(release) = object {
            by_id.insert(release.body.id.to_string(), release.body.rollout.clone());
        }
    }
    let ids = (0..sites.count).map(sites::new_release);
    ids.map(|id| by_id.remove(&id).with_context(|| format!("release {id} is missing"))).collect()
}
