//! The status of a rollout: its state, the causes of that state, device counts and the suggested action.
//!
//! [`Statuses::of`] is the only place that decides these. The CLI, the console, webhooks, metrics and rollout tests render its result.
//! It reads no device. Without the fleet state or the leader it lacks counts, and the causes in [`Waits`].

mod action;
mod cause;
mod counters;
mod message;
mod offer;
mod progress;
mod restrictions;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use tidegate_fleet::FleetState;
use tidegate_machine::{SubStatus, Trust, rollback, sub_status};
use tidegate_model::{
    Catalog, Command, DeviceKey, Held, ObjectRef, Outcomes, Policy, Proposal, Release, ReleaseId, RolloutState, Stage, Timestamp,
    policy_of, withdrawal,
};

pub use self::action::Action;
pub use self::cause::{Cause, Condition, State};
pub use self::counters::{AwaitedTargets, Counters, Waits};
use self::restrictions::Restrictions;
use crate::rollbacks;

/// The inputs of all statuses at one instant. Share one among many rollouts: its first use indexes the catalog's holds.
pub struct Statuses {
    catalog: Catalog,
    trust: Trust,
    fleet_state: Option<FleetState>,
    is_withheld: fn(&Catalog, &Release) -> bool,
    revert_refusal: Box<RevertTest>,
    recent_waits: RecentWaits,
    now: Timestamp,
    restrictions: OnceLock<Restrictions>,
}

type RevertTest = dyn Fn(&Catalog, &Release) -> Option<String> + Send + Sync;

/// What the leader last reported for each rollout that waits, with the index of the stage that it was in.
pub type RecentWaits = Arc<BTreeMap<ReleaseId, (u32, Waits)>>;

/// The status of one rollout.
#[derive(Clone, Debug)]
pub struct Status<'a> {
    /// The release.
    pub release: &'a Release,
    /// Its own policy, or the implicit one.
    pub policy: Cow<'a, Policy>,
    /// All causes that apply, in the order of [`Cause`]. Never empty.
    pub conditions: Vec<Condition>,
    /// Device counts.
    pub counts: DeviceCounts,
    /// The controller's account of why its gate can neither pass nor fail.
    pub held: Option<Held>,
    /// The slice that has most of the failures, if its gate has failed.
    pub failing_slice: Option<String>,
    /// The oldest change to the release that awaits review, and can be approved.
    pub proposal: Option<u64>,
    /// A proposed rollback of it that can no longer be approved, unless another change replaces that.
    pub stale_rollback: Option<u64>,
    /// When it is expected to finish, while it is running.
    pub estimated_finish: Option<Timestamp>,
    /// The instant that it describes.
    pub as_of: Timestamp,
    catalog: &'a Catalog,
    /// Why agents that verify signatures refuse its revert, and how to allow it.
    revert_refusal: Option<String>,
}

/// The devices of a rollout. A count is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeviceCounts {
    /// The latest outcomes of the devices of all stages.
    pub total: Option<Outcomes>,
    /// The outcomes that count for the current stage.
    pub stage: Option<Outcomes>,
    /// Known devices that the current stage targets.
    pub targets: Option<u64>,
    /// Targets that a hold or a closed window keeps from the release.
    pub blocked: Option<u64>,
    /// Targets of a paced stage that have checked since it opened, and have not been offered the release.
    pub online: Option<u64>,
    /// The size of the roster, if the current stage has one.
    pub admitted: Option<u64>,
}

impl Statuses {
    /// For the rollouts of a cluster.
    #[must_use]
    pub fn new(state: &tidegate_machine::State, now: Timestamp) -> Self {
        Self::of_catalog(state.catalog().clone(), state.trust().clone(), now)
    }

    /// For the rollouts of a catalog, which may be limited to some products.
    #[must_use]
    pub fn of_catalog(catalog: Catalog, trust: Trust, now: Timestamp) -> Self {
        let (recent_waits, restrictions) = Default::default();
        Self {
            catalog,
            trust,
            fleet_state: None,
            is_withheld: |_, _| false,
            revert_refusal: Box::new(|_, _| None),
            recent_waits,
            now,
            restrictions,
        }
    }

    /// Adds the device reports, which must be complete.
    #[must_use]
    pub fn with_fleet_state(self, fleet_state: &FleetState) -> Self {
        Self { fleet_state: Some(fleet_state.clone()), ..self }
    }

