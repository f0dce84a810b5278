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
//! `document` reads the stream; the rest is in [`crate::stream`].

mod document;
#[cfg(test)]
mod tests;

use tidegate_model::{CohortId, ProductId};

pub use crate::stream::{Known, Plan};

use crate::error::ManifestError;
use crate::stream;

/// Plans the import into `cohort`. Creates the product and the cohort if missing.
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
    let stream = document::read(source_name, text)?;
    let refuse = |rule: String| vec![ManifestError::of_source(source_name, rule)];
    let plan = stream::plan(&stream, product, cohort, known).map_err(refuse)?;
    Ok(Plan { has_no_items: stream.entries.is_empty(), ..plan })
}
