//! The states of a device in a rollout.

use tidegate_fleet::Ending;
use tidegate_fleet::Skip;

/// A device's state in a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Standing {
    /// It has not been offered the release.
    Waiting,
    /// It has postponed the installation.
    Deferred,
    /// It was offered the release, and its deadline has not passed.
    InProgress,
    /// It has not finished within the deadline, or cannot download.
    Stalled(Stall),
    /// It has been stalled for so long that the gate no longer waits for it.
    Lost { is_download_error: bool },
    /// The same, but it has begun and keeps checking, in a fleet whose devices do not usually wait.
    Hanging,
    /// One attempt has failed, and it still has time for another. It is late if the attempt took longer than successes do, or its retry is overdue.
    Retrying { is_late: bool },
    /// It runs the release, and is not proven yet.
    Soaking(Proof),
    /// It has run the release for the soak time.
    Proven(Proof),
    /// It is overdue for its check after its success or the soak, or during an installation that may only be slow or is not reported.
    Missing,
    /// It first crashed soon after its update, or its crashes recur, and it is not in a crash loop.
    Crashed { is_once: bool },
    /// It has no attempt left, has not recovered from a failure, or crashes repeatedly.
    Failed,
    /// It began installing, and has been silent for the deadline.
    Silent,
    /// It went back to an older release.
    RolledBack,
    /// An operator has acknowledged its failure, and it has not tried since.
    Acknowledged { has_rolled_back: bool },
}

/// What proves a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Proof {
    /// Its check after the soak.
    Check,
    /// Time, because it has no known interval. It is overdue once a device with the fleet's interval would be.
    Time { is_overdue: bool },
    /// Time, because the gate no longer awaits its check.
    Presumed,
    /// It does not install the release, but does no worse than with its previous offer. Only for its slice by previous release.
    AsBefore,
}

/// What is known of a device that has not finished in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Stall {
    /// It has checked since its offer, and has not begun.
    NotBegun,
    DownloadError,
    Other,
}

impl Standing {
    pub(crate) const AS_BEFORE: Self = Self::Proven(Proof::AsBefore);

    /// Why it stays on its previous release, if it does and has not lost contact.
    pub(crate) const fn skip(self, has_begun: bool) -> Option<Skip> {
        match self {
            Self::Stalled(_) | Self::Lost { .. } | Self::Hanging if has_begun => Some(Skip::Unfinished),
            Self::Stalled(_) | Self::Lost { .. } | Self::Hanging | Self::Deferred => Some(Skip::NotBegun),
            Self::Retrying { .. } | Self::Failed | Self::RolledBack => Some(Skip::Failed),
            Self::Waiting
            | Self::InProgress
            | Self::Soaking(_)
            | Self::Proven(_)
            | Self::Missing
            | Self::Crashed { .. }
            | Self::Silent
            | Self::Acknowledged { .. } => None,
        }
    }

    /// The outcome that fixed limits and `rollout status` count.
    pub(crate) const fn ending(self) -> Option<Ending> {
        match self {
            Self::Soaking(_) | Self::Proven(_) | Self::Crashed { .. } => Some(Ending::Succeeded),
            Self::Failed | Self::Silent | Self::Acknowledged { has_rolled_back: false } => Some(Ending::Failed),
            Self::RolledBack | Self::Acknowledged { has_rolled_back: true } => Some(Ending::RolledBack),
            Self::Waiting
            | Self::Deferred
            | Self::Missing
            | Self::InProgress
            | Self::Stalled(_)
            | Self::Lost { .. }
            | Self::Hanging
            | Self::Retrying { .. } => None,
        }
    }

    /// The same, if the gate does not await its check.
    pub(crate) const fn presumed(self) -> Self {
        match self {
            Self::Soaking(Proof::Time { .. }) => Self::Soaking(Proof::Presumed),
            Self::Proven(Proof::Time { .. }) => Self::Proven(Proof::Presumed),
            _ => self, // Time does not prove it.
        }
    }

    /// Whether it counts neither as an outcome nor as an attempt in progress.
    pub(crate) const fn is_uncounted(self) -> bool {
        matches!(self, Self::Waiting | Self::Deferred)
    }

    /// The same as [`Self::ending`], if a strike counts as a failure.
    pub(crate) const fn ending_with_strikes(self) -> Option<Ending> {
        if matches!(self, Self::Retrying { .. } | Self::Crashed { .. }) { Some(Ending::Failed) } else { self.ending() }
    }
}
