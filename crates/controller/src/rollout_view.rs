//! The controller's view of a rollout.

use std::borrow::Cow;
use std::sync::OnceLock;

use tidegate_model::{
    Basis, Catalog, Command, ControllerStep, Exposure, Policy, Ppm, Release, Rollout, RolloutState, Span, Stage, StageState,
    StepAction, Stored, Timestamp, Urgency, continuous, pacing, policy_of, waitlist,
};

/// A release with its effective policy.
pub struct RolloutView<'a> {
    stored: &'a Stored<Release>,
    /// The policy that applies.
    pub policy: Cow<'a, Policy>,
    /// The current stage, if its effective exposure is not that of the policy.
    opened: OnceLock<Option<Box<Stage>>>,
}

impl<'a> RolloutView<'a> {
    /// The rollout of a release, with its own policy or the implicit one.
    #[must_use]
    pub fn of(catalog: &'a Catalog, stored: &'a Stored<Release>) -> Self {
        Self { stored, policy: policy_of(catalog, &stored.body.id), opened: OnceLock::new() }
    }

    /// The release.
    #[must_use]
    pub fn release(&self) -> &'a Release {
        &self.stored.body
    }

    /// Its rollout.
    #[must_use]
    pub fn rollout(&self) -> &'a Rollout {
        &self.stored.body.rollout
    }

    /// The stage that it is in, passed or not, with its effective exposure.
    #[must_use]
    pub fn stage(&self) -> Option<&Stage> {
        let stage = self.policy.stages.get(self.index())?;
        let opened = self.opened.get_or_init(|| {
            let exposure = if self.rollout().late_pacing.is_some() || self.fills_share() {
                Exposure::Proven(pacing::pace(stage))
            } else {
                pacing::current_exposure(self.release(), &self.policy)?.clone()
            };
            (exposure != stage.exposure).then(|| Box::new(Stage { exposure, ..stage.clone() }))
        });
        Some(opened.as_deref().unwrap_or(stage))
    }

    /// Whether the open stage fills a share in steps.
    pub(crate) fn fills_share(&self) -> bool {
        pacing::fills_share(self.release(), &self.policy)
    }

    /// Whether its roster can take another device.
    pub(crate) fn has_free_slot(&self) -> bool {
        self.rollout().admitted.len() + self.rollout().dismissed.len() < crate::limits::ROSTER_KEYS_MAX
    }

    /// The share that it fills, unless that is all targets.
    pub(crate) fn filled_share(&self) -> Option<(Ppm, Basis)> {
        let Exposure::Percent { share, basis } = self.policy.stages.get(self.index())?.exposure else { return None };
        (share != Ppm::EVERYBODY && self.fills_share()).then_some((share, basis))
    }

    fn index(&self) -> usize {
        usize::try_from(self.rollout().stage_index).unwrap_or(usize::MAX)
    }

    /// The time scale of the current stage: its bake or soak.
    pub(crate) fn period(&self) -> Span {
        self.stage().and_then(Stage::period).unwrap_or(tidegate_fleet::limits::PERIOD_DEFAULT)
    }

    /// When the current stage opened, shifted by the pauses and freezes since.
    pub(crate) fn opened_at(&self) -> Option<Timestamp> {
        self.rollout().stage_opened_at.map(|at| at.plus(self.rollout().stage_paused))
    }

    /// When the completed rollout last got a new waitlist. The checks that its gate needs are logged from then on.
    pub(crate) fn listed_at(&self) -> Option<Timestamp> {
        self.rollout().late_pacing?.listed_at
    }

    /// Whether the targets of the current stage stay paced after the last gate.
    pub(crate) fn paces_late(&self) -> bool {
        pacing::outlasts_last_gate(&self.policy)
            && self.stage().zip(self.policy.stages.last()).is_some_and(|(own, last)| own.selector == last.selector)
    }

    /// Whether the gate of its current stage has a sequential test.
    pub(crate) fn has_test(&self) -> bool {
        self.stage().is_some_and(Stage::has_test)
    }

    /// Whether that gate stays on after its stage.
    pub(crate) fn has_continuous_gate(&self) -> bool {
        continuous::has_gate(self.release(), &self.policy)
    }

    /// Whether a hold can keep the release from all devices without a slot.
    pub(crate) fn can_close(&self) -> bool {
        let is_judged = self.stage().and_then(Stage::automatic_gate).is_some() && self.has_stages();
        (is_judged || self.rollout().is_past_stages()) && self.release().urgency == Urgency::Normal
    }

    /// Whether any of its stages has a gate.
    pub(crate) fn has_gate(&self) -> bool {
        self.policy.stages.iter().any(|stage| stage.gate.is_some())
    }

    /// The indexes of the stages whose selector differs from the current one's, as after a widening.
    pub(crate) fn stages_for_others(&self) -> impl Iterator<Item = u32> {
        let own = self.stage().map(|stage| &stage.selector);
        (0..).zip(&self.policy.stages).filter(move |(_, stage)| Some(&stage.selector) != own).map(|(index, _)| index)
    }

    /// True if there is no stage after this one.
    pub(crate) fn is_in_last_stage(&self) -> bool {
        self.index().saturating_add(1) >= self.policy.stages.len()
    }

    /// True if the release is active and its trigger has fired.
    pub(crate) fn is_running(&self, now: Timestamp) -> bool {
        self.rollout().state == RolloutState::Active && !self.rollout().waits_for_trigger(now)
    }

    /// Whether it is in progress, or has a waitlist.
    pub(crate) fn is_watched(&self) -> bool {
        matches!(self.rollout().state, RolloutState::Active | RolloutState::Paused)
            || waitlist::of(self.release(), &self.policy).is_some()
    }

    /// True if its current stage has neither passed nor failed.
    pub(crate) fn is_stage_open(&self) -> bool {
        match self.rollout().stage_state {
            StageState::Open | StageState::Baking | StageState::Inconclusive | StageState::AwaitingApproval => true,
            StageState::Pending | StageState::Passed | StageState::Failed => false,
        }
    }

    /// Whether its stages and exposures limit anybody.
    pub(crate) fn has_stages(&self) -> bool {
        self.release().linked && (self.release().next.is_none() || continuous::is_overtaken(self.release(), &self.policy))
    }

    /// When the exposure of the current stage reaches its end, all pauses and freezes so far counted.
    pub(crate) fn exposure_ends_at(&self) -> Option<Timestamp> {
        let origin = self.rollout().ramp_origin(self.release().published_at)?;
        Some(self.stage()?.exposure.ends_at(origin, self.rollout().stage_opened_at?))
    }

    /// Wraps a step in a command that expects the release's current revision.
    pub(crate) fn command(&self, step: StepAction) -> Command {
        Command::ControllerStep(ControllerStep {
            release: self.release().id.clone(),
            expected_version: self.stored.version,
            step,
        })
    }
}