    /// Adds the rule by which a node withholds releases while reports cannot be recorded or judged.
    #[must_use]
    pub fn withholding(self, is_withheld: fn(&Catalog, &Release) -> bool) -> Self {
        Self { is_withheld, ..self }
    }

    /// Adds the rule by which agents that verify signatures refuse the revert of a withdrawn release.
    #[must_use]
    pub fn refusing_reverts(self, refusal: impl Fn(&Catalog, &Release) -> Option<String> + Send + Sync + 'static) -> Self {
        Self { revert_refusal: Box::new(refusal), ..self }
    }

    /// Adds the waits for statuses that are computed without the leader's current counters.
    #[must_use]
    pub fn with_recent_waits(self, recent_waits: RecentWaits) -> Self {
        Self { recent_waits, ..self }
    }

    /// The status of a release's rollout. `counters` are the leader's, if it has any.
    #[must_use]
    pub fn of<'a>(&'a self, release: &'a Release, counters: Option<&Counters>) -> Status<'a> {
        let is_active = release.rollout.state == RolloutState::Active;
        let has_passed = release.rollout.is_past_stages();
        let name = ObjectRef::Release(release.id.clone());
        let (open, stale): (Vec<_>, Vec<_>) = (self.trust.open_proposals(self.now).filter(|it| it.objects.contains(&name)))
            .partition(|it| it.command.as_ref().is_none_or(|command| rollback::refusal_of(&self.catalog, command).is_none()));
        let is_own = |it: &Proposal| matches!(&it.command, Some(Command::Rollback(it)) if it.release == release.id);
        let needs_rollback = open.is_empty() && release.rollout.revert_to.is_none();
        let mut status = Status {
            release,
            policy: policy_of(&self.catalog, &release.id),
            conditions: Vec::new(),
            counts: DeviceCounts::default(),
            held: counters
                .filter(|_| is_active || has_passed)
                .and_then(|counters| counters.held.clone())
                .or_else(|| release.rollout.held()),
            failing_slice: counters
                .and_then(|counters| counters.failing_slice.clone())
                .or_else(|| release.rollout.evidence.failed_test.as_ref()?.slice.clone().filter(|_| counters.is_none())),
            proposal: open.first().map(|it| it.id),
            stale_rollback: stale.iter().rfind(|it| is_own(it)).filter(|_| needs_rollback).map(|it| it.id),
            estimated_finish: None,
            as_of: self.now,
            catalog: &self.catalog,
            revert_refusal: (self.revert_refusal)(&self.catalog, release),
        };
        status.counts = self.counts(&status, counters);
        let mut conditions = offer::conditions(self, &status);
        conditions.extend(counters.filter(|counters| counters.waits.waitlist).map(|_| Condition::from(Cause::WaitlistOnline)));
        conditions.extend(counters.filter(|counters| counters.waits.offline).map(|_| Condition::from(Cause::DevicesOffline)));
        conditions.extend(self.stuck_slots(release).map(|hold| Cause::NoUpdateSlot.by(tidegate_model::ObjectRef::Hold(hold))));
        conditions.extend(self.refusal_by_agents(release).map(Condition::from));
        if let Some(held) = status.held.as_ref().filter(|_| has_passed) {
            conditions.push(Cause::of_held(held).into());
        }
        if is_active {
            let recent = || self.recent_waits.get(&release.id).filter(|(stage, _)| *stage == release.rollout.stage_index);
            let waits = counters.map(|counters| counters.waits).or_else(|| recent().map(|(_, waits)| *waits));
            conditions.extend(progress::conditions(self, &status, waits.unwrap_or_default()));
        }
        conditions.sort_by_key(|condition| condition.cause);
        conditions.dedup_by_key(|condition| condition.cause);
        let status = Status { conditions, ..status };
        let is_moving = status.state() == State::Running && !status.has(Cause::OutcomesInDoubt);
        let remaining = counters.and_then(|counters| counters.remaining).filter(|_| is_moving);
        let continues_at = status.window_opens_at().filter(|_| status.has(Cause::TargetsBlocked)).unwrap_or(self.now);
        Status { estimated_finish: remaining.map(|remaining| continues_at.plus(remaining)), ..status }
    }

