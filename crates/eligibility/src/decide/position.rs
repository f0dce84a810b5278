//! Step 7: locates the device in the graph.

use std::cell::OnceCell;

use tidegate_model::limits::ID_BYTES_MAX;
use tidegate_model::{Product, Scheme};

use crate::compiled::{CohortView, Node, ProductView};
use crate::table::KeyHash;
use crate::trace::PositionedBy;
use crate::version::VersionRef;

/// The sources of a position, in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum By {
    Release,
    Bundle,
    /// The version, which exactly one release has.
    VersionOfRelease,
    /// The version, which a requirement accepts.
    Version,
    /// The version, which was published before the first candidate.
    Publication,
    Entry,
}

impl From<By> for PositionedBy {
    fn from(by: By) -> Self {
        match by {
            By::Release | By::VersionOfRelease => Self::Release,
            By::Bundle => Self::Bundle,
            By::Version | By::Publication => Self::Version,
            By::Entry => Self::Entry,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct GraphPosition {
    /// The current release, if the device is at one.
    pub(super) current: Option<usize>,
    /// The first candidate of a device that enters the graph.
    pub(super) entry: Option<usize>,
    /// The source; absent if the position is unknown.
    pub(super) by: Option<By>,
}

/// What a device says that it runs.
pub(super) struct Reported<'a> {
    pub(super) release: Option<(&'a str, KeyHash)>,
    pub(super) bundle: Option<(&'a str, KeyHash)>,
    /// Its version as text, and its place in the order.
    pub(super) text: Option<&'a str>,
    pub(super) version: Option<VersionRef<'a>>,
    /// The result of [`by_name`] for that text.
    pub(super) named: Option<usize>,
}

/// Malformed or unknown values fall through to the next source.
#[inline(always)]
pub(super) fn locate(view: &ProductView, product: &Product, cohort: &CohortView, reported: &Reported<'_>) -> GraphPosition {
    let Reported { release, bundle, text, version, named } = *reported;
    let natural = text.filter(|_| view.scheme == Scheme::Natural);
    let graph = &cohort.graph;
    let at = |node, by| GraphPosition { current: Some(node), by: Some(by), ..GraphPosition::default() };
    let enters = |node, by| GraphPosition { entry: Some(node), by: Some(by), ..GraphPosition::default() };
    if let Some(node) = release.and_then(|(id, hash)| graph.by_release(hash, id)) {
        return at(node, By::Release);
    }
    if let Some(node) = bundle.and_then(|(id, hash)| graph.by_bundle(hash, id)) {
        return at(node, By::Bundle);
    }
    let by_order = || version.and_then(|version| graph.of_version(&version)).or_else(|| without_metadata(cohort, natural?));
    if let Some(node) = named {
        return at(node, By::VersionOfRelease);
    }
    if let Some(node) = (product.version_identifies_release == Some(true)).then(by_order).flatten() {
        return at(node, By::VersionOfRelease);
    }
    if let Some(node) = version.and_then(|version| graph.by_version(&version)) {
        return enters(node, By::Version);
    }
    if let Some(node) = natural.and_then(|text| published_after(view, cohort, text)) {
        return enters(node, By::Publication);
    }
    let entry = cohort.stored.body.entry_release.as_ref().map(|id| id.as_str());
    if let Some(node) = entry.and_then(|id| graph.by_release(KeyHash::of(id), id)) {
        return enters(node, By::Entry);
    }
    // A device without any software reports 0, and a release whose version has no order has no requirement that accepts it.
    if let Some(node) = natural.filter(|text| *text == "0").and_then(|_| graph.first_release()) {
        return enters(node, By::Publication);
    }
    // A device does not learn that its environment has got a cohort, and keeps naming the release that was copied there.
    release.and_then(|(id, _)| copy_of(id, cohort)).map_or(GraphPosition::default(), |node| at(node, By::Release))
}

/// The only release with this build ID, or with this version if that is more than numbers.
#[inline]
pub(super) fn by_name(view: &ProductView, cohort: &CohortView, text: &str) -> Option<usize> {
    let id = view.versions.release(&cohort.stored.body.id, text)?.as_str();
    cohort.graph.by_release(KeyHash::of(id), id)
}

/// Apps report build metadata that their releases do not have.
#[cold]
fn without_metadata(cohort: &CohortView, text: &str) -> Option<usize> {
    cohort.graph.of_version(&VersionRef::read(Scheme::Natural, text.split_once(['+', ' '])?.0, &OnceCell::new())?)
}

/// The first release whose version was published after this one. A bundle without files or releases precedes all others.
#[cold]
fn published_after(view: &ProductView, cohort: &CohortView, text: &str) -> Option<usize> {
    let (since, id) = view.versions.first_bundle(text)?;
    if view.bundles.get(id.as_str())?.bundle().artifacts.is_empty() && !view.names.of_bundle.contains_key(id) {
        return cohort.graph.first_release();
    }
    let published = |node: &Node| {
        let first = node.view.version_text().and_then(|text| view.versions.first_bundle(text.as_str()));
        first.map(|(created, _)| *created).or(node.view.bundle.as_ref().map(|bundle| bundle.stored.created))
    };
    let later = cohort.graph.nodes().enumerate().filter(|(_, node)| published(node) > Some(*since));
    later.min_by_key(|(_, node)| (published(node), node.view.stored.created)).map(|(index, _)| index)
}

/// The node of `RELEASE@COHORT`. A decision must not allocate.
#[cold]
fn copy_of(release: &str, cohort: &CohortView) -> Option<usize> {
    let (mut buffer, mut length) = ([0; ID_BYTES_MAX], 0);
    for part in [release, "@", cohort.stored.body.id.as_str()] {
        buffer.get_mut(length..length + part.len())?.copy_from_slice(part.as_bytes());
        length += part.len();
    }
    let id = std::str::from_utf8(&buffer[..length]).ok()?;
    cohort.graph.by_release(KeyHash::of(id), id)
}
