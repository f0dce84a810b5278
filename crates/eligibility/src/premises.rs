//! What a decision assumes beyond the snapshot and the request.

/// The default assumes nothing, except that device reports are recorded and judged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Premises {
    /// Reports are not recorded or judged, so gated rollouts fail with `SNAPSHOT_STALE`.
    pub is_unmonitored: bool,
    /// The client asks its user, so a release that needs the user's agreement is offered.
    pub asks_user: bool,
    /// Maintenance windows are open. The result must not be installed.
    pub ignores_windows: bool,
    /// Stages admit the device. The result must not be installed.
    pub ignores_stages: bool,
    /// The check is not recorded or installs nothing, so it can neither get a slot nor prove the release.
    pub is_unpaced: bool,
}
