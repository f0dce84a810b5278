//! A device agent passes only complete files to its install command, even when it is killed, and reaches the latest release.
//!
//! Real agents poll nodes and edges and are killed repeatedly. Their install command logs the SHA-256 of each file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_harness::{binary, wait};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use super::payloads::{bundle, content, publish, sha256};
use super::{Work, Workload, World};
use crate::checker::Verdict;
use crate::history::{Call, Caller, Completion, Event, operations};

/// The `agents` workload.
pub struct Agents;

const NAME: &str = "agents";
const COUNT: u64 = 2;
/// The install command's log, one line per file.
const INSTALLED: &str = "installed.txt";
const INSTALL: &str = "printf '%s %s\\n' \"$TIDEGATE_RELEASE\" \"$(sha256sum < \"$TIDEGATE_FILE\" | cut -c 1-64)\" >> \"$TIDEGATE_DIR/installed.txt\"";
/// Timeout for an agent to reach the latest release after the faults.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(90);

fn folder(world: &World, number: u64) -> PathBuf {
    world.folder.join(format!("agent-{number}"))
}

/// Starts an agent. Dropping the result kills it.
fn start(world: &World, number: u64) -> anyhow::Result<Child> {
    let folder = folder(world, number);
    std::fs::create_dir_all(&folder).with_context(|| format!("cannot write {}", folder.display()))?;
    let log = std::fs::File::options().create(true).append(true).open(folder.join("log.txt"))?;
    // Give each agent a different first upstream.
    let mut places: Vec<String> = world.places.iter().map(|place| format!("http://{}", place.device)).collect();
    let count = places.len();
    places.rotate_left(usize::try_from(number).unwrap_or(0) % count);
    let mut command = Command::new(binary::path());
    command.args(["agent", "--product", NAME, "--upstream", &places.join(","), "--device", &format!("a{number}")]);
    command.args(["--from-release", &format!("{NAME}-0"), "--install", INSTALL, "--health", "true", "--dir"]).arg(&folder);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
    command.spawn().context("cannot start an agent")
}

/// Lower and upper bound on the number of events that the agents delivered. Queued events may already have arrived, and the
/// cluster infers a success for an installation if a check overtakes its report.
pub(super) fn reported(world: &World) -> (u64, u64) {
    let state = |number| {
        let text = std::fs::read_to_string(folder(world, number).join("state.json")).unwrap_or_default();
        serde_json::from_str::<Value>(&text).unwrap_or_default()
    };
    let counts = (0..COUNT).map(|number| {
        let state = state(number);
        let (made, waiting) = (state["events_made"].as_u64().unwrap_or(0), state["events"].as_array().map_or(0, Vec::len) as u64);
        (made - waiting, made + installed(&folder(world, number)).len() as u64)
    });
    counts.fold((0, 0), |(least, most), (acked, made)| (least + acked, most + made))
}

/// What an agent has installed, in order: release and SHA-256.
fn installed(folder: &Path) -> Vec<(String, String)> {
    let text = std::fs::read_to_string(folder.join(INSTALLED)).unwrap_or_default();
    text.lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(release, sha256)| (release.to_owned(), sha256.to_owned()))
        .collect()
}

