//! `bundle`: uploads, lists, downloads and verifies bundles.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::print::Value;
use tidegate_model::{
    Artifact, Bundle as Stored, BundleId, BundleState, Command, Document, Hold, ObjectKind, ObjectRef, ProductId, Spec,
    full_files, missing_files,
};

use super::hosted::{Check, fetch, nodes};
use super::release::{require_product, target};
use super::{apply, bundle_lock, deltas, upload};
use crate::cli::bundle::{Bundle, Push};
use crate::cli::{Output, RequestId};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::local_file::LocalFile;
use crate::output::{columns, map, note, number, print, text};
use crate::{flags, lookup, names};

/// Runs a bundle command.
pub async fn bundle(client: &Client, output: Output, command: &Bundle) -> Outcome {
    match command {
        Bundle::Push(arguments) => push(client, output, arguments).await,
        Bundle::Sign(arguments) => super::sign::sign_bundle(client, arguments).await,
        Bundle::Unsign { numbers, keys } => super::sign::unsign(client, keys, numbers).await,
        Bundle::List { product } => {
            let product = flags::optional("--product", product.as_deref(), ProductId::new)?;
            show(client, output, &lookup::list(client, ObjectKind::Bundle, product.as_ref()).await?).await
        }
        Bundle::Get { bundle } => show(client, output, &[read(client, bundle).await?]).await,
        Bundle::Pull { bundle, artifact, to } => {
            pull(client, &read(client, bundle).await?, artifact.as_deref(), to.as_deref()).await
        }
        Bundle::Lock { cohort, product } => bundle_lock::lock(client, output, cohort, product).await,
        Bundle::Recall { bundle, dry_run, request } => {
            let bundle = read(client, bundle).await?;
            let version = bundle.version.as_ref().map_or("VERSION", |version| version.as_str());
            let rollback = format!("tidegate rollback {} --version {version}", bundle.product);
            write(client, output, Stored { state: BundleState::Recalled, ..bundle }, request, *dry_run).await?;
            note(format!("devices that run it keep it until you run `{rollback}`"));
            note("if it is signed, `tidegate bundle unsign` makes agents refuse it from any source");
            Ok(())
        }
        Bundle::Verify { bundle } => super::bucket::diagnosing(client, verify(client, &read(client, bundle).await?)).await,
    }
}

async fn show(client: &Client, output: Output, bundles: &[Stored]) -> Outcome {
    let mut rows = Vec::new();
    for bundle in bundles {
        rows.extend(super::bucket::diagnosing(client, rows_of(client, bundle)).await?);
    }
    print(output, &Value::List(rows), &columns("bundle, version, state, file, size, nodes"));
    Ok(())
}

async fn read(client: &Client, id: &str) -> Outcome<Stored> {
    let reference = names::resolve(client, ObjectKind::Bundle, id, None, Consistency::Linearizable).await?;
    lookup::get(client, &reference).await
}

async fn push(client: &Client, output: Output, arguments: &Push) -> Outcome {
    let target = target(client, arguments.product.as_deref(), None).await?;
    require_product(client, &target).await?;
    let file = LocalFile::read(&arguments.file, &target.protocols).map_err(|error| Failure::usage(format!("FILE: {error:#}")))?;
    let id = flags::optional("--id", arguments.id.as_deref(), BundleId::new)?;
    let mut bundle = tidegate_planning::release::bundle(&target, &arguments.number, vec![file.artifact(None)], id)?;
    ensure_same_content(client, &bundle).await?;
    upload::upload(client, &file).await?;
    deltas::add(client, &mut bundle, std::slice::from_ref(&file), arguments.deltas.count).await?;
    write(client, output, bundle, &arguments.request, false).await
}

async fn write(client: &Client, output: Output, bundle: Stored, request: &RequestId, is_dry: bool) -> Outcome {
    let command = Command::Apply(vec![Document { spec: Spec::Bundle(bundle), expected_version: None }]);
    let written = client.batch(&[command], &request_id(client, request)?, if is_dry { Run::Dry } else { Run::Commit }).await?;
    apply::report(output, &written, is_dry);
    Ok(())
}

