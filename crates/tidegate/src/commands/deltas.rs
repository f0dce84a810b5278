//! Generates deltas from the most common installed versions to a new one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufReader, BufWriter, Write as _};
use std::path::Path;

use anyhow::Context as _;
use tidegate_client::Client;
use tidegate_delta::Format;
use tidegate_model::limits::ARTIFACTS_MAX;
use tidegate_model::platform::Platform;
use tidegate_model::platform::parameter::BLOCK_MAP_SIZE;
use tidegate_model::{Artifact, Bundle, BundleState, ObjectRef, PAYLOADS, ProductId, Release, ReleaseId, full_files};

use super::hosted::{Check, fetch, nodes};
use super::upload;
use crate::exit::Outcome;
use crate::local_file::LocalFile;
use crate::output::note;
use crate::{lookup, progress};

/// File sizes that get deltas: smaller files download quickly anyway, and larger ones take many minutes to diff.
const BYTES: std::ops::RangeInclusive<u64> = 64 * 1024..=2 * 1024 * 1024 * 1024;
/// Deltas larger than this percentage of the full file are dropped.
const PERCENT_MAX: u64 = 70;
/// A delta of format 2 is dropped if it is larger than this percentage of the one of format 1, which every agent reads.
const SECOND_FORMAT_PERCENT_MAX: u64 = 90;

/// Adds deltas to a bundle whose files are uploaded. If the bundle exists with the same files, it keeps its artifacts. A delta is
/// never a reason to fail: without it, devices download the full file.
pub async fn add(client: &Client, bundle: &mut Bundle, files: &[LocalFile], count: usize) -> Outcome {
    let existing = lookup::find::<Bundle>(client, &ObjectRef::Bundle(bundle.id.clone())).await?;
    let existing = existing.filter(|existing| full_files(&existing.body.artifacts).eq(full_files(&bundle.artifacts)));
    if let Some(existing) = &existing {
        *bundle = Bundle { state: bundle.state, ..existing.body.clone() };
    }
    for file in files.iter().filter(|file| BYTES.contains(&file.size)) {
        let Some(own) = full_files(&bundle.artifacts).find(|own| own.sha256 == hex::encode(file.sha256)).cloned() else {
            continue;
        };
        // Only the agent reads deltas, and the updaters of desktop apps run where it does not.
        let is_for_agent = own.signature.is_none()
            && !matches!(own.target().os, Some("macos" | "windows"))
            && own.parameter(BLOCK_MAP_SIZE).is_none();
        if existing.is_some() {
            if let Err(failure) = regenerate_lost(client, bundle, file, own.target()).await {
                note(format!("warning: cannot check the deltas: {failure}"));
            }
        } else if count > 0 && (files.len() == 1 || is_for_agent) && only_file(bundle, own.target()).is_some() {
            add_for(client, bundle, (file, &own), count).await;
        }
    }
    Ok(())
}

async fn add_for(client: &Client, bundle: &mut Bundle, (file, own): (&LocalFile, &Artifact), count: usize) {
    let installed = installed(client, &bundle.product, own).await;
    let installed = installed.map_err(|failure| note(format!("warning: skipped the deltas: {failure}"))).unwrap_or_default();
    let mut bases =
        Vec::from_iter(installed.iter().filter(|old| old.sha256 != own.sha256 && BYTES.contains(&old.size)).take(count));
    // A repeated command must equal its open proposal, even if devices have updated meanwhile.
    bases.sort_by_key(|old| &old.sha256);
    for old in bases {
        let is_new = |delta: &Artifact| bundle.artifacts.iter().all(|other| other.name != delta.name);
        match generate(client, old, file).await {
            Ok(deltas) if bundle.artifacts.len() + deltas.len() <= ARTIFACTS_MAX && deltas.iter().all(is_new) => {
                bundle.artifacts.extend(deltas.into_iter().map(|delta| Artifact { platform: own.platform.clone(), ..delta }));
            }
            Ok(_) => note(format!("warning: skipped the delta from {}: the bundle is full, or has a file of its name", old.name)),
            Err(failure) => note(format!("warning: skipped the delta from {}: {failure}", old.name)),
        }
    }
}

/// The hosted file of a platform, if there is just one.
fn only_file<'b>(bundle: &'b Bundle, platform: Platform<'_>) -> Option<&'b Artifact> {
    let mut files =
        bundle.artifacts.iter().filter(|file| file.is_installable() && file.is_hosted() && file.target().fit(platform).is_some());
    files.next().filter(|_| files.next().is_none())
}

