//! The reason codes: every decision ends with exactly one.

use std::fmt;

use tidegate_model::HoldKind;

macro_rules! reasons {
    ($($name:ident $text:literal $meaning:literal,)*) => {
        /// The reason for a decision. The codes are public API and never change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Reason {
            $(#[doc = $meaning] $name,)*
        }

        impl Reason {
            /// All codes, offers first.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// A short description of the code.
            #[must_use]
            pub const fn meaning(self) -> &'static str {
                match self {
                    $(Self::$name => $meaning,)*
                }
            }

            /// The code as devices and scripts see it.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

reasons! {
    OfferLatest "OFFER_LATEST" "the latest release",
    OfferCandidate "OFFER_CANDIDATE" "an earlier release, because later ones are not for this device now",
    OfferRequired "OFFER_REQUIRED" "a required release, which no device may skip",
    OfferCritical "OFFER_CRITICAL" "a critical release that would not be offered yet if it were not critical",
    OfferInfo "OFFER_INFO" "information about a release, nothing to install",
    OfferOverride "OFFER_OVERRIDE" "the bundle of an override",
    OfferRevert "OFFER_REVERT" "back to an earlier release, because this one was withdrawn",
    InvalidRequest "INVALID_REQUEST" "the request is malformed or exceeds a limit",
    UnknownProduct "UNKNOWN_PRODUCT" "there is no such product",
    NotReady "NOT_READY" "the node has no usable snapshot",
    ReplicaBehind "REPLICA_BEHIND" "the node is behind the requested config version",
    // Only the gateway returns this, never `decide`.
    SnapshotStale "SNAPSHOT_STALE" "the node's snapshot is too stale",
    DeviceDecommissioned "DEVICE_DECOMMISSIONED" "the device is out of service",
    UnknownDevice "UNKNOWN_DEVICE" "the product only serves registered devices",
    HoldQuarantine "HOLD_QUARANTINE" "held: suspected of being broken or hostile",
    HoldRepair "HOLD_REPAIR" "held: in maintenance",
    HoldFreeze "HOLD_FREEZE" "held: a freeze is active",
    HoldSafeguard "HOLD_SAFEGUARD" "held: known to harm this kind of device",
    HoldOptedOut "HOLD_OPTED_OUT" "held: the owner does not want updates",
    HoldConsent "HOLD_CONSENT" "held: the owner has not agreed yet",
    HoldBackoff "HOLD_BACKOFF" "held: the update has failed on this device, or was rolled back locally",
    HoldWindow "HOLD_WINDOW" "held: outside the maintenance window",
    UpToDateOverride "UP_TO_DATE_OVERRIDE" "the device runs the bundle of its override",
    OverrideUnavailable "OVERRIDE_UNAVAILABLE" "the override's bundle cannot be offered to this device",
    NoCohort "NO_COHORT" "the device is in no cohort",
    NoReleases "NO_RELEASES" "the cohort has no published releases",
    PositionUnknown "POSITION_UNKNOWN" "the device's position in the release graph is unknown",
    UpToDate "UP_TO_DATE" "there is nothing newer",
    DeadEnd "DEAD_END" "the release is a dead end: devices on it stay",
    Withdrawn "WITHDRAWN" "the latest release was withdrawn; the device may run another",
    NotAvailable "NOT_AVAILABLE" "the bundle is not complete",
    Recalled "RECALLED" "the bundle was recalled",
    Unsigned "UNSIGNED" "the bundle is not signed by an accepted key",
    NotAttested "NOT_ATTESTED" "the bundle lacks a required attestation",
    Disabled "DISABLED" "the release is disabled",
    NotPublished "NOT_PUBLISHED" "the release is a draft",
    Paused "PAUSED" "the rollout, or one that it follows, is paused",
    Scheduled "SCHEDULED" "the release is published for a later time",
    DowngradeBlocked "DOWNGRADE_BLOCKED" "it would lower the device's version or security epoch",
    IncompatibleHardware "INCOMPATIBLE_HARDWARE" "it is not for this hardware",
    IncompatibleOs "INCOMPATIBLE_OS" "it is not for this version of the operating system",
    IncompatibleFramework "INCOMPATIBLE_FRAMEWORK" "the device lacks a framework that it needs",
    IncompatibleFromVersion "INCOMPATIBLE_FROM_VERSION" "it cannot be reached from the version that the device has",
    NotInStage "NOT_IN_STAGE" "the device is in no stage that the rollout has reached",
    DomainClosed "DOMAIN_CLOSED" "the device's domain is not open",
    NotInPhase "NOT_IN_PHASE" "the share, count or list of the stage does not admit the device now",
    NoDeviceKey "NO_DEVICE_KEY" "the exposure is limited, and the request has no device key",
    NeedsUser "NEEDS_USER" "a user must agree",
}

impl Reason {
    /// True for the codes that come with something to install (or, with `OFFER_INFO`, to read).
    #[must_use]
    pub fn is_offer(self) -> bool {
        self <= Self::OfferRevert
    }

    /// True for `HOLD_...`.
    #[must_use]
    pub fn is_hold(self) -> bool {
        (Self::HoldQuarantine..=Self::HoldWindow).contains(&self)
    }

    /// True for reasons that reveal a withheld update, which a product may hide as `UP_TO_DATE`. Excludes errors, reasons about
    /// the device itself, and `NEEDS_USER`, which the client needs for its prompt.
    #[must_use]
    pub fn is_flattened(self) -> bool {
        let beyond_position = self > Self::UpToDate && self != Self::NeedsUser;
        beyond_position || self.is_hold() || self == Self::OverrideUnavailable
    }

    /// The code of a hold of this kind.
    #[must_use]
    pub const fn of_hold(kind: HoldKind) -> Self {
        match kind {
            HoldKind::Quarantine => Self::HoldQuarantine,
            HoldKind::Repair => Self::HoldRepair,
            HoldKind::Freeze => Self::HoldFreeze,
            HoldKind::Safeguard => Self::HoldSafeguard,
            HoldKind::OptOut => Self::HoldOptedOut,
            HoldKind::Consent => Self::HoldConsent,
            HoldKind::Backoff => Self::HoldBackoff,
            HoldKind::Window => Self::HoldWindow,
        }
    }

    /// Reads a code.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.as_str() == text)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_read_back_and_offers_begin_with_offer() {
        for reason in Reason::ALL {
            assert_eq!(Reason::parse(reason.as_str()), Some(*reason));
            assert_eq!(reason.is_offer(), reason.as_str().starts_with("OFFER_"), "{reason}");
            assert_eq!(reason.is_hold(), reason.as_str().starts_with("HOLD_"), "{reason}");
            assert!(!reason.is_offer() || !reason.is_flattened(), "{reason}");
        }
        assert!(!Reason::UpToDate.is_flattened() && !Reason::NeedsUser.is_flattened() && !Reason::NotReady.is_flattened());
        assert!(Reason::NotInPhase.is_flattened() && Reason::HoldWindow.is_flattened() && Reason::Withdrawn.is_flattened());
    }
}
