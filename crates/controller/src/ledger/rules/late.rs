//! How one device counts [after the last gate](tidegate_model::late_pacing).

use std::collections::BTreeSet;

use tidegate_eligibility::targets::Targeting;
use tidegate_model::{Policy, Release, Timestamp, late_pacing, waitlist};

use super::{DeviceRow, Rules};
use crate::ledger::Claim;
use crate::rollout_view::RolloutView;

/// The part of the rules that applies then.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Late {
    /// A device's claim depends on them.
    open_boards: BTreeSet<String>,
    /// Since when there is a waitlist. A device that begins without a slot from then on is not protected by a hold.
    listed_since: Option<Timestamp>,
}

impl Late {
    pub(super) fn of(view: &RolloutView<'_>) -> Option<Self> {
        let pacing = view.rollout().late_pacing?;
        let listed_since = waitlist::of(view.release(), &view.policy).map(|_| pacing.listed_at.unwrap_or(pacing.since));
        Some(Self { open_boards: view.rollout().open_boards.clone(), listed_since })
    }
}

impl Rules {
    /// Whether the device counts as one with a slot. `row` says whether it really has one.
    pub(crate) fn is_on_roster(&self, row: &DeviceRow<'_>) -> bool {
        let Some(late) = &self.late else { return row.is_on_roster || self.has_dropped_roster && row.attempt.is_some() };
        // Its attempt has expired, or the device was forgotten. It proves nothing any more, so it must not take a slot either.
        if row.attempt.is_none() && (row.has_bundle || row.known.seen.is_none() && row.known.record.is_none()) {
            return false;
        }
        let first_report =
            row.attempt.and_then(|it| it.began_at.or(it.outcomes.first().map(|first| first.ingested.at)).or(it.reported_at));
        let began_at = first_report.into_iter().chain(row.known.seen.and_then(|seen| seen.offer_of(&self.release))).min();
        row.is_on_roster || !row.is_dismissed && began_at.is_some_and(|at| late.listed_since.is_none_or(|since| at <= since))
    }

    /// What the device needs. `row` says whether it really has a slot.
    pub(crate) fn claim(&self, row: &DeviceRow<'_>, release: &Release, policy: &Policy) -> Claim {
        let is_target = !row.has_bundle && !matches!(row.targeting, Targeting::Excluded(_)) && !self.is_isolated(&row.known);
        if self.late.is_none() || !is_target || !late_pacing::needs_slot(release, policy, &row.known) {
            Claim::None
        } else if row.is_on_roster {
            if self.is_completed() { Claim::Keep } else { Claim::None }
        } else if self.has_started(row) && !row.is_dismissed {
            Claim::Again
        } else {
            Claim::First
        }
    }
}
