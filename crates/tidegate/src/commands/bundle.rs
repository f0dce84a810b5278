//! `bundle`: files that the cluster keeps, and the bundles that they belong to.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use sha2::{Digest as _, Sha256};
use tidegate_client::admin::v1::GetPayloadRequest;
use tidegate_client::edge::v1::FetchPieceRequest;
use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::print::Value;
use tidegate_model::{
    Artifact, Bundle as Stored, BundleState, Command, Document, Object, ObjectKind, ObjectRef, ProductId, Spec, missing_files,
};

use super::release::{NewProduct, place};
use super::{apply, bundle_lock, deltas, upload};
use crate::cli::{Output, RequestId};
use crate::cli_bundle::{Bundle, Push};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::local_file::{LocalFile, hex};
use crate::names;
use crate::output::{map, note, number, print, text};
use crate::release_plan;

const COLUMNS: [(&str, &str); 6] =
    [("bundle", "bundle"), ("version", "version"), ("state", "state"), ("file", "file"), ("size", "size"), ("nodes", "nodes")];

/// Runs a command about bundles.
pub async fn bundle(client: &Client, output: Output, command: &Bundle) -> Outcome {
    match command {
        Bundle::Push(arguments) => push(client, output, arguments).await,
        Bundle::List { product } => {
            let product =
                product.as_deref().map(ProductId::new).transpose().map_err(|error| Failure::usage(error.at("--product")))?;
            let objects = client.list(ObjectKind::Bundle, product.as_ref(), Consistency::Linearizable).await?.value;
            let mut rows = Vec::new();
            for object in objects {
                rows.extend(rows_of(client, &stored(object)?).await?);
            }
            print(output, &Value::List(rows), &COLUMNS);
            Ok(())
        }
        Bundle::Get { bundle } => {
            let bundle = read(client, bundle).await?;
            print(output, &Value::List(rows_of(client, &bundle).await?), &COLUMNS);
            Ok(())
        }
        Bundle::Pull { bundle, artifact, to } => {
            pull(client, &read(client, bundle).await?, artifact.as_deref(), to.as_deref()).await
        }
        Bundle::Lock { cohort, product } => bundle_lock::lock(client, output, cohort, product).await,
        Bundle::Recall { bundle, request } => recall(client, output, read(client, bundle).await?, request).await,
        Bundle::Verify { bundle } => super::bucket::diagnosing(client, verify(client, &read(client, bundle).await?)).await,
    }
}

fn stored(object: Object) -> Outcome<Stored> {
    match object {
        Object::Bundle(bundle) => Ok(bundle.body.clone()),
        _ => Err(Failure::Local(anyhow::anyhow!("the server answered with another kind of object"))),
    }
}

async fn read(client: &Client, id: &str) -> Outcome<Stored> {
    let reference = names::resolve(client, ObjectKind::Bundle, id, None, Consistency::Linearizable).await?;
    stored(client.get(&reference, Consistency::Linearizable).await?.value)
}

async fn push(client: &Client, output: Output, arguments: &Push) -> Outcome {
    let place = place(client, arguments.product.as_deref(), None, NewProduct::Never).await?;
    let file = LocalFile::read(&arguments.file, &place.protocols).map_err(|error| Failure::usage(format!("FILE: {error:#}")))?;
    let mut bundle = release_plan::bundle(&place, &arguments.number, vec![file.artifact(None)], arguments.id.as_deref())?;
    refuse_other_bytes(client, &bundle).await?;
    upload::upload(client, &file).await?;
    deltas::add(client, &mut bundle, &file, arguments.deltas.count).await?;
    let id = request_id(client, &arguments.request)?;
    let create = Command::Apply(vec![Document { spec: Spec::Bundle(bundle), expected_version: None }]);
    let written = client.batch(&[create], &id, Run::Commit).await?;
    apply::report(output, &written, false);
    Ok(())
}

async fn recall(client: &Client, output: Output, bundle: Stored, request: &RequestId) -> Outcome {
    let recalled = Spec::Bundle(Stored { state: BundleState::Recalled, ..bundle });
    let recall = Command::Apply(vec![Document { spec: recalled, expected_version: None }]);
    let written = client.batch(&[recall], &request_id(client, request)?, Run::Commit).await?;
    apply::report(output, &written, false);
    Ok(())
}

