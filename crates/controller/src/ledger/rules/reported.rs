//! The standing of a device under a gate that has only fixed limits. It takes each report at its word, and allows no retry.
//!
//! Every outcome that arrives while the stage is open counts towards failing it. Only devices that match the stage and began in it
//! count towards settling and passing.

use tidegate_fleet::Ending;
use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::bucket::end_of;
use tidegate_model::missing_files::required;
use tidegate_model::{Catalog, Release, Span, Timestamp};

use super::{DeviceRow, Rules};
use crate::engine::{Proof, Scope, Standing};
use crate::ledger::entry::{Entry, Label, Labels, Period, Slices, State};

impl Rules {
    pub(super) fn reported_entries(
        &self,
        row: &DeviceRow<'_>,
        cell: Option<Label>,
        labels: &mut Labels,
        emit: &mut impl FnMut(Entry, Period),
    ) {
        let attempt = row.attempt.and_then(Attempt::without_failed_downloads);
        let is_member = self.is_member(row);
        if is_member {
            emit(Entry::Member { cell }, Period::ALWAYS);
        }
        if let Some((attempt, stage)) =
            attempt.as_deref().and_then(|it| Some((it, it.first_in.filter(|it| self.tested.contains(it))?)))
        {
            emit(Entry::Earlier { stage, ending: attempt.ending_since(self.baseline()) }, Period::ALWAYS);
        }
        let attempt = attempt.as_deref().filter(|attempt| attempt.attempted(self.index));
        let is_own = row.attempt.is_none_or(|attempt| attempt.began_in(self.index))
            && (is_member && self.admits_at_end(row) || attempt.is_some() && self.stage.selector.matches(&row.known));
        if !is_own && attempt.is_none() {
            return;
        }
        let overdue_at = attempt.and_then(|attempt| self.overdue_at(attempt));
        for (period, is_in_time) in Period::ALWAYS.split(overdue_at) {
            let missed_at = overdue_at.filter(|_| !is_in_time);
            let standing = attempt.map_or(Standing::Waiting, |attempt| self.reported_standing(attempt, missed_at));
            let failed = attempt.filter(|_| standing.ending().is_some_and(Ending::is_failure));
            let site_hour = failed.and_then(|attempt| self.site_hour(&row.known, attempt));
            let site_hour = site_hour.map(|(site, hour)| (labels.intern(site), hour));
            let (scope, state) = (if is_own { Scope::Current } else { Scope::Outside }, State::of(standing));
            emit(Entry::Standing { cell, slices: Slices::default(), scope, began_in: self.index, state, site_hour }, period);
        }
    }

    /// `missed_at` is the deadline, once that has passed.
    fn reported_standing(&self, attempt: &Attempt, missed_at: Option<Timestamp>) -> Standing {
        let is_acknowledged = self.acknowledged.is_some_and(|(acknowledged_at, baseline)| {
            missed_at.map_or_else(|| attempt.ending_since(Some(baseline)).is_none(), |at| at <= acknowledged_at)
        });
        match attempt.ending_in(self.index) {
            None if missed_at.is_none() => Standing::InProgress,
            Some(Ending::Succeeded) => Standing::Proven(Proof::Presumed),
            ending if is_acknowledged => Standing::Acknowledged { has_rolled_back: ending == Some(Ending::RolledBack) },
            Some(Ending::Failed) => Standing::Failed,
            Some(Ending::RolledBack) => Standing::RolledBack,
            None => Standing::Silent,
        }
    }

    /// When an attempt without an outcome times out.
    fn overdue_at(&self, attempt: &Attempt) -> Option<Timestamp> {
        let deadline = if attempt.is_downloading { self.download_deadline } else { self.deadline }?;
        attempt.reported_at.filter(|_| attempt.ending_in(self.index).is_none()).map(|at| end_of(at, deadline))
    }
}

/// The gate deadline for devices that are still downloading. If the cluster serves the files, time in which the rollout stood still does
/// not count, because the files may have been missing; `None` while it is frozen.
pub(super) fn download_deadline(catalog: &Catalog, release: &Release, deadline: Span) -> Option<Span> {
    if catalog.bundles().get(&release.bundle).is_none_or(|bundle| required(&bundle.body).next().is_none()) {
        return Some(deadline);
    }
    release.rollout.frozen_since.is_none().then(|| deadline.plus(release.rollout.stage_paused))
}
