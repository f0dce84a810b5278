//! Differences from the versions that most devices run to a new one, so that they need not fetch all of it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufReader, BufWriter, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tidegate_client::{Client, Consistency};
use tidegate_model::{Artifact, Bundle, Object, ObjectRef, PAYLOADS, ProductId, ReleaseId};

use super::bundle::{Check, fetch, known, nodes, whole};
use super::upload;
use crate::exit::{Failure, Outcome};
use crate::local_file::{LocalFile, hex};
use crate::output::note;

/// Sizes of files that this is done for: smaller ones are fetched quickly, and larger ones take many minutes.
const BYTES: std::ops::RangeInclusive<u64> = 64 * 1024..=2 * 1024 * 1024 * 1024;
/// A difference is worth its place if it has at most so many percent of the whole file.
const PERCENT_MAX: u64 = 70;
/// Pause between two lines about how far it is.
const PROGRESS: Duration = Duration::from_secs(1);

/// Adds differences to a bundle whose file the cluster has. A bundle that is there already with the same file stays as it is.
///
/// # Errors
/// The cluster does not answer, or a file cannot be written here.
pub async fn add(client: &Client, bundle: &mut Bundle, file: &LocalFile, count: usize) -> Outcome {
    if let Some(known) = known(client, bundle).await?
        && whole(&known).eq(whole(bundle))
    {
        *bundle = Bundle { state: bundle.state, ..known };
        return regenerate_lost(client, bundle, file).await;
    }
    if count == 0 || !BYTES.contains(&file.size) {
        return Ok(());
    }
    let own = hex(&file.sha256);
    let old = installed(client, &bundle.product).await?.into_iter().filter(|old| old.sha256 != own && BYTES.contains(&old.size));
    for old in old.take(count) {
        bundle.artifacts.extend(difference(client, &old, file).await?);
    }
    Ok(())
}

/// Generates the lost deltas of an existing bundle again.
async fn regenerate_lost(client: &Client, bundle: &Bundle, file: &LocalFile) -> Outcome {
    for delta in &bundle.artifacts {
        let Some(sha256) = delta.base_sha256.clone() else { continue };
        if is_missing(client, delta).await? {
            let (name, url) = (sha256[..12].to_owned(), Some(format!("{PAYLOADS}{sha256}")));
            let base = Artifact { name, sha256, url, base_sha256: None, ..delta.clone() };
            if difference(client, &base, file).await?.is_none_or(|made| made.sha256 != delta.sha256) {
                note(format!("warning: cannot regenerate the lost delta {}: devices download the full file", delta.name));
            }
        }
    }
    Ok(())
}

async fn is_missing(client: &Client, artifact: &Artifact) -> Outcome<bool> {
    Ok(nodes(client, artifact, Check::EveryPiece).await?.is_some_and(|(nodes, _)| nodes.is_empty()))
}

/// The files that devices run, as far as the cluster has them; what most have comes first.
async fn installed(client: &Client, product: &ProductId) -> Outcome<Vec<Artifact>> {
    let mut counts = match client.versions(product, None, None, Consistency::Linearizable).await {
        Ok(counts) => counts.now,
        Err(error) if error.code() == "NOT_FOUND" => return Ok(Vec::new()),
        Err(error) => return Err(error.into()),
    };
    counts.sort_by_key(|count| std::cmp::Reverse(count.devices));
    let mut files: Vec<Artifact> = Vec::new();
    for count in counts.iter().filter(|count| count.devices > 0) {
        let Ok(release) = ReleaseId::new(&count.release) else { continue };
        let Some(Object::Release(release)) = read(client, &ObjectRef::Release(release)).await? else { continue };
        let Some(Object::Bundle(bundle)) = read(client, &ObjectRef::Bundle(release.body.bundle.clone())).await? else { continue };
        let kept: Vec<&Artifact> = whole(&bundle.body).filter(|artifact| artifact.is_kept()).collect();
        if let [only] = kept[..]
            && files.iter().all(|file| file.sha256 != only.sha256)
        {
            files.push(only.clone());
        }
    }
    Ok(files)
}

/// An object, if it exists.
pub(super) async fn read(client: &Client, reference: &ObjectRef) -> Outcome<Option<Object>> {
    match client.get(reference, Consistency::Linearizable).await {
        Ok(read) => Ok(Some(read.value)),
        Err(error) if error.code() == "NOT_FOUND" => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Makes one, and has the cluster keep it if it is worth that.
async fn difference(client: &Client, old: &Artifact, file: &LocalFile) -> Outcome<Option<Artifact>> {
    let folder = tempfile::tempdir().context("cannot make a temporary folder").map_err(Failure::Local)?;
    let (before, new) = (folder.path().join("old"), file.path.clone());
    let own_name = file.name();
    let path = folder.path().join(format!("{own_name}.from-{}", &old.sha256[..12]));
    note(format!("making the difference to {}", old.name));
    match fetch(client, old, &before).await {
        // A lost or recalled old version must not block the new one.
        Err(Failure::Refused(reason)) => {
            note(format!("warning: skipped the delta from {}: {reason}", old.name));
            return Ok(None);
        }
        fetched => fetched?,
    }
    let (into, size) = (path.clone(), file.size);
    let made = tokio::task::spawn_blocking(move || write(&before, &new, &into, size)).await;
    made.context("making a difference has panicked").and_then(|made| made).map_err(Failure::Local)?;
    let difference = LocalFile::read(&path, &BTreeSet::new())?;
    let percent = difference.size * 100 / file.size;
    if percent > PERCENT_MAX {
        note(format!("it would have {percent} % of the file, and is left out"));
        return Ok(None);
    }
    note(format!("devices that run {} fetch {percent} % of the file", old.name));
    upload::upload(client, &difference).await?;
    Ok(Some(Artifact { base_sha256: Some(old.sha256.clone()), ..difference.artifact(None) }))
}

fn write(old: &Path, new: &Path, into: &Path, size: u64) -> anyhow::Result<()> {
    let open = |path: &Path| File::open(path).with_context(|| format!("cannot open {}", path.display()));
    let mut out = BufWriter::new(File::create(into).with_context(|| format!("cannot write {}", into.display()))?);
    let mut told = Instant::now();
    let tell = |done: u64| {
        if told.elapsed() >= PROGRESS {
            told = Instant::now();
            note(format!("comparing: {} of {} MiB", done >> 20, size >> 20));
        }
    };
    tidegate_delta::make(&mut open(old)?, &mut BufReader::new(open(new)?), &mut out, tell).context("cannot make a difference")?;
    out.flush().with_context(|| format!("cannot write {}", into.display()))
}
