//! What an ACTIVE rollout waits for.

use tidegate_eligibility::targets::{Installed, Targets};
use tidegate_machine::SubStatus;
use tidegate_machine::stages::{is_unconstrained, last_stage_has_passed, last_stage_is_for_everybody};
use tidegate_model::{Gate, ObjectRef, Release, Stage, Timestamp, Urgency, withdrawal};

use super::cause::{Cause, Condition};
use super::{AwaitedTargets, Status, Statuses, Waits};

/// At least one condition.
pub(super) fn conditions(inputs: &Statuses, status: &Status<'_>, waits: Waits) -> Vec<Condition> {
    let release = status.release;
    let has_passed = last_stage_has_passed(release, &status.policy, status.as_of);
    let has_open_gate = !has_passed && status.stage().and_then(Stage::automatic_gate).is_some();
    let flags = [
        (Cause::Critical, release.urgency != Urgency::Normal && !is_unconstrained(release, &status.policy, status.as_of)),
        (Cause::QueryUnavailable, waits.query && !has_passed),
        (Cause::MetricInDoubt, waits.metric && !has_passed),
        (Cause::OutcomesInDoubt, waits.doubtful && !has_passed),
        (Cause::Suspended, inputs.restrictions().suspended.contains(&release.id)),
        (Cause::UnauthenticatedReports, has_open_gate && inputs.trust.distrusts_gates(&release.product)),
    ];
    let mut conditions = vec![if has_passed { completion(status).into() } else { open_stage(status) }];
    conditions.extend(flags.into_iter().filter(|(_, applies)| *applies).map(|(cause, _)| Condition::from(cause)));
    conditions.extend(waits.targets.filter(|_| !has_passed).map(|targets| match targets {
        AwaitedTargets::Held => Cause::TargetsBlocked.into(),
        AwaitedTargets::Stranded => stranded(inputs, release).unwrap_or(Cause::TargetsBlocked.into()),
    }));
    // Only a hold stops offers. The recorded cause outlasts it by one controller round.
    let held = status.held.iter().filter(|_| !waits.query && !waits.metric).map(Cause::of_held);
    conditions.extend(held.filter(|cause| !cause.stops_offers()).map(Condition::from));
    conditions
        .extend(waits.resends_until.filter(|until| status.as_of < *until).map(|until| Cause::AwaitingResends.until(Some(until))));
    conditions
}

/// Names the release with the most stranded devices.
fn stranded(inputs: &Statuses, release: &Release) -> Option<Condition> {
    let targets = Targets::under(&inputs.catalog, release, std::iter::empty());
    let is_stranded = |runs| Installed::of(&inputs.catalog, runs).is_some_and(|installed| targets.is_stranded_on(installed));
    let running =
        inputs.fleet_state.as_ref()?.current_versions(&release.product).filter_map(|(runs, devices)| Some((devices, runs?)));
    let (_, most) = running.filter(|(_, runs)| is_stranded(*runs)).max()?;
    Some(Cause::TargetsStranded.by(ObjectRef::Release(most.clone())))
}

fn completion(status: &Status<'_>) -> Cause {
    let is_automatic = status.policy.auto_complete && last_stage_is_for_everybody(status.release, &status.policy, status.as_of);
    if is_automatic { Cause::Completing } else { Cause::AwaitingCompletion }
}

fn open_stage(status: &Status<'_>) -> Condition {
    let next_step = status.stage().and_then(|stage| status.release.next_step_at(&stage.exposure, status.as_of));
    match (status.sub_status(), status.stage().and_then(Stage::automatic_gate)) {
        (Some(SubStatus::AwaitingApproval), _) => Cause::AwaitingApproval.into(),
        (Some(SubStatus::Inconclusive), _) => Cause::Inconclusive.into(),
        (Some(SubStatus::WaitingDomain), _) => Cause::WaitingDomain.into(),
        (Some(SubStatus::Baking), Some(gate)) => Cause::Baking.until(bake_end(status, gate)),
        (Some(SubStatus::Running), _) if next_step.is_some() => Cause::Ramping.until(next_step),
        (_, Some(_)) => Cause::AwaitingOutcomes.into(),
        (_, None) => Cause::AwaitingAdvance.into(),
    }
}

/// The earliest end of a bake of the stage or its open cells. It is unknown during a freeze.
fn bake_end(status: &Status<'_>, gate: &Gate) -> Option<Timestamp> {
    let rollout = &status.release.rollout;
    let ends = status.open_domains().map(Some).chain([None]).filter_map(|domain| rollout.bake_ends_at(domain, gate.bake));
    ends.filter(|end| *end > status.as_of && rollout.frozen_since.is_none()).min()
}

impl Status<'_> {
    /// Whether it waits for the targets of a release whose rollback has stopped.
    pub(super) fn awaits_halted_rollback(&self) -> bool {
        let higher = self.catalog.releases().get(self.object_id(self.main())).filter(|_| self.cause() == Cause::TargetsStranded);
        higher.is_some_and(|stored| withdrawal::is_halted(&stored.body.rollout))
    }

    pub(super) fn open_domains(&self) -> impl Iterator<Item = &str> {
        self.release.rollout.cells.iter().filter(|(_, cell)| cell.holds_token()).map(|(domain, _)| domain.as_str())
    }
}
