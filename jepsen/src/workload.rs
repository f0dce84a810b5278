//! What clients do while things go wrong, and what must hold of it.
//!
//! A workload is a file below this one: objects that it needs, clients that act until the run is over, last reads once all
//! faults have ended, and a checker that sees nothing but the history. To add one, write its file and name it in [`ALL`].

mod agents;
mod agreement;
mod audit;
mod availability;
mod events;
mod exclusions;
mod lifecycle;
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
use crate::history::{Call, Caller, Done, Event, Recorder};

/// Every workload there is.
pub const ALL: [&dyn Workload; 14] = [
    &register::Register,
    &lifecycle::Lifecycle,
    &requests::Requests,
    &pauses::Pauses::AllProtocols,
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
];

/// Work that goes on until it is done.
pub type Work<'a> = Pin<Box<dyn Future<Output = anyhow::Result<()>> + Send + 'a>>;

/// A part of what a run does and judges.
pub trait Workload: Sync {
    /// Its name on the command line and in histories.
    fn name(&self) -> &'static str;

    /// What must hold, in one line.
    fn promise(&self) -> &'static str;

    /// Manifests of what it needs before it begins.
    fn manifest(&self) -> String {
        String::new()
    }

    /// Starts its clients, which act until the run is over.
    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>);

    /// What it reads once all faults have ended and everybody is ready.
    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        let _ = world;
        Box::pin(async { Ok(()) })
    }

    /// Judges the history of a run.
    fn check(&self, history: &[Event]) -> Verdict;
}

/// What clients know.
pub struct World {
    /// Where everything is written down.
    pub recorder: Arc<Recorder>,
    /// Whom they can ask.
    pub places: Vec<Place>,
    /// What chance depends on.
    pub seed: u64,
    /// Where programs of the run can keep something.
    pub folder: PathBuf,
    /// Whether the run is over.
    pub is_over: watch::Receiver<bool>,
}

/// Longest wait for the answer to a check.
pub const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait for an answer to an operator, over all attempts of the client.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

impl World {
    /// Randomness for one client of a workload.
    #[must_use]
    pub fn dice(&self, workload: &str, number: u64) -> ChaCha8Rng {
        let name = workload.bytes().fold(number, |all, byte| all.wrapping_mul(31).wrapping_add(u64::from(byte)));
        ChaCha8Rng::seed_from_u64(self.seed ^ name)
    }

    /// A client of all nodes that asks one of them first.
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

    /// Waits for a while of random length; false once the run is over.
    pub async fn pause(&self, dice: &mut ChaCha8Rng, ms: std::ops::Range<u64>) -> bool {
        let wait = Duration::from_millis(dice.random_range(ms));
        let mut is_over = self.is_over.clone();
        let ended = tokio::time::timeout(wait, is_over.wait_for(|is_over| *is_over)).await;
        ended.is_err()
    }
}

/// What an error of the client means for the operation.
#[must_use]
pub fn outcome(error: &Error) -> Done {
    match error {
        Error::Refused(refusal) => Done::Fail(format!("{}: {}", refusal.code, refusal.message)),
        Error::Unreachable(_) => Done::Fail("UNREACHABLE".to_owned()),
        Error::UnknownOutcome { detail, .. } => Done::Info(detail.clone()),
        Error::Answer(what) => Done::Info(format!("BAD_ANSWER: {what}")),
    }
}

/// Reads have no effect: what is not known of one does not matter.
#[must_use]
pub fn outcome_of_read(error: &Error) -> Done {
    match outcome(error) {
        Done::Info(what) => Done::Fail(what),
        done => done,
    }
}

/// Asks at one place what a device would hear. What is taken down: reason, release, how old the snapshot can have
/// been, and who decided, for a host can have one node after the other.
pub async fn check(caller: &mut Caller, device: &mut Device, place: &Place, request: &Value) -> Option<Value> {
    let key = request["device"].as_str();
    let call = Call { f: "check", key, value: request["min_config_version"].clone(), node: Some(&place.name) };
    caller
        .call(call, async {
            match device.check(request, CHECK_TIMEOUT).await {
                Ok(answer) if answer.status == 200 => {
                    let body = answer.body;
                    let heard = json!({
                        "reason": body["reason"], "release": body["target_release"], "age": body["staleness_ms"],
                        "by": body["node"],
                    });
                    let version = body["config_version"].as_u64().unwrap_or(0);
                    (Some(body), Done::OkAt(heard, version))
                }
                Ok(answer) => {
                    let code = answer.body["code"].as_str().unwrap_or("no code").to_owned();
                    (None, Done::Fail(format!("{} {code}", answer.status.as_u16())))
                }
                Err(error) => (None, Done::Fail(format!("{error:#}"))),
            }
        })
        .await
}

/// A product with a release that everybody has, and nothing else.
fn product(id: &str) -> String {
    format!(
        "{{kind: product, id: {id}, default_cohort: stable, allow_unregistered: true}}\n---\n\
         {{kind: cohort, id: stable, product: {id}}}\n---\n\
         {{kind: bundle, id: {id}-b0, product: {id}, version: 1.0.0}}\n---\n\
         {{kind: release, id: {id}-0, product: {id}, cohort: stable, bundle: {id}-b0, version: 1.0.0, adopt: completed}}\n---\n"
    )
}

/// The next release of such a product, a draft.
fn release(product: &str, number: u64) -> String {
    format!(
        "{{kind: bundle, id: {product}-b{number}, product: {product}, version: 1.{number}.0}}\n---\n\
         {{kind: release, id: {product}-{number}, product: {product}, cohort: stable, bundle: {product}-b{number}, \
         version: 1.{number}.0}}\n---\n"
    )
}
