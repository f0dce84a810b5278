//! An acknowledged outcome of a hawkBit action counts exactly once, and a closed action is not offered again.
//!
//! One release is in rollout. Each device takes its action, reports progress and one outcome, and retries each report until it is
//! acknowledged. Devices come back later to poll, and to repeat their outcome. [`device`] has the client, and [`checker`] the rules.

mod checker;
mod device;

use std::sync::Arc;

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::admin::v1::EventFilter;
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Consistency, Error};
use tidegate_harness::updaters;
use tidegate_model::{ReleaseId, Verb};
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(super) use self::checker::reported;
use self::device::Report;
use super::fleet_client::FleetClient;
use super::{Work, Workload, World, final_reads, pauses};
use crate::checker::Verdict;
use crate::history::{Event, operations};

/// The `actions` workload.
pub struct Actions;

const NAME: &str = "actions";
/// The release in rollout. It has no gate, so failures do not stop it.
const RELEASE: &str = "actions-1";
/// Devices that update at the same time. Under faults each mostly waits for timeouts, and finishes about three updates a minute.
const CLIENTS: u64 = 8;
/// A retry is refused if an attempt with an unknown outcome took effect, so the attempts must end.
const PUBLISH_ATTEMPTS: usize = 5;

impl Workload for Actions {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "an acknowledged outcome of a hawkBit action counts exactly once, and a closed action is not offered again"
    }

    fn manifest(&self) -> String {
        let installed = updaters::release(NAME, "actions-0", device::VERSION, "adopt: completed");
        updaters::unstaged_product(NAME) + &installed + &updaters::release(NAME, RELEASE, "1.1.0", "")
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        clients.spawn(publish(Arc::clone(world)));
        for number in 0..CLIENTS {
            clients.spawn(update_devices(Arc::clone(world), number));
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        Box::pin(async move {
            repeat_outcomes(world).await?;
            final_reads::on_every_node(world, NAME, "outcomes", read_outcomes).await;
            final_reads::on_every_node(world, NAME, "archive", read_archive).await;
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        checker::check(&operations(history, NAME))
    }
}

async fn publish(world: Arc<World>) {
    let (client, mut caller) = (world.client(0), world.recorder.caller(NAME));
    for _ in 0..PUBLISH_ATTEMPTS {
        let verb = Verb::Publish { supersede: false, insert_unphased: false };
        if pauses::transition(&client, &mut caller, RELEASE, "publish", verb).await {
            return;
        }
    }
}

/// Updates one new device after another. After each, an earlier device comes back.
async fn update_devices(world: Arc<World>, number: u64) {
    let (mut client, mut rng) = FleetClient::new(&world, NAME, number);
    let mut outcomes = Vec::new();
    while let Some(outcome) = device::update(&world, &mut client, &mut rng, &format!("d{number}-{}", outcomes.len())).await {
        // Poll at once: another node may not have applied the outcome yet.
        device::poll(&mut client, &outcome.device).await;
        outcomes.push(outcome);
        let earlier = &outcomes[rng.random_range(0..outcomes.len())];
        device::poll(&mut client, &earlier.device).await;
        if rng.random_ratio(1, 3) {
            device::report(&mut client, earlier).await;
        }
    }
}

/// Every device repeats its outcome until it gets a response, and polls. This shows that its action is still closed, and leaves no
/// outcome in doubt, so that the final counts must be exact.
async fn repeat_outcomes(world: &World) -> anyhow::Result<()> {
    let outcomes: Vec<Report> = checker::outcomes_sent(&operations(&world.recorder.events()?, NAME));
    let (mut client, _) = FleetClient::new(world, NAME, CLIENTS);
    for outcome in &outcomes {
        let deadline = Instant::now() + final_reads::TIMEOUT;
        let mut retries = tokio::time::interval(device::FINAL_RETRY_INTERVAL);
        retries.reset();
        while !device::report(&mut client, outcome).await {
            if Instant::now() >= deadline {
                // The checker finds the outcomes that were not repeated.
                return Ok(());
            }
            retries.tick().await;
        }
        device::poll(&mut client, &outcome.device).await;
    }
    Ok(())
}

/// The rollout's counts of devices, and its count of failure reports.
async fn read_outcomes(client: Client) -> Result<Value, Error> {
    let release = ReleaseId::new(RELEASE).expect("a plain id");
    let counted = client.outcomes(&release, None, Consistency::Linearizable).await?;
    Ok(json!({
        "succeeded": counted.outcomes.iter().map(|counts| counts.succeeded).sum::<u64>(),
        "failed": counted.outcomes.iter().map(|counts| counts.failed).sum::<u64>(),
        "failure_reports": counted.codes.iter().map(|code| code.count).sum::<u64>(),
    }))
}

/// Device and kind of each archived outcome. The archive is incomplete if full disks have deleted its oldest events.
async fn read_archive(client: Client) -> Result<Value, Error> {
    let filter = EventFilter { product: Some(NAME.to_owned()), ..EventFilter::default() };
    let (mut outcomes, mut after, mut is_complete) = (Vec::new(), 0, true);
    loop {
        let page = match client.events(Some(after), &filter, 1_000, Consistency::Linearizable).await {
            Err(Error::Refused(refusal)) if refusal.code == "COMPACTED" => {
                (after, is_complete) = (refusal.floor.unwrap_or(0).max(after + 1), false);
                continue;
            }
            page => page?,
        };
        for event in page.events.into_iter().filter_map(|recorded| recorded.event) {
            match event.kind() {
                InstallEventKind::Succeeded => outcomes.push(json!([event.device, device::SUCCEEDED])),
                InstallEventKind::Failed => outcomes.push(json!([event.device, device::FAILED])),
                // Progress is no outcome.
                _ => {}
            }
        }
        if page.next == after {
            return Ok(json!({"complete": is_complete, "outcomes": outcomes}));
        }
        after = page.next;
    }
}
