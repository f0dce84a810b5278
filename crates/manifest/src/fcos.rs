//! Imports the update stream of Fedora CoreOS (`updates/<stream>.json`) into a cohort.
//!
//! The stream is a list of versions with `rollout` (a ramp), `barrier` (no device may skip it) and `deadend` (its devices get no
//! further updates). [`import`] diffs it against the cohort and plans the commands for one log entry.
//! The import is idempotent, and keeps salts so that devices keep their rollout positions.
//!
//! How a stream becomes a graph:
//! - One release per version, in one chain by version. `barrier` is `required`, `deadend` is `dead_end`, a version without
//!   an entry is disabled. Nothing is ever withdrawn: an entry may come back.
//! - The newest version that is offered is the latest release; it alone can be throttled. Everything else is COMPLETED.
//! - A throttled version that was COMPLETED before, or is not the latest any more, gets a new attempt: another release of
//!   the same bundle, `VERSION~2`, linked as the latest; the earlier attempt is disabled and leads straight to it, so that
//!   a device on that bundle counts as being on the new attempt.
//! - Every release has `version_requirement: <VERSION`, which positions a device that reports only its version. To keep such a
//!   device on a dead end, each dead end has a *stop*, `VERSION~stop`: a required, disabled release that only devices of that
//!   version enter. It has no predecessor.
//!
//! `document` reads the stream and `index` its payloads; the rest is in [`crate::stream`].

mod document;
mod index;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use tidegate_model::{CohortId, ProductId};

pub use crate::stream::{Known, Plan};

use crate::error::ManifestError;
use crate::stream::{self, Stream};
use crate::{Served, Source};

/// Plans the import into `cohort`, without payloads. Creates the product and the cohort if missing.
///
/// # Errors
/// All errors in the document, or a conflict with the state of the cohort.
pub fn import(
    source_name: &str,
    text: &str,
    product: &ProductId,
    cohort: &CohortId,
    known: &Known,
) -> Result<Plan, Vec<ManifestError>> {
    plan(source_name, &document::read(source_name, text)?, product, cohort, known)
}

/// Like [`import`], and gives new releases their commits and images from the stream's release index.
///
/// # Errors
/// All errors in either document, or a conflict with the state of the cohort.
pub fn import_with_index(
    source: &Source,
    index: &Source,
    product: &ProductId,
    cohort: &CohortId,
    known: &Known,
) -> Result<Plan, Vec<ManifestError>> {
    let mut stream = document::read(&source.name, &source.text)?;
    stream.payloads = index::read(index, &mut stream.warnings)?;
    let stored: BTreeMap<_, _> = known.bundles.values().filter_map(|bundle| Some((bundle.version.as_ref()?, bundle))).collect();
    for entry in stream.entries.iter_mut().filter(|entry| entry.is_offered()) {
        let version = &entry.text;
        match (stream.payloads.get(version), stored.get(version)) {
            // A bundle without payloads could never get them, and devices must not skip a barrier.
            (None, None) if entry.barrier.is_some() => {
                return Err(vec![ManifestError::of_source(&index.name, format!("must list the barrier {version}"))]);
            }
            (None, None) => {
                stream.warnings.push(format!("{version} is left out: {} has no payload for it", index.name));
                entry.rollout = None;
            }
            (Some(files), Some(bundle)) if files.iter().any(|file| !bundle.artifacts.contains(file)) => {
                let advice = "import into a new --product to serve them";
                stream.warnings.push(format!("bundle {} is immutable and lacks payloads of the index: {advice}", bundle.id));
            }
            (Some(_), _) | (None, Some(_)) => {}
        }
    }
    plan(&source.name, &stream, product, cohort, known)
}

fn plan(
    source_name: &str,
    stream: &Stream,
    product: &ProductId,
    cohort: &CohortId,
    known: &Known,
) -> Result<Plan, Vec<ManifestError>> {
    let refuse = |rule: String| vec![ManifestError::of_source(source_name, rule)];
    let plan = stream::plan(stream, product, cohort, known).map_err(refuse)?;
    Ok(Plan { has_no_items: stream.entries.is_empty(), served: served(stream, cohort), ..plan })
}

/// The payloads of the newest offered version.
fn served(stream: &Stream, cohort: &CohortId) -> Vec<Served> {
    let Some(newest) = stream.entries.iter().rfind(|entry| entry.is_offered()) else { return Vec::new() };
    let served = |platform, file: &str| Served {
        cohort: cohort.clone(),
        platform,
        version: newest.text.to_string(),
        file: file.to_owned(),
    };
    match stream.payloads.get(&newest.text) {
        Some(files) => files.iter().map(|file| served(file.target().to_string(), file.file_name())).collect(),
        None => vec![served("linux".to_owned(), "")],
    }
}
