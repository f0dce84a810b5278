//! Workloads: clients that run during faults, and the guarantees to check.
//!
//! Each submodule defines the objects that it needs, clients that run until the end, final reads after all faults are healed, and
//! a checker that reads only the history. To add a workload, write its module and list it in [`ALL`].

mod actions;
mod agents;
mod agreement;
mod audit;
mod availability;
mod events;
mod exclusions;
mod final_reads;
mod fleet_client;
mod lifecycle;
mod locks;
pub mod pauses;
mod payloads;
mod register;
mod requests;
mod rosters;
mod sessions;
mod streams;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tidegate_client::{Client, Error};
use tidegate_harness::http::Device;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::checker::Verdict;
use crate::cluster::{self, Place};
use crate::history::{Call, Caller, Completion, Event, Recorder};

/// All workloads.
pub const ALL: [&dyn Workload; 16] = [
    &register::Register,
    &lifecycle::Lifecycle,
    &requests::Requests,
    &pauses::Pauses,
    &rosters::Rosters,
    &sessions::Sessions,
    &streams::Streams,
    &agreement::Agreement,
    &exclusions::Exclusions,
    &audit::Audit,
    &availability::Availability,
    &events::Events,
    &payloads::Payloads,
    &agents::Agents,
    &locks::Locks,
    &actions::Actions,
];

/// A boxed fallible future.
pub type Work<'a> = Pin<Box<dyn Future<Output = anyhow::Result<()>> + Send + 'a>>;

/// A set of clients and the checker for their history.
pub trait Workload: Sync {
    /// Its name on the command line and in histories.
    fn name(&self) -> &'static str;

    /// The guarantee that it checks, in one line.
    fn guarantee(&self) -> &'static str;

    /// Manifests to apply before the clients start.
    fn manifest(&self) -> String {
        String::new()
    }

    /// Starts its clients, which act until the run is over.
    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>);

    /// Final reads, after all faults are healed and all nodes are ready.
    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        let _ = world;
        Box::pin(async { Ok(()) })
    }

    /// Checks the history of a run.
    fn check(&self, history: &[Event]) -> Verdict;

    /// The final reads that `check` relies on. A run in which one of them never succeeded is inconclusive.
    fn final_reads(&self) -> &'static [&'static str] {
        &[]
    }
}

/// Context shared by all clients.
pub struct World {
    /// Records the history.
    pub recorder: Arc<Recorder>,
    /// All nodes and edges.
    pub places: Vec<Place>,
    /// The random seed.
    pub seed: u64,
    /// Working directory for processes that workloads start.
    pub folder: PathBuf,
    /// Whether the run is over.
    pub is_over: watch::Receiver<bool>,
}

/// Timeout for an update check.
pub const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for an admin call, including retries.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

impl World {
    /// A deterministic random generator for one client of a workload.
    #[must_use]
    pub fn rng(&self, workload: &str, number: u64) -> ChaCha8Rng {
        let name = workload.bytes().fold(number, |all, byte| all.wrapping_mul(31).wrapping_add(u64::from(byte)));
        ChaCha8Rng::seed_from_u64(self.seed ^ name)
    }

    /// A client of all nodes that tries node `first` first.
    #[must_use]
    pub fn client(&self, first: usize) -> Client {
        cluster::client(&self.places, first, CALL_TIMEOUT)
    }

    /// Nodes that accept connections.
    pub async fn running_nodes(&self) -> Vec<&Place> {
        let mut running = Vec::new();
        for place in self.places.iter().filter(|place| !place.is_edge) {
            if Device::new(&place.device).get("/livez", CHECK_TIMEOUT).await.is_ok() {
                running.push(place);
            }
        }
        running
    }

    /// Sleeps for a random time. False once the run is over.
    pub async fn pause(&self, rng: &mut ChaCha8Rng, ms: std::ops::Range<u64>) -> bool {
        let wait = Duration::from_millis(rng.random_range(ms));
        let mut is_over = self.is_over.clone();
        let ended = tokio::time::timeout(wait, is_over.wait_for(|is_over| *is_over)).await;
        ended.is_err()
    }
}

/// Classifies a client error as `fail` or `info`.
#[must_use]
pub fn outcome(error: &Error) -> Completion {
    match error {
        Error::Refused(refusal) => Completion::Fail(format!("{}: {}", refusal.code, refusal.message)),
        Error::Unreachable(_) => Completion::Fail("UNREACHABLE".to_owned()),
        Error::UnknownOutcome { detail, .. } => Completion::Info(detail.clone()),
        Error::Answer(what) => Completion::Info(format!("BAD_ANSWER: {what}")),
    }
}

/// Like [`outcome`], but always `fail`: a read has no effect.
#[must_use]
pub fn outcome_of_read(error: &Error) -> Completion {
    match outcome(error) {
        Completion::Info(what) => Completion::Fail(what),
        done => done,
    }
}

/// Sends an update check to one node or edge. Records the reason, the release, the staleness and the responding node, which can
/// change when a host is reused.
pub async fn check(caller: &mut Caller, device: &mut Device, place: &Place, request: &Value) -> Option<Value> {
    let key = request["device"].as_str();
    let call = Call { f: "check", key, value: request["min_config_version"].clone(), node: Some(&place.name) };
    caller
        .call(call, async {
            match device.check(request, CHECK_TIMEOUT).await {
                Ok(answer) if answer.status == 200 => {
                    let body = answer.body;
                    let response = json!({
                        "reason": body["reason"], "release": body["target_release"], "age": body["staleness_ms"],
                        "by": body["node"],
                    });
                    let version = body["config_version"].as_u64().unwrap_or(0);
                    (Some(body), Completion::OkAt(response, version))
                }
                Ok(answer) => {
                    let code = answer.body["code"].as_str().unwrap_or("no code").to_owned();
                    (None, Completion::Fail(format!("{} {code}", answer.status.as_u16())))
                }
                Err(error) => (None, Completion::Fail(format!("{error:#}"))),
            }
        })
        .await
}

/// Manifests of a product with one completed release.
fn product(id: &str) -> String {
    format!(
        "{{kind: product, id: {id}, default_cohort: stable, allow_unregistered: true}}\n---\n\
         {{kind: cohort, id: stable, product: {id}, default_policy: {{stages: [{{name: all}}]}}}}\n---\n\
         {{kind: bundle, id: {id}-b0, product: {id}, version: 1.0.0}}\n---\n\
         {{kind: release, id: {id}-0, product: {id}, cohort: stable, bundle: {id}-b0, version: 1.0.0, adopt: completed}}\n---\n"
    )
}

/// Manifests of a draft release of that product.
fn release(product: &str, number: u64) -> String {
    format!(
        "{{kind: bundle, id: {product}-b{number}, product: {product}, version: 1.{number}.0}}\n---\n\
         {{kind: release, id: {product}-{number}, product: {product}, cohort: stable, bundle: {product}-b{number}, \
         version: 1.{number}.0}}\n---\n"
    )
}
