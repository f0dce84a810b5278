//! Explains a decision, and what would change it.

use crate::decision::Decision;
use crate::reason::Reason;
use crate::trace::Entry;

/// One line each for the decision, the steps of `trace` (from [`crate::decide_traced`]; may be empty) and the remedy.
#[must_use]
pub fn explain(decision: &Decision<'_>, trace: &[Entry<'_>]) -> Vec<String> {
    let mut lines = vec![answer(decision)];
    let steps = trace.iter().filter(|entry| !matches!(entry, Entry::Decided { .. }));
    lines.extend(steps.map(step));
    lines.extend(when(decision));
    lines
}

fn answer(decision: &Decision<'_>) -> String {
    let reason = decision.reason;
    let Some(target) = &decision.target else { return format!("{reason}: {}", reason.meaning()) };
    let bundle = &target.bundle.id;
    match target.release {
        Some(release) => format!("{reason} {release} (bundle {bundle}): {}", reason.meaning()),
        None => format!("{reason} (bundle {bundle}): {}", reason.meaning()),
    }
}

fn when(decision: &Decision<'_>) -> Option<String> {
    if let Some(at) = decision.next_eligible_at {
        return Some(format!("this can change at {at}"));
    }
    decision.reason.remedy().map(|remedy| format!("this changes when {remedy}"))
}

/// A step with the meaning of its code.
fn step(entry: &Entry<'_>) -> String {
    entry.code().map_or_else(|| entry.to_string(), |code| format!("{entry} ({})", code.meaning()))
}

impl Reason {
    /// What would unblock the device; `None` if it is not blocked.
    #[must_use]
    pub const fn remedy(self) -> Option<&'static str> {
        Some(match self {
            Self::OfferLatest
            | Self::OfferCandidate
            | Self::OfferRequired
            | Self::OfferCritical
            | Self::OfferInfo
            | Self::OfferOverride
            | Self::OfferRevert
            | Self::UpToDate => return None,
            Self::InvalidRequest => "the device sends a request within the limits",
            Self::UnknownProduct => "the product is created, or the device names the right one",
            Self::NotReady | Self::ReplicaBehind | Self::SnapshotStale => "the node has caught up; another node may answer now",
            Self::DeviceDecommissioned => "the device's record is set to active",
            Self::UnknownDevice => "the device is registered",
            Self::HoldQuarantine | Self::HoldRepair | Self::HoldFreeze | Self::HoldSafeguard => "the hold is deleted",
            Self::HoldOptedOut => "the owner removes the hold, or a user requests the update",
            Self::HoldConsent => "the owner approves the release for this device, or a user requests the update",
            Self::HoldBackoff => "an operator clears the device's failures of this bundle",
            Self::HoldWindow => "an update window opens, or a user requests the update",
            Self::UpToDateOverride => "the override ends",
            Self::OverrideUnavailable => "the override ends, or its bundle passes the checks",
            Self::NoCohort => "the device is put into a cohort, or a rule or the default places it",
            Self::NoReleases => "a release is published in the cohort",
            Self::PositionUnknown => {
                "the device reports a release, bundle or version that is known here, or no version and the cohort has an entry release"
            }
            Self::DeadEnd => "an override offers the device another bundle",
            Self::Withdrawn => "a newer release is published, or, if the device runs the withdrawn one, a rollback sends it back",
            Self::NotAvailable => "the bundle's chunks are uploaded",
            Self::Recalled => "a release of another bundle is published",
            Self::Unsigned => "an accepted key signs the bundle",
            Self::NotAttested => "the attestation is given",
            Self::Disabled => "the release is enabled",
            Self::NotPublished => "the release is published",
            Self::Paused => "the rollout is resumed",
            Self::Scheduled => "the scheduled time is reached",
            Self::DowngradeBlocked => "a release that is not lower is published; only an override may lower a version",
            Self::IncompatibleHardware => "a release for this hardware is published",
            Self::IncompatibleOs => "the device's operating system fits",
            Self::IncompatibleFramework => "the device has the framework",
            Self::IncompatibleFromVersion => "the device runs a version that the release accepts",
            Self::NotInStage => "the rollout reaches a stage that the device matches",
            Self::DomainClosed => "the domain opens, or the stage passes",
            Self::NotInPhase => "the exposure widens, or a later stage admits the device",
            Self::NoDeviceKey => "the device sends a key, or all devices are admitted",
            Self::NeedsUser => "a user requests the update",
        })
    }
}
