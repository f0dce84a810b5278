//! Deliberate durability bugs, which the test suites must all detect. Outside tests every check is a constant `false`.

/// A step that a deliberately broken build skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// Callbacks are called before the sync.
    AckBeforeSync,
    /// A vote is written and not synced.
    VoteUnsynced,
    /// A vote is delayed until the next entry or purge, so even a process crash loses it. It is not dropped entirely, because
    /// consensus could then never elect a leader again.
    VoteForgotten,
    /// A full segment is left behind unsynced.
    RotationUnsynced,
    /// Directories are never synced.
    NoDirectorySync,
    /// Segments are recycled before the purge mark is durable.
    PurgeBeforeMark,
    /// A snapshot is renamed before it is synced.
    SnapshotRenamedBeforeSync,
}

#[cfg(any(test, feature = "testing"))]
impl Sabotage {
    /// All seven.
    pub const ALL: [Self; 7] = [
        Self::AckBeforeSync,
        Self::VoteUnsynced,
        Self::VoteForgotten,
        Self::RotationUnsynced,
        Self::NoDirectorySync,
        Self::PurgeBeforeMark,
        Self::SnapshotRenamedBeforeSync,
    ];
}

/// Which step this build skips: none, outside tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Build {
    left_out: Option<Sabotage>,
}

impl Build {
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn broken(step: Sabotage) -> Self {
        Self { left_out: Some(step) }
    }

    pub(crate) fn has(self, bug: Sabotage) -> bool {
        cfg!(any(test, feature = "testing")) && self.left_out == Some(bug)
    }
}