/// Bundles are immutable. Checking first avoids a useless upload.
async fn ensure_same_content(client: &Client, bundle: &Stored) -> Outcome {
    let files = |bundle: &Stored| full_files(&bundle.artifacts).map(|artifact| artifact.sha256.clone()).collect::<BTreeSet<_>>();
    if lookup::find(client, &ObjectRef::Bundle(bundle.id.clone()))
        .await?
        .is_none_or(|stored| files(&stored.body) == files(bundle))
    {
        return Ok(());
    }
    let message = format!("IMMUTABLE: bundle {} already exists with different content; use another --version or --id", bundle.id);
    Err(Failure::Refused(message))
}

/// Whether the cluster holds the bundle because a file is missing.
async fn is_held(client: &Client, bundle: &Stored) -> Outcome<bool> {
    let hold = ObjectRef::Hold(missing_files::hold_id(&bundle.id));
    Ok(missing_files::required(bundle).next().is_some() && lookup::find::<Hold>(client, &hold).await?.is_some())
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
            ("size", number(artifact.size)),
            ("sha256", text(&artifact.sha256)),
            ("nodes", nodes),
        ]));
    }
    Ok(rows)
}

async fn verify(client: &Client, bundle: &Stored) -> Outcome {
    let mut problems = Vec::new();
    for artifact in &bundle.artifacts {
        match nodes(client, artifact, Check::EveryPiece).await? {
            None => note(format!("{} is hosted externally: {}", artifact.name, artifact.url.as_deref().unwrap_or("no url"))),
            Some((nodes, _)) if nodes.is_empty() => problems.push(format!("{} is missing or incomplete", artifact.name)),
            Some((nodes, needed)) => {
                note(format!("{} is verified on nodes {nodes:?}", artifact.name));
                if nodes.len() < needed as usize {
                    problems.push(format!("{} is on {} of {needed} required nodes", artifact.name, nodes.len()));
                }
            }
        }
    }
    if problems.is_empty() && is_held(client, bundle).await? {
        problems.push("the bundle is held because a file was missing or corrupt".to_owned());
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(Failure::Refused(format!("NOT_AVAILABLE: {}; see `tidegate explain files-missing`", problems.join(", "))))
    }
}

/// The hosted artifact with this name, or else the only full file.
fn select_artifact<'b>(bundle: &'b Stored, name: Option<&str>) -> Outcome<&'b Artifact> {
    let wanted = bundle.artifacts.iter().filter(|artifact| artifact.is_hosted());
    let hosted: Vec<&Artifact> = wanted.filter(|artifact| name.is_some() || artifact.base_sha256.is_none()).collect();
    let names = || hosted.iter().map(|artifact| artifact.name.as_str()).collect::<Vec<_>>().join(", ");
    match (name, hosted.as_slice()) {
        (_, []) => Err(Failure::Refused(format!("NOT_FOUND: the cluster hosts no file of bundle {}", bundle.id))),
        (None, [only]) => Ok(only),
        (None, _) => Err(Failure::usage(format!("--artifact: must be one of {}", names()))),
        (Some(name), _) => hosted
            .iter()
            .find(|artifact| artifact.name == name)
            .copied()
            .ok_or_else(|| Failure::usage(format!("--artifact: {name:?} must be one of {}", names()))),
    }
}

async fn pull(client: &Client, bundle: &Stored, name: Option<&str>, to: Option<&Path>) -> Outcome {
    let artifact = select_artifact(bundle, name)?;
    // Strip directories from the artifact name to prevent path traversal.
    let own_name = Path::new(&artifact.name).file_name().map_or_else(|| PathBuf::from(bundle.id.as_str()), PathBuf::from);
    let path = to.map_or(own_name, Path::to_owned);
    if path.exists() {
        return Err(Failure::usage(format!("--to: {} already exists", path.display())));
    }
    let part = path.with_extension("part");
    let result = fetch(client, artifact, &part)
        .await
        .and_then(|()| Ok(std::fs::rename(&part, &path).with_context(|| format!("cannot write {}", path.display()))?));
    if result.is_err() {
        std::fs::remove_file(&part).ok();
    }
    result?;
    note(format!("downloaded {} bytes to {}; SHA-256 verified", artifact.size, path.display()));
    Ok(())
}