    /// Whether its rollback has devices left, or has stopped and no newer release has been published for them.
    #[must_use]
    pub fn is_rolling_back(&self, release: &Release) -> bool {
        let has_devices = |fleet_state| rollbacks::has_devices_left(&self.catalog, fleet_state, release, self.now);
        release.next.is_none() && withdrawal::is_halted(&release.rollout) || self.fleet_state.as_ref().is_some_and(has_devices)
    }

    /// Whether devices fail on a completed release, and no gate is left to stop it.
    #[must_use]
    pub fn is_failing(&self, release: &Release) -> bool {
        self.fleet_state.as_ref().is_some_and(|fleet_state| crate::late::fails_unmonitored(&self.catalog, fleet_state, release))
    }

    /// Whether the latest release of a cohort has completed without a slice that its gate has stopped.
    #[must_use]
    pub fn leaves_slice_behind(&self, release: &Release) -> bool {
        let is_latest = release.rollout.state == RolloutState::Completed && release.next.is_none();
        is_latest && tidegate_machine::stopped_slices::holds(&self.catalog, &release.id).next().is_some()
    }

    /// Why agents that verify signatures refuse a release that is in progress, or is the latest of its cohort.
    #[must_use]
    pub fn refusal_by_agents(&self, release: &Release) -> Option<Cause> {
        let repository = self.trust.products.get(&release.product)?.repository.as_ref()?;
        let is_offered = match release.rollout.state {
            RolloutState::Completed => !tidegate_model::continuous::is_replaced(&self.catalog, release),
            state => state == RolloutState::Active,
        };
        let bundle = self.catalog.bundles().get(&release.bundle).filter(|_| is_offered && !release.disabled)?;
        if repository.expiries().iter().any(|(_, at)| *at <= self.now) {
            return Some(Cause::MetadataExpired);
        }
        repository.unsigned_file(&bundle.body).map(|_| Cause::FilesNotSigned)
    }

    /// Whether the device's latest outcome for the release is a success.
    #[must_use]
    pub fn has_succeeded(&self, release: &ReleaseId, device: &DeviceKey) -> bool {
        self.fleet_state.as_ref().and_then(|fleet_state| fleet_state.attempt(release, device)?.healthy_since()).is_some()
    }

    /// The hold with the update slots, if the release is on offer and its devices wait behind others that are down.
    #[must_use]
    pub fn stuck_slots(&self, release: &Release) -> Option<tidegate_model::HoldId> {
        let is_offered = matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed);
        crate::update_slots::stuck_hold(&self.catalog, self.fleet_state.as_ref().filter(|_| is_offered)?, release, self.now)
    }

    fn restrictions(&self) -> &Restrictions {
        self.restrictions.get_or_init(|| Restrictions::of(&self.catalog, self.fleet_state.as_ref(), self.now))
    }

    fn counts(&self, status: &Status<'_>, counters: Option<&Counters>) -> DeviceCounts {
        let rollout = &status.release.rollout;
        let by_stage = self.fleet_state.as_ref().map(|fleet_state| fleet_state.outcomes(&status.release.id));
        let total = self.fleet_state.as_ref().map(|fleet_state| fleet_state.total_outcomes(&status.release.id));
        let stage = match counters {
            Some(counters) => Some(counters.stage),
            None if !rollout.evidence.is_empty() => Some(rollout.evidence.stage),
            // A sequential test counts the devices of all stages.
            None if status.stage().is_some_and(Stage::has_test) => total,
            None => by_stage.map(|by_stage| by_stage.get(&Some(rollout.stage_index)).copied().unwrap_or_default()),
        };
        DeviceCounts {
            total,
            stage,
            targets: counters.map(|counters| counters.targets),
            blocked: counters.map(|counters| counters.blocked),
            online: counters.map(|counters| counters.online),
            admitted: tidegate_model::pacing::current_exposure(status.release, &status.policy)
                .filter(|exposure| exposure.needs_roster())
                .map(|_| tidegate_model::roster::size(rollout)),
        }
    }
}

