//! Step 7: locates the device in the graph.

use tidegate_model::Product;
use tidegate_model::limits::ID_BYTES_MAX;

use crate::compiled::CohortView;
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
    Entry,
}

impl From<By> for PositionedBy {
    fn from(by: By) -> Self {
        match by {
            By::Release | By::VersionOfRelease => Self::Release,
            By::Bundle => Self::Bundle,
            By::Version => Self::Version,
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

/// Malformed or unknown values fall through to the next source.
pub(super) fn locate(
    product: &Product,
    cohort: &CohortView,
    release: Option<(&str, KeyHash)>,
    bundle: Option<(&str, KeyHash)>,
    version: Option<VersionRef<'_>>,
) -> GraphPosition {
    let graph = &cohort.graph;
    let at = |node, by| GraphPosition { current: Some(node), by: Some(by), ..GraphPosition::default() };
    let enters = |node, by| GraphPosition { entry: Some(node), by: Some(by), ..GraphPosition::default() };
    if let Some(node) = release.and_then(|(id, hash)| graph.by_release(hash, id)) {
        return at(node, By::Release);
    }
    if let Some(node) = bundle.and_then(|(id, hash)| graph.by_bundle(hash, id)) {
        return at(node, By::Bundle);
    }
    if product.version_identifies_release == Some(true)
        && let Some(node) = version.and_then(|version| graph.of_version(&version))
    {
        return at(node, By::VersionOfRelease);
    }
    if let Some(node) = version.and_then(|version| graph.by_version(&version)) {
        return enters(node, By::Version);
    }
    let entry = cohort.stored.body.entry_release.as_ref().map(|id| id.as_str());
    if let Some(node) = entry.and_then(|id| graph.by_release(KeyHash::of(id), id)) {
        return enters(node, By::Entry);
    }
    // A device does not learn that its environment has got a cohort, and keeps naming the release that was copied there.
    release.and_then(|(id, _)| copy_of(id, cohort)).map_or(GraphPosition::default(), |node| at(node, By::Release))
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