/// The bundle of this id that is there already.
pub(super) async fn known(client: &Client, bundle: &Stored) -> Outcome<Option<Stored>> {
    match client.get(&ObjectRef::Bundle(bundle.id.clone()), Consistency::Linearizable).await {
        Ok(read) => stored(read.value).map(Some),
        Err(error) if error.code() == "NOT_FOUND" => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The files of a bundle, without differences between them and others.
pub(super) fn whole(bundle: &Stored) -> impl Iterator<Item = &Artifact> {
    bundle.artifacts.iter().filter(|artifact| artifact.base_sha256.is_none())
}

/// A version stands for the same bytes for ever: said before they are sent.
async fn refuse_other_bytes(client: &Client, bundle: &Stored) -> Outcome {
    let files = |bundle: &Stored| whole(bundle).map(|artifact| artifact.sha256.clone()).collect::<BTreeSet<_>>();
    if known(client, bundle).await?.is_none_or(|known| files(&known) == files(bundle)) {
        return Ok(());
    }
    let words = format!("IMMUTABLE: bundle {} is there with other bytes; give these another --version or --id", bundle.id);
    Err(Failure::Refused(words))
}

/// How closely a file in a bucket is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Quick,
    EveryPiece,
}

/// Whether the cluster holds the bundle because a file is missing.
async fn is_held(client: &Client, bundle: &Stored) -> Outcome<bool> {
    let hold = ObjectRef::Hold(missing_files::hold_id(&bundle.id));
    Ok(missing_files::required(bundle).next().is_some() && deltas::read(client, &hold).await?.is_some())
}

/// The nodes that have a file; nothing if the cluster does not keep it.
pub(super) async fn nodes(client: &Client, artifact: &Artifact, check: Check) -> Outcome<Option<(Vec<u64>, u32)>> {
    if !artifact.is_kept() {
        return Ok(None);
    }
    match client.get_payload(&GetPayloadRequest { sha256: artifact.sha256.clone(), quick: check == Check::Quick }).await {
        Ok(state) => Ok(Some((state.nodes, state.needed))),
        Err(error) if error.code() == "NOT_FOUND" => Ok(Some((Vec::new(), 1))),
        Err(error) => Err(error.into()),
    }
}

async fn rows_of(client: &Client, bundle: &Stored) -> Outcome<Vec<Value>> {
    let mut rows = Vec::new();
    let (state, check) = if is_held(client, bundle).await? {
        ("FILES_MISSING".to_owned(), Check::EveryPiece)
    } else {
        (format!("{:?}", bundle.state).to_uppercase(), Check::Quick)
    };
    for artifact in &bundle.artifacts {
        let nodes = nodes(client, artifact, check).await?;
        let nodes = nodes.map_or(Value::Null, |(nodes, _)| Value::List(nodes.into_iter().map(Value::number).collect()));
        rows.push(map([
            ("bundle", text(bundle.id.as_str())),
            ("version", text(bundle.version.as_ref().map(ToString::to_string).unwrap_or_default())),
            ("state", text(&state)),
            ("file", text(&artifact.name)),
            ("size", number(Some(artifact.size))),
            ("sha256", text(&artifact.sha256)),
            ("nodes", nodes),
        ]));
    }
    Ok(rows)
}

async fn verify(client: &Client, bundle: &Stored) -> Outcome {
    let mut lacking = Vec::new();
    for artifact in &bundle.artifacts {
        match nodes(client, artifact, Check::EveryPiece).await? {
            None => note(format!("{} is kept elsewhere: {}", artifact.name, artifact.url.as_deref().unwrap_or("no url"))),
            Some((nodes, _)) if nodes.is_empty() => lacking.push(format!("{} is missing or incomplete", artifact.name)),
            Some((nodes, needed)) => {
                note(format!("{} is whole on nodes {nodes:?}", artifact.name));
                if nodes.len() < needed as usize {
                    lacking.push(format!("{} is on {} of the {needed} nodes that must have it", artifact.name, nodes.len()));
                }
            }
        }
    }
    if lacking.is_empty() && is_held(client, bundle).await? {
        lacking.push("the bundle is held because a file was missing or corrupt".to_owned());
    }
    if lacking.is_empty() {
        Ok(())
    } else {
        Err(Failure::Refused(format!("NOT_AVAILABLE: {}; see `tidegate explain files-missing`", lacking.join(", "))))
    }
}

/// The file that is meant.
fn chosen<'b>(bundle: &'b Stored, name: Option<&str>) -> Outcome<&'b Artifact> {
    let wanted = bundle.artifacts.iter().filter(|artifact| artifact.is_kept());
    let kept: Vec<&Artifact> = wanted.filter(|artifact| name.is_some() || artifact.base_sha256.is_none()).collect();
    let names = || kept.iter().map(|artifact| artifact.name.as_str()).collect::<Vec<_>>().join(", ");
    match (name, kept.as_slice()) {
        (_, []) => Err(Failure::Refused(format!("NOT_FOUND: the cluster keeps no file of bundle {}", bundle.id))),
        (None, [only]) => Ok(only),
        (None, _) => Err(Failure::usage(format!("--artifact: must be one of {}", names()))),
        (Some(name), _) => kept
            .iter()
            .find(|artifact| artifact.name == name)
            .copied()
            .ok_or_else(|| Failure::usage(format!("--artifact: {name:?} must be one of {}", names()))),
    }
}