/// Number of a release.
fn number(release: &str) -> u64 {
    release.rsplit('-').next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

async fn release(world: Arc<World>) {
    let (mut rng, mut caller) = (world.rng(NAME, COUNT), world.recorder.caller(NAME));
    for count in 1_u64.. {
        if !world.pause(&mut rng, 1_000..5_000).await {
            return;
        }
        let bytes = content(&mut rng);
        let id = format!("{NAME}-{count}");
        let version = format!("1.{count}.0");
        let manifest = format!(
            "{}---\n{{kind: release, id: {id}, product: {NAME}, cohort: stable, bundle: {id}, version: {version}}}\n",
            bundle(&id, NAME, &version, &bytes)
        );
        let client = world.client(rng.random_range(0..8));
        let call = Call { f: "release", key: Some(&id), value: json!(sha256(&bytes)), node: None };
        caller.call(call, async { ((), publish(&client, &bytes, manifest, Some(&id)).await) }).await;
    }
}

impl Workload for Agents {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "an agent installs only verified files, even when killed, and reaches the latest release"
    }

    fn manifest(&self) -> String {
        super::product(NAME).replace("allow_unregistered: true", "allow_unregistered: true, poll_interval: 2s")
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        clients.spawn(release(Arc::clone(world)));
        for number in 0..COUNT {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let mut rng = world.rng(NAME, number);
                loop {
                    let agent = start(&world, number).expect("the harness can start programs");
                    if !world.pause(&mut rng, 500..12_000).await {
                        return;
                    }
                    drop(agent);
                }
            });
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        Box::pin(async move {
            let released = operations(&world.recorder.events()?, NAME).into_iter();
            let released = released.filter(|operation| operation.f == "release" && operation.output().is_some());
            let last = released.filter_map(|operation| Some(number(&operation.key?))).max().unwrap_or(0);
            for agent in 0..COUNT {
                let folder = folder(world, agent);
                // The previous agent may have backed off after a long outage.
                let mut approve = Command::new(binary::path());
                approve.args(["agent", "approve", "--dir"]).arg(&folder).stdout(Stdio::null()).stderr(Stdio::null());
                approve.status().await.context("cannot run `agent approve`")?;
                let _running = start(world, agent)?;
                wait::within(CONVERGENCE_TIMEOUT, || async {
                    let is_current = installed(&folder).last().is_some_and(|(release, _)| number(release) >= last);
                    is_current.then_some(())
                })
                .await;
                let mut caller = world.recorder.caller(NAME);
                record_installs(&mut caller, agent, installed(&folder)).await;
            }
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let released: BTreeMap<&str, (&str, bool)> = operations
            .iter()
            .filter(|operation| operation.f == "release")
            .filter_map(|one| Some((one.key.as_deref()?, (one.input.as_str()?, one.output().is_some()))))
            .collect();
        let last = released.iter().filter(|(_, (_, is_known))| *is_known).map(|(release, _)| number(release)).max();
        let Some(last) = last else { return Verdict::Unknown("nothing was released".to_owned()) };
        let (mut violations, mut count) = (Vec::new(), 0);
        for operation in &operations {
            let agent = operation.key.as_deref().unwrap_or_default();
            match (operation.f.as_str(), operation.output()) {
                ("installed", Some(file)) => {
                    let (release, found) = (file[0].as_str().unwrap_or_default(), file[1].as_str().unwrap_or_default());
                    let expected = released.get(release).map(|(sha256, _)| *sha256);
                    if expected != Some(found) {
                        violations.push(format!("{agent} was given {found} for {release}, which is {expected:?}"));
                    }
                    count += 1;
                }
                ("runs", Some(release)) => {
                    let newest = release.as_str().map_or(0, number);
                    if newest < last {
                        violations.push(format!("{agent} has {NAME}-{newest} in the end, {NAME}-{last} was released"));
                    }
                }
                _ => {} // What was released is known.
            }
        }
        if count == 0 && violations.is_empty() {
            return Verdict::Unknown("nothing was installed".to_owned());
        }
        Verdict::of(violations)
    }
}

/// Records each file that an agent installed, and its final release.
async fn record_installs(caller: &mut Caller, agent: u64, files: Vec<(String, String)>) {
    let name = format!("a{agent}");
    let runs = files.last().map_or(Value::Null, |(release, _)| json!(release));
    let installed = files.into_iter().map(|(release, sha256)| ("installed", json!([release, sha256])));
    for (f, value) in installed.chain([("runs", runs)]) {
        let call = Call { f, key: Some(&name), value: Value::Null, node: None };
        caller.call(call, async { ((), Completion::Ok(value)) }).await;
    }
}