impl Status<'_> {
    /// Why its devices cannot go back, if it is in trouble. This reads all releases.
    pub(crate) fn no_rollback(&self) -> Option<rollback::Refusal> {
        let is_in_trouble = self.release.linked
            && self.state() != State::Withdrawn
            && [Cause::GateFailed, Cause::Recalled, Cause::Failing, Cause::NoReports].into_iter().any(|cause| self.has(cause));
        let plan = || rollback::plan(self.catalog, self.release, rollback::Target::Default, false);
        (is_in_trouble || self.is_paused_for_rollback()).then(plan)?.err()
    }

    /// Whether a refused rollback has paused it, or another cohort has rolled its bundle back. Resuming it is then not what the
    /// operator wants.
    fn is_paused_for_rollback(&self) -> bool {
        let is_rolled_back = |it: &Release| it.bundle == self.release.bundle && withdrawal::rollback_since(&it.rollout).is_some();
        self.has(Cause::Paused)
            && (self.release.rollout.reason == rollback::PAUSED_FOR_ROLLBACK
                || self.release.next.is_none() && self.catalog.releases().values().any(|stored| is_rolled_back(&stored.body)))
    }

    /// When the maintenance window of its conditions opens, if that is closed.
    fn window_opens_at(&self) -> Option<Timestamp> {
        let ObjectRef::Hold(id) = self.conditions.iter().find(|it| it.cause == Cause::Window)?.object.as_ref()? else {
            return None;
        };
        let window = self.catalog.holds().get(id)?.body.window.as_ref()?;
        tidegate_eligibility::window_open_from(window, self.as_of).filter(|at| *at > self.as_of)
    }

    /// The slice that holds the rollout, if one does.
    fn held_slice(&self) -> Option<&str> {
        self.held.as_ref()?.slice.as_deref()
    }

    /// The condition that decides the state.
    #[must_use]
    pub fn main(&self) -> &Condition {
        self.conditions.first().expect("every lifecycle state has a condition")
    }

    /// The cause of the state.
    #[must_use]
    pub fn cause(&self) -> Cause {
        self.main().cause
    }

    /// The state.
    #[must_use]
    pub fn state(&self) -> State {
        // A failed gate pauses or withdraws, as the policy says.
        if self.release.rollout.state == RolloutState::RolledBack { State::Withdrawn } else { self.cause().state() }
    }

    /// Whether a cause applies, as the main one or not.
    #[must_use]
    pub fn has(&self, cause: Cause) -> bool {
        self.conditions.iter().any(|condition| condition.cause == cause)
    }

    /// Whether the devices that its stages admit are offered the release. If not, no device is; only an override can offer its bundle.
    #[must_use]
    pub fn is_offered(&self) -> bool {
        !self.cause().stops_offers()
    }

    /// Whether its gate has stopped it for a slice, and it goes on for the others. That needs attention until a newer release follows.
    #[must_use]
    pub fn has_stopped_slice(&self) -> bool {
        self.has(Cause::SliceStopped) && self.is_offered() && self.release.next.is_none()
    }

    /// Whether it is published, and neither completed nor withdrawn.
    #[must_use]
    pub fn is_in_progress(&self) -> bool {
        matches!(self.release.rollout.state, RolloutState::Active | RolloutState::Paused)
    }

    /// The outcomes of all stages. While a sequential test counts them, devices that went silent are among the failed ones.
    #[must_use]
    pub fn outcomes(&self) -> Option<Outcomes> {
        if self.is_in_progress() && self.stage().is_some_and(Stage::has_test) { self.counts.stage } else { self.counts.total }
    }

    /// The phase of the current stage of an ACTIVE rollout, whether it is offered or not.
    #[must_use]
    pub fn sub_status(&self) -> Option<SubStatus> {
        sub_status(self.release, self.as_of)
    }

    /// The current stage.
    #[must_use]
    pub fn stage(&self) -> Option<&Stage> {
        self.policy.stages.get(self.release.rollout.stage_index as usize)
    }

    /// The id of the object that a condition names.
    fn object_id<'c>(&'c self, condition: &'c Condition) -> &'c str {
        match &condition.object {
            Some(ObjectRef::Release(id)) => id.as_str(),
            Some(ObjectRef::Cohort(_, id)) => id.as_str(),
            Some(ObjectRef::Hold(id)) => id.as_str(),
            Some(ObjectRef::Override(id)) => id.as_str(),
            _ => self.release.id.as_str(), // Conditions name no other kind.
        }
    }
}