async fn pull(client: &Client, bundle: &Stored, name: Option<&str>, to: Option<&Path>) -> Outcome {
    let artifact = chosen(bundle, name)?;
    // A name is text: what is a path to somewhere else in it is left out.
    let own_name = Path::new(&artifact.name).file_name().map_or_else(|| PathBuf::from(bundle.id.as_str()), PathBuf::from);
    let path = to.map_or(own_name, Path::to_owned);
    if path.exists() {
        return Err(Failure::usage(format!("--to: {} is there already", path.display())));
    }
    let part = path.with_extension("part");
    let fetched = fetch(client, artifact, &part).await;
    let kept = fetched.and_then(|()| {
        std::fs::rename(&part, &path).with_context(|| format!("cannot write {}", path.display())).map_err(Failure::Local)
    });
    if kept.is_err() {
        // Nothing half made is left.
        let _is_gone = std::fs::remove_file(&part).is_ok();
    }
    kept?;
    note(format!("{} bytes in {}, with the right SHA-256", artifact.size, path.display()));
    Ok(())
}

/// Writes a file of the cluster to `path`.
///
/// # Errors
/// The cluster does not have it now, or what came is another file.
pub(super) async fn fetch(client: &Client, artifact: &Artifact, path: &Path) -> Outcome {
    let client = client.for_files();
    let wanted = sha256(artifact)?;
    let list = client.piece_list(wanted).await?;
    let name = path.display();
    let mut file = File::create(path).with_context(|| format!("cannot write {name}")).map_err(Failure::Local)?;
    let (mut hash, mut left) = (Sha256::new(), list.size);
    for piece in list.pieces.as_chunks::<32>().0 {
        let piece_bytes = u32::try_from(left.min(list.piece_bytes.into())).unwrap_or(u32::MAX);
        let mut from = 0;
        while from < u64::from(piece_bytes) {
            let request = FetchPieceRequest { piece: piece.to_vec().into(), from, piece_bytes, bytes_max: 0 };
            let data = client.piece(&request).await?.data;
            if data.is_empty() {
                return Err(Failure::Local(anyhow::anyhow!("the server has no more of {}", artifact.name)));
            }
            hash.update(&data);
            file.write_all(&data).with_context(|| format!("cannot write {name}")).map_err(Failure::Local)?;
            from += data.len() as u64;
        }
        left -= u64::from(piece_bytes);
    }
    let found = hex(&hash.finalize());
    if found != artifact.sha256 {
        let words = format!("what came has SHA-256 {found}, must be {}", artifact.sha256);
        return Err(Failure::Local(anyhow::anyhow!(words)));
    }
    file.sync_all().with_context(|| format!("cannot write {name}")).map_err(Failure::Local)
}

fn sha256(artifact: &Artifact) -> Outcome<[u8; 32]> {
    let mut bytes = [0; 32];
    for (byte, pair) in bytes.iter_mut().zip(artifact.sha256.as_bytes().chunks(2)) {
        let digits = std::str::from_utf8(pair).unwrap_or_default();
        *byte = u8::from_str_radix(digits, 16).map_err(|_| Failure::Local(anyhow::anyhow!("an artifact without SHA-256")))?;
    }
    Ok(bytes)
}
