//! Every node and edge serves the file of a ready bundle intact.
//!
//! Owners upload files and create bundles. Devices download acknowledged files from random hosts. At the end, every file is
//! downloaded from every host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::{Rng as _, RngExt as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tidegate_client::admin::v1::{PieceList, PutPieceRequest};
use tidegate_client::{Client, Error, PIECE_BYTES, Run};
use tidegate_harness::{http, wait};
use tidegate_model::{Command, Document, ReleaseId, Transition, Verb};
use tokio::task::JoinSet;

use super::{Work, Workload, World, outcome};
use crate::checker::Verdict;
use crate::cluster::Place;
use crate::history::{Call, Caller, Completion, Event, operations};

/// The `payloads` workload.
pub struct Payloads;

const NAME: &str = "payloads";
const OWNERS: u64 = 2;
const DEVICES: u64 = 2;
/// Distinct files per owner, limited by the small disks. Later bundles reuse them.
const FILES_MAX: usize = 40;
/// Timeout for replicating a file to a majority.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a download.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a host to catch up on a missing file after the faults.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Digests of acknowledged files, shared by owners and devices.
type Known = Arc<Mutex<Vec<String>>>;

fn hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The SHA-256 in hex, as in bundles.
pub(super) fn sha256(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}

/// Random file content. One file in sixteen spans several pieces.
pub(super) fn content(rng: &mut ChaCha8Rng) -> Vec<u8> {
    let more = if rng.random_ratio(1, 16) { PIECE_BYTES as usize } else { 0 };
    let mut bytes = vec![0; more + rng.random_range(1..150_000)];
    rng.fill_bytes(&mut bytes);
    bytes
}

