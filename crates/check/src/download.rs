//! Permission to download an update before the maintenance window in which it may be installed.

use std::borrow::Cow;

use tidegate_eligibility::{Decision, InstallMode, Premises, Query, Reason, Request, decide_under};
use tidegate_model::updater::Abilities;
use tidegate_model::{Artifact, ReleaseId, Timestamp, VersionText};

use crate::files;
use crate::guard::SnapshotGuard;
use crate::limits::DOWNLOAD_AHEAD_MAX;

/// Files that a device may fetch, but not install. It is no [`Offer`](crate::Offer), so no protocol can write it as one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Download<'s> {
    /// Absent for an override.
    pub release: Option<&'s str>,
    /// ID of the bundle.
    pub bundle: &'s str,
    /// Version of the release, else of the bundle.
    pub version: Option<&'s str>,
    /// The files that fit the device, the best first.
    pub artifacts: Cow<'s, [Artifact]>,
    /// When the window opens. The device then needs an offer.
    pub install_after: Timestamp,
}

impl<'s> Download<'s> {
    /// What the device would get if its window were open, if only that keeps it from an offer.
    #[cold]
    pub(crate) fn ahead_of(
        held: &Decision<'s>,
        guard: &'s (impl SnapshotGuard + ?Sized),
        (request, query, abilities): (&Request<'_>, Query<'_>, Abilities),
        now: Timestamp,
    ) -> Option<Self> {
        let install_after = held.next_eligible_at.filter(|opens| *opens <= now.plus(DOWNLOAD_AHEAD_MAX))?;
        let decide = |asks_user, ignores_stages| {
            let premises = Premises { asks_user, ignores_windows: true, ignores_stages, ..Premises::default() };
            decide_under(guard.snapshot(), request, query, premises, now)
        };
        // A roster gives no slot to a device outside its window, and a download needs none.
        let admitted =
            |asks| Some(decide(asks, false)).filter(|it| it.reason != Reason::NotInPhase).unwrap_or_else(|| decide(asks, true));
        // A release that waits for approval must not displace one that the device would install, such as a rollback.
        let open =
            Some(admitted(abilities.asks_user)).filter(|it| it.reason != Reason::NeedsUser).unwrap_or_else(|| admitted(true));
        let target = open.target.filter(|_| open.is_offer() && open.install_mode != InstallMode::Info)?;
        let (release, bundle) = (target.release.map(ReleaseId::as_str), target.bundle.id.as_str());
        let artifacts = files::fitting(Some(&target), guard, request, abilities);
        let version = target.version.map(VersionText::as_str);
        guard.stopped(release, bundle).is_none().then_some(Self { release, bundle, version, artifacts, install_after })
    }
}
