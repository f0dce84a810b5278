//! Freezes of an entire product, cohort or stage, which suspend its ramps and bakes. A gated release that is disabled or recalled counts
//! as frozen too: its gates would otherwise take the devices that cannot get it for absent, and pass.

use tidegate_model::{BundleState, Catalog, Hold, HoldKind, HoldScope, Release, Selector, StepAction, Timestamp, missing_files};

use crate::quota;
use crate::rollout_view::RolloutView;

/// True if this hold stops the rollout: a freeze of all of its current targets, not of one bundle or of some devices.
/// The hold on a bundle with missing files stops that bundle's rollouts too, and so does the hold of a full fleet quota.
fn stops(catalog: &Catalog, hold: &Hold, release: &Release) -> bool {
    let is_of_all = match &hold.scope {
        HoldScope::Product => true,
        HoldScope::Cohort(cohort) => *cohort == release.cohort,
        HoldScope::Selector(selector) => covers_gated_stage(catalog, selector, release),
        HoldScope::Device(_) => false,
    };
    let lacks_files = hold.bundle.as_ref() == Some(&release.bundle) && hold.id == missing_files::hold_id(&release.bundle);
    let lacks_reports = hold.release.as_ref() == Some(&release.id) && hold.id == quota::hold_id(&release.id);
    let is_of_rollout = !hold.is_limited() || lacks_files || lacks_reports;
    hold.kind == HoldKind::Freeze && hold.product == release.product && is_of_all && is_of_rollout
}

/// Whether the current stage has a gate, and the selector matches all that the stage or the rules of the cohort select.
fn covers_gated_stage(catalog: &Catalog, selector: &Selector, release: &Release) -> bool {
    let stage =
        catalog.policies().get(&release.id).and_then(|policy| policy.body.stages.get(release.rollout.stage_index as usize));
    let is_default =
        catalog.products().get(&release.product).is_some_and(|it| it.body.default_cohort.as_ref() == Some(&release.cohort));
    let cohort = catalog.cohorts().get(&(release.product.clone(), release.cohort.clone())).filter(|_| !is_default);
    let rules = cohort.map_or(&[][..], |cohort| &cohort.body.rules);
    let covers_cohort = !rules.is_empty() && rules.iter().all(|rule| selector.covers(rule));
    stage.is_some_and(|stage| stage.gate.is_some() && (covers_cohort || selector.covers(&stage.selector)))
}

/// The freezes of a cluster.
pub(crate) struct Freezes<'a> {
    catalog: &'a Catalog,
    holds: Vec<&'a Hold>,
    log_time: Timestamp,
}

impl<'a> Freezes<'a> {
    /// All freezes, in force or not. `log_time`: that of the last entry.
    pub(crate) fn of(catalog: &'a Catalog, log_time: Timestamp) -> Self {
        let holds = catalog.holds().values().map(|stored| &stored.body);
        Self { catalog, holds: holds.filter(|hold| hold.kind == HoldKind::Freeze).collect(), log_time }
    }

    /// True if one is in force for the release.
    pub(crate) fn stop(&self, release: &Release, now: Timestamp) -> bool {
        self.concerning(release).any(|hold| hold.is_in_force(now)) || self.unavailable(release).is_some()
    }

    /// Why no device can get a release that has gates.
    pub(crate) fn unavailable(&self, release: &Release) -> Option<&'static str> {
        let is_recalled =
            || self.catalog.bundles().get(&release.bundle).is_some_and(|bundle| bundle.body.state == BundleState::Recalled);
        let cause =
            if release.disabled { Some("the release is disabled") } else { is_recalled().then_some("its bundle is recalled") };
        let has_gate = || {
            self.catalog
                .policies()
                .get(&release.id)
                .is_some_and(|policy| policy.body.stages.iter().any(|stage| stage.gate.is_some()))
        };
        cause.filter(|_| has_gate())
    }

    /// The step that records the start or end of a freeze.
    ///
    /// It uses the hold's time, but never one before the last log entry: a backdated hold, or one that predates a resume,
    /// suspended nothing back then.
    pub(crate) fn step(&self, view: &RolloutView<'_>, now: Timestamp) -> Option<StepAction> {
        let (release, rollout) = (view.release(), view.rollout());
        let is_frozen = self.stop(release, now);
        match rollout.frozen_since {
            None if is_frozen => {
                let began = self
                    .concerning(release)
                    .filter(|hold| hold.is_in_force(now))
                    .map(|hold| hold.from)
                    .min()
                    .unwrap_or(self.log_time);
                Some(StepAction::Freeze { since: began.max(rollout.stage_opened_at?).max(self.log_time).min(now) })
            }
            Some(since) if !is_frozen => {
                let ends = self.concerning(release).filter_map(|hold| hold.until).filter(|until| *until <= now);
                let until = ends.max().map_or(self.log_time, |ended| ended.max(self.log_time));
                Some(StepAction::Thaw { until: until.max(since).min(now) })
            }
            None | Some(_) => None,
        }
    }

    /// The instants after `now` at which a freeze of the release begins or ends.
    pub(crate) fn edges(&self, release: &Release, now: Timestamp) -> impl Iterator<Item = Timestamp> {
        self.concerning(release).flat_map(|hold| [Some(hold.from), hold.until]).flatten().filter(move |at| *at > now)
    }

    fn concerning(&self, release: &Release) -> impl Iterator<Item = &'a Hold> {
        self.holds.iter().copied().filter(|hold| stops(self.catalog, hold, release))
    }
}
