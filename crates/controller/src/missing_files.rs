//! Bundles whose files the cluster has lost: they are held, and the outage is no evidence against their releases.

use tidegate_fleet::{Attribution, FleetState};
use tidegate_fleet::{Event, EventKind, IngestResult};
use tidegate_model::missing_files::{hold_id, is_held, required};
use tidegate_model::{Artifact, Bundle, Catalog, Command, HoldKind, HoldScope, HoldSpec, Timestamp};

use crate::batch;

/// The result of looking for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilePresence {
    /// It is stored completely and durably.
    Present,
    /// No node can serve it.
    Missing,
}

/// Commands that hold bundles with a missing file, and release those whose files are all present. A file of unknown presence changes
/// nothing.
#[must_use]
pub fn missing_file_holds(catalog: &Catalog, presence: impl Fn(&Artifact) -> Option<FilePresence>) -> Vec<Command> {
    let change = |bundle: &Bundle| {
        if is_held(catalog, &bundle.id) {
            let is_complete = required(bundle).all(|file| presence(file) == Some(FilePresence::Present));
            is_complete.then(|| batch::delete_hold(hold_id(&bundle.id)))
        } else {
            required(bundle).any(|file| presence(file) == Some(FilePresence::Missing)).then(|| hold(bundle))
        }
    };
    let bundles = catalog.bundles().values().map(|stored| &stored.body);
    bundles.filter(|bundle| bundle.artifacts.iter().any(Artifact::is_hosted)).filter_map(change).collect()
}

fn hold(bundle: &Bundle) -> Command {
    let spec = HoldSpec {
        bundle: Some(bundle.id.clone()),
        // In force at once, also on a node whose clock is behind.
        from: Some(Timestamp::from_millis(0)),
        reason: format!("a file of bundle {} is missing: see `tidegate explain files-missing`", bundle.id),
        ..HoldSpec::new(hold_id(&bundle.id), bundle.product.clone(), HoldScope::Product, HoldKind::Freeze)
    };
    batch::apply_hold(spec)
}

/// The release that an event is evidence about. A failure before installation is none while a file of the bundle is missing.
#[must_use]
pub fn attribute(fleet_state: &FleetState, catalog: &Catalog, event: &Event, at: Timestamp) -> Option<Attribution> {
    let about = Attribution::of_device(catalog, fleet_state, event, at)?;
    if event.kind != EventKind::Failed || !is_held(catalog, &about.bundle) {
        return Some(about);
    }
    let attempt = fleet_state.attempt(&about.release, &event.device);
    attempt.is_some_and(|attempt| attempt.reported_at.is_some() && !attempt.is_downloading).then_some(about)
}

/// Ingests an event for the stage that is open at `at`. Its cell is determined later, from the device's current attributes.
pub fn ingest(fleet_state: &mut FleetState, catalog: &Catalog, event: &Event, at: Timestamp) -> IngestResult {
    fleet_state.record(event, attribute(fleet_state, catalog, event, at).as_ref(), at)
}
