//! Freezes of an entire product, cohort or stage, which suspend its ramps and bakes. A gated release that no device can get counts as
//! frozen too: its gates would otherwise take the devices for absent, and pass.

use std::sync::Arc;

use tidegate_eligibility::Reason;
use tidegate_eligibility::targets::Restriction;
use tidegate_model::{Catalog, Exposure, Hold, HoldKind, HoldScope, Release, Selector, StepAction, Stored, Timestamp, stage_of};

use crate::grace::Outage;
use crate::hold_origin::HoldOrigin;
use crate::rollout_view::RolloutView;

/// True if this hold stops the rollout: it covers all current targets, and is a freeze of all bundles or of one with missing files.
/// A gated rollout is stopped by any hard hold on its bundle, such as that of a full fleet quota.
fn stops(catalog: &Catalog, hold: &Arc<Stored<Hold>>, release: &Release) -> bool {
    if hold.body.product != release.product || !Restriction::of_hold(catalog, hold).concerns(catalog, release) {
        return false;
    }
    let hold = &hold.body;
    let is_of_all = match &hold.scope {
        HoldScope::Product | HoldScope::Cohort(_) => true,
        HoldScope::Selector(selector) => covers_gated_stage(catalog, selector, release),
        HoldScope::Device(_) => false,
    };
    let stops_ungated = || hold.kind == HoldKind::Freeze && (!hold.is_limited() || HoldOrigin::of(hold) != HoldOrigin::Operator);
    is_of_all && (has_gate(catalog, release) || stops_ungated())
}

fn has_gate(catalog: &Catalog, release: &Release) -> bool {
    catalog.policies().get(&release.id).is_some_and(|policy| policy.body.stages.iter().any(|stage| stage.gate.is_some()))
}

/// Whether the current stage has a gate, and the selector matches all that the stage or the rules of the cohort select.
fn covers_gated_stage(catalog: &Catalog, selector: &Selector, release: &Release) -> bool {
    let stage = stage_of(catalog, release);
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
    holds: Vec<&'a Arc<Stored<Hold>>>,
    log_time: Timestamp,
}

impl<'a> Freezes<'a> {
    /// All freezes, in force or not. `log_time`: that of the last entry.
    pub(crate) fn of(catalog: &'a Catalog, log_time: Timestamp) -> Self {
        let may_stop = |hold: &Hold| hold.kind.is_hard() && !matches!(hold.scope, HoldScope::Device(_));
        Self { catalog, holds: catalog.holds().values().filter(|stored| may_stop(&stored.body)).collect(), log_time }
    }

    /// True if one is in force for the release.
    pub(crate) fn stop(&self, release: &Release, now: Timestamp) -> bool {
        self.concerning(release).any(|hold| hold.is_in_force(now)) || self.is_unavailable(release)
    }

    /// Whether the release has gates, and no device can get it.
    fn is_unavailable(&self, release: &Release) -> bool {
        has_gate(self.catalog, release)
            && (release.disabled || release.dead_end || Reason::of_bundle(self.catalog, &release.bundle).is_some())
    }

    /// The step that records the start or end of a freeze.
    ///
    /// It uses the hold's time, but never one before the last log entry: a backdated hold, or one that predates a resume,
    /// suspended nothing back then. Nodes withhold a gated release during an `outage`, so its ramp must not count that time either.
    pub(crate) fn step(&self, view: &RolloutView<'_>, outage: Option<Outage>, now: Timestamp) -> Option<StepAction> {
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
            None if view.has_gate() && matches!(view.stage()?.exposure, Exposure::Ramp(_)) => {
                let since = outage?.part_after(self.log_time.max(rollout.stage_opened_at?), now)?;
                (since < view.exposure_ends_at()?).then_some(StepAction::Freeze { since })
            }
            None | Some(_) => None,
        }
    }

    /// The instants after `now` at which a freeze of the release begins or ends.
    pub(crate) fn edges(&self, release: &Release, now: Timestamp) -> impl Iterator<Item = Timestamp> {
        self.concerning(release).flat_map(|hold| [Some(hold.from), hold.until]).flatten().filter(move |at| *at > now)
    }

    fn concerning(&self, release: &Release) -> impl Iterator<Item = &'a Hold> {
        self.holds.iter().copied().filter(|hold| stops(self.catalog, hold, release)).map(|stored| &stored.body)
    }
}