/// Generates the lost deltas of an existing bundle again.
async fn regenerate_lost(client: &Client, bundle: &Bundle, file: &LocalFile, platform: Platform<'_>) -> Outcome {
    for delta in bundle.artifacts.iter().filter(|delta| delta.target() == platform) {
        let Some(sha256) = delta.base_sha256.clone() else { continue };
        if is_missing(client, delta).await? {
            let (name, url) = (sha256[..12].to_owned(), Some(format!("{PAYLOADS}{sha256}")));
            let base = Artifact { name, sha256, url, base_sha256: None, ..delta.clone() };
            if generate(client, &base, file).await?.iter().all(|generated| generated.sha256 != delta.sha256) {
                note(format!("warning: cannot regenerate the lost delta {}: devices download the full file", delta.name));
            }
        }
    }
    Ok(())
}

async fn is_missing(client: &Client, artifact: &Artifact) -> Outcome<bool> {
    Ok(nodes(client, artifact, Check::EveryPiece).await?.is_some_and(|(nodes, _)| nodes.is_empty()))
}

/// The hosted files that devices run, most common first.
async fn installed(client: &Client, product: &ProductId, new: &Artifact) -> Outcome<Vec<Artifact>> {
    let mut counts = lookup::installed_versions(client, product).await?;
    counts.sort_by_key(|count| std::cmp::Reverse(count.devices));
    let mut files: Vec<Artifact> = Vec::new();
    for count in counts.iter().filter(|count| count.devices > 0) {
        let Ok(release) = ReleaseId::new(&count.release) else { continue };
        let Some(release) = lookup::find::<Release>(client, &ObjectRef::Release(release)).await? else { continue };
        let Some(bundle) = lookup::find::<Bundle>(client, &ObjectRef::Bundle(release.body.bundle.clone())).await? else {
            continue;
        };
        // The files of a recalled bundle cannot be downloaded.
        if bundle.body.state == BundleState::Recalled {
            continue;
        }
        if let Some(only) = only_file(&bundle.body, new.target())
            && (only.boards().next().is_none() || only.boards().any(|board| new.boards().any(|own| own == board)))
            && files.iter().all(|file| file.sha256 != only.sha256)
        {
            files.push(only.clone());
        }
    }
    Ok(files)
}

/// Generates the deltas from one file in both formats, and uploads those that are small enough.
async fn generate(client: &Client, old: &Artifact, file: &LocalFile) -> Outcome<Vec<Artifact>> {
    let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
    let before = directory.path().join("old");
    note(format!("generating the delta from {}", old.name));
    fetch(client, old, &before).await?;
    let (mut deltas, mut bytes_max, mut smallest) = (Vec::new(), file.size * PERCENT_MAX / 100, u64::MAX);
    for format in [Format::Aligned, Format::Copies] {
        let path = directory.path().join(format.name(&file.name(), &old.sha256));
        let (before, new, into, size) = (before.clone(), file.path.clone(), path.clone(), file.size);
        let generated = tokio::task::spawn_blocking(move || write(format, &before, &new, &into, size)).await;
        generated.context("delta generation panicked").and_then(|generated| generated)?;
        let delta = LocalFile::read(&path, &BTreeSet::new())?;
        smallest = smallest.min(delta.size);
        if delta.size <= bytes_max {
            bytes_max = delta.size * SECOND_FORMAT_PERCENT_MAX / 100;
            upload::upload(client, &delta).await?;
            deltas.push(Artifact { base_sha256: Some(old.sha256.clone()), ..delta.artifact(None) });
        }
    }
    note(match deltas.last() {
        Some(delta) => format!("devices that run {} download {}% of the full file", old.name, delta.size * 100 / file.size),
        None => format!("skipped the delta: it is {}% of the full file", smallest * 100 / file.size),
    });
    Ok(deltas)
}

fn write(format: Format, old: &Path, new: &Path, into: &Path, size: u64) -> anyhow::Result<()> {
    let open = |path: &Path| File::open(path).with_context(|| format!("cannot open {}", path.display()));
    let mut out = BufWriter::new(File::create(into).with_context(|| format!("cannot write {}", into.display()))?);
    let mut progress = progress::reporter("generating the delta");
    tidegate_delta::make(format, &mut open(old)?, &mut BufReader::new(open(new)?), &mut out, &mut |done| progress(done, size))
        .context("cannot generate the delta")?;
    out.flush().with_context(|| format!("cannot write {}", into.display()))
}
