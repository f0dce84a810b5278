//! What a client wants to know. Not every protocol can report what the device runs, or asks for an update at all.

use tidegate_model::Bundle;

/// The question that a request asks. Steps 1 to 6 and the checks of a candidate are the same for all of them.
#[derive(Clone, Copy)]
pub enum Query<'q> {
    /// The next update from the reported position; `POSITION_UNKNOWN` without one.
    Update,
    /// As [`Query::Update`], for a protocol whose clients need not report a position. A device without one gets the newest release
    /// that it may have, unless it may already run a later one.
    UpdateFromAnyVersion {
        /// How such a device treats required releases.
        required: RequiredReleases,
        /// Whether the client can install a bundle. Other releases are passed over.
        can_install: &'q dyn Fn(&Bundle) -> bool,
    },
    /// Whether the device may have the release with this id, whatever comes before or after it.
    Release(&'q str),
}

/// How a device of unknown version treats required releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredReleases {
    /// It installs the first one, and its position is known from then on.
    Install,
    /// It passes those that it could install: it never reports a position, so it would stay at the first one for ever.
    Pass,
}