/// Uploads a file and waits until a majority stores it.
pub(super) async fn upload(client: &Client, bytes: &[u8]) -> Result<(), Error> {
    let client = client.for_files();
    let pieces: Vec<&[u8]> = bytes.chunks(PIECE_BYTES as usize).collect();
    let ids = pieces.iter().flat_map(Sha256::digest).collect();
    let list = PieceList { sha256: Sha256::digest(bytes).to_vec().into(), size: bytes.len() as u64, pieces: ids };
    for number in client.begin_upload(&list).await? {
        let piece = pieces[number as usize];
        let sent = PutPieceRequest { sha256: Sha256::digest(piece).to_vec().into(), data: piece.to_vec().into() };
        client.put_piece(&sent).await?;
    }
    while !client.finish_upload(&list).await?.ready {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// Uploads a file, applies `manifest`, and publishes `release` if given.
pub(super) async fn publish(client: &Client, bytes: &[u8], manifest: String, release: Option<&str>) -> Completion {
    match tokio::time::timeout(UPLOAD_TIMEOUT, upload(client, bytes)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return Completion::Fail(format!("upload: {error}")),
        Err(_) => return Completion::Fail("upload: timed out".to_owned()),
    }
    let source = tidegate_manifest::Source { name: NAME.to_owned(), text: manifest };
    let parsed = tidegate_manifest::parse(&[source]).expect("the manifest is one");
    let documents: Vec<Document> = parsed.into_iter().map(|located| located.value).collect();
    let publish = release.map(|release| {
        let release = ReleaseId::new(release).expect("a plain id");
        let verb = Verb::Publish { supersede: true, insert_unphased: false };
        Command::Transition(Transition { release, expected_version: None, reason: None, verb })
    });
    let commands: Vec<Command> = std::iter::once(Command::Apply(documents)).chain(publish).collect();
    match client.batch(&commands, &client.request_id(), Run::Commit).await {
        Ok(written) => Completion::OkAt(json!(bytes.len()), written.config_version),
        Err(error) => outcome(&error),
    }
}

/// The manifest of a bundle with this file.
pub(super) fn bundle(id: &str, product: &str, version: &str, bytes: &[u8]) -> String {
    let (size, sha256) = (bytes.len(), sha256(bytes));
    format!(
        "{{kind: bundle, id: {id}, product: {product}, version: {version}, \
         artifacts: [{{name: file, size: {size}, sha256: {sha256}, url: /v1/payloads/{sha256}}}]}}\n"
    )
}

async fn own(world: Arc<World>, number: u64, known: Known) {
    let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
    let mut files: Vec<Vec<u8>> = Vec::new();
    for count in 0_u64.. {
        if !world.pause(&mut rng, 300..2_500).await {
            return;
        }
        if files.len() < FILES_MAX {
            files.push(content(&mut rng));
        }
        let bytes = if rng.random_ratio(3, 4) { files.last() } else { files.get(rng.random_range(0..files.len())) };
        let bytes = bytes.expect("there is one");
        let (id, digest) = (format!("{NAME}-o{number}-{count}"), sha256(bytes));
        let manifest = bundle(&id, NAME, &format!("1.{number}.{count}"), bytes);
        let client = world.client(rng.random_range(0..8));
        let call = Call { f: "push", key: Some(&digest), value: json!(id), node: None };
        let pushing = async {
            let done = publish(&client, bytes, manifest, None).await;
            (matches!(done, Completion::Ok(_) | Completion::OkAt(..)), done)
        };
        if caller.call(call, pushing).await {
            known.lock().expect("no panic under this lock").push(digest);
        }
    }
}

/// Downloads a file from one host. True on success.
async fn fetch(caller: &mut Caller, f: &str, place: &Place, digest: &str) -> bool {
    let call = Call { f, key: Some(digest), value: Value::Null, node: Some(&place.name) };
    caller
        .call(call, async {
            match http::fetch(&place.device, &format!("/v1/payloads/{digest}"), &[], FETCH_TIMEOUT).await {
                Ok(answer) if answer.status() == 200 => (true, Completion::Ok(json!(sha256(answer.body())))),
                Ok(answer) => (false, Completion::Fail(answer.status().to_string())),
                Err(error) => (false, Completion::Fail(format!("{error:#}"))),
            }
        })
        .await
}

impl Workload for Payloads {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "the file of a ready bundle can be fetched from every node and edge, and has the right bytes"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let known = Known::default();
        for number in 0..OWNERS {
            clients.spawn(own(Arc::clone(world), number, Arc::clone(&known)));
        }
        for number in 0..DEVICES {
            let (world, known) = (Arc::clone(world), Arc::clone(&known));
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, OWNERS + number), world.recorder.caller(NAME));
                while world.pause(&mut rng, 50..600).await {
                    let known = known.lock().expect("no panic under this lock").clone();
                    if !known.is_empty() {
                        let digest = &known[rng.random_range(0..known.len())];
                        let place = &world.places[rng.random_range(0..world.places.len())];
                        fetch(&mut caller, "fetch", place, digest).await;
                    }
                }
            });
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        Box::pin(async move {
            let pushed = operations(&world.recorder.events()?, NAME).into_iter();
            let pushed = pushed.filter(|operation| operation.f == "push" && operation.output().is_some());
            let files: BTreeSet<String> = pushed.filter_map(|operation| operation.key).collect();
            let nodes = world.running_nodes().await;
            let edges = world.places.iter().filter(|place| place.is_edge);
            for place in nodes.into_iter().chain(edges) {
                let caller = tokio::sync::Mutex::new(world.recorder.caller(NAME));
                for digest in &files {
                    // Failures are recorded in the history for the checker.
                    let fetched = wait::within(CONVERGENCE_TIMEOUT, || async {
                        fetch(&mut *caller.lock().await, "last", place, digest).await.then_some(())
                    });
                    if fetched.await.is_none() {
                        break;
                    }
                }
            }
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let mut violations = Vec::new();
        let mut ready = BTreeSet::new();
        let mut last: BTreeMap<(&str, &str), bool> = BTreeMap::new();
        for operation in &operations {
            let Some(digest) = operation.key.as_deref() else { continue };
            let place = operation.node.as_deref().unwrap_or_default();
            match (operation.f.as_str(), operation.output()) {
                ("push", Some(_)) => drop(ready.insert(digest)),
                ("fetch" | "last", Some(found)) if found != digest => {
                    let found = found.as_str().unwrap_or_default();
                    violations.push(format!("{place} sent {found} for {digest} (operation {})", operation.index));
                }
                _ => {}
            }
            if operation.f == "last" {
                *last.entry((place, digest)).or_default() |= operation.output().is_some();
            }
        }
        if ready.is_empty() || last.is_empty() {
            return Verdict::Unknown("no file was uploaded, or none was downloaded after the faults".to_owned());
        }
        for ((place, digest), is_there) in last {
            if !is_there && ready.contains(digest) {
                violations.push(format!("{place} does not have {digest}, which belongs to a ready bundle"));
            }
        }
        Verdict::of(violations)
    }
}
