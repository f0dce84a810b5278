//! Bundles whose files the cluster has lost: they are held, and the outage is no evidence against their releases.

use tidegate_model::missing_files::{hold_id, is_held, required};
use tidegate_model::{Artifact, Bundle, Catalog, Command, HoldKind, HoldScope, HoldSpec, Timestamp};

use crate::batch;
use crate::event::{Event, EventKind};
use crate::health::{Attribution, Health};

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

impl Health {
    /// The release that an event is evidence about. A failure before installation is none while a file of the bundle is missing.
    #[must_use]
    pub fn attribute(&self, catalog: &Catalog, event: &Event, at: Timestamp) -> Option<Attribution> {
        let about = Attribution::of_device(catalog, self, event, at)?;
        if event.kind != EventKind::Failed || !is_held(catalog, &about.bundle) {
            return Some(about);
        }
        let trial = self.trial(&about.release, &event.device);
        trial.is_some_and(|trial| trial.reported_at.is_some() && !trial.is_downloading).then_some(about)
    }
}
