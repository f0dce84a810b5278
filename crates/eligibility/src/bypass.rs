//! The table of which checks a critical release, an interactive check or an override bypasses.

/// A row of the table: a check or a kind of hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    /// Recalled, unsigned, not attested (and not complete).
    Trust,
    /// Disabled, dead end, paused, withdrawn, not published.
    State,
    /// The embargo.
    Trigger,
    /// Hardware and architecture.
    Hardware,
    /// Operating system and frameworks.
    Software,
    /// The version requirement.
    FromVersion,
    /// A version below the device's.
    Downgrade,
    /// A security epoch below the device's.
    Epoch,
    /// The user must agree.
    NeedsUser,
    /// Stage, percent, count, tags, ramp.
    Phase,
    /// Domain and exclusion.
    Domain,
    /// Window holds.
    Window,
    /// Opt-out holds.
    OptOut,
    /// Consent holds.
    Consent,
    /// A failed installation, and back-off holds that end.
    Backoff,
    /// A local rollback, and back-off holds without an end.
    Memory,
    /// Repair, Quarantine, Freeze, Safeguard.
    Hard,
}

/// A column of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bypass {
    /// A release that is critical for the device.
    Critical,
    /// A check that a user started.
    Interactive,
    /// An override with `force`.
    Override,
}

/// Whether the bypass applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BypassRule {
    No,
    Yes,
    /// The row concerns releases, and an override names a bundle.
    NotConcerned,
    /// If the release's policy has `interactive_bypasses_phase`.
    IfInteractiveBypasses,
    /// If the release's policy has `critical_ignores_domains`.
    IfCriticalIgnoresDomains,
    /// If the hold has `critical_pierces`.
    IfHoldAllows,
    /// If the override has `allow_downgrade`.
    IfDowngradeAllowed,
}

use BypassRule::{IfCriticalIgnoresDomains, IfDowngradeAllowed, IfHoldAllows, IfInteractiveBypasses, No, NotConcerned, Yes};

/// The table: row, and the effect of a critical release, an interactive request, an override with force.
pub(crate) const TABLE: [(Check, [BypassRule; 3]); 17] = [
    (Check::Trust, [No, No, No]),
    (Check::State, [No, No, NotConcerned]),
    (Check::Trigger, [No, No, Yes]),
    (Check::Hardware, [No, No, No]),
    (Check::Software, [No, No, No]),
    (Check::FromVersion, [No, No, NotConcerned]),
    (Check::Downgrade, [No, No, IfDowngradeAllowed]),
    (Check::Epoch, [No, No, No]),
    (Check::NeedsUser, [No, Yes, Yes]),
    (Check::Phase, [Yes, IfInteractiveBypasses, Yes]),
    (Check::Domain, [IfCriticalIgnoresDomains, No, Yes]),
    (Check::Window, [Yes, Yes, Yes]),
    (Check::OptOut, [IfHoldAllows, Yes, Yes]),
    (Check::Consent, [No, Yes, Yes]),
    (Check::Backoff, [No, Yes, Yes]),
    (Check::Memory, [No, No, Yes]),
    (Check::Hard, [No, No, No]),
];

impl Check {
    /// What `bypass` does to this row.
    pub(crate) const fn bypassed_by(self, bypass: Bypass) -> BypassRule {
        // The rows stand in the order of the enum, which a test checks.
        TABLE[self as usize].1[bypass as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_stand_in_the_order_of_the_enum() {
        for (i, (row, _)) in TABLE.iter().enumerate() {
            assert_eq!(*row as usize, i);
        }
    }
}
