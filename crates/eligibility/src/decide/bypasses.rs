//! Evaluates the bypass table for one candidate.

use crate::bypass::{Bypass, BypassRule, Check};

/// The bypass conditions of one candidate and request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bypasses {
    pub(super) is_critical: bool,
    pub(super) is_interactive: bool,
    /// Of the candidate's policy.
    pub(super) interactive_bypasses_phase: bool,
    /// Of the candidate's policy.
    pub(super) critical_ignores_domains: bool,
}

impl Bypasses {
    pub(super) fn without_urgency(self) -> Self {
        Self { is_critical: false, ..self }
    }

    /// True if the check is bypassed.
    pub(super) fn allow(self, row: Check) -> bool {
        self.allow_hold(row, false)
    }

    /// True if the hold is bypassed. `allows_critical`: it has `critical_pierces`.
    pub(super) fn allow_hold(self, row: Check, allows_critical: bool) -> bool {
        let by = |is_at_work: bool, bypass: Bypass| {
            is_at_work
                && match row.bypassed_by(bypass) {
                    BypassRule::Yes => true,
                    BypassRule::IfInteractiveBypasses => self.interactive_bypasses_phase,
                    BypassRule::IfCriticalIgnoresDomains => self.critical_ignores_domains,
                    BypassRule::IfHoldAllows => allows_critical,
                    BypassRule::No | BypassRule::NotConcerned | BypassRule::IfDowngradeAllowed => false,
                }
        };
        by(self.is_critical, Bypass::Critical) || by(self.is_interactive, Bypass::Interactive)
    }
}
