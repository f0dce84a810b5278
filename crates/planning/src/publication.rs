//! Warns about writes that skip a gate or strand devices. It applies to every API, since only the command
//! and the catalog are read.

use std::collections::BTreeSet;

use tidegate_controller::status::Cause;
use tidegate_eligibility::{counts_as_required, missed_by_revert};
use tidegate_machine::promotion::first_gate;
use tidegate_machine::rollback::last_healthy;
use tidegate_model::{
    BundleId, BundleState, Catalog, CohortId, Command, Exposure, ObjectRef, OverrideId, Policy, Release, ReleaseId, RolloutState,
    Spec, StageState, Trigger, Updater, Verb, pacing, stage_of,
};
use tidegate_proto::types::v1 as types;

use crate::graph;
use crate::protocol_gaps::{self, Gap};
use crate::release::Target;
use crate::stranding::stranded_version;

/// What a command publishes, now or by a trigger.
#[derive(Debug, Default)]
pub struct Publications(BTreeSet<Subject>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Published(ReleaseId),
    Reverted(ReleaseId),
    Advanced(ReleaseId),
    /// Its sequential test has no verdict yet.
    Skipped(ReleaseId),
    /// The same for its last stage, unless the command adds others.
    SkippedLast(ReleaseId),
    /// Known before the command is executed.
    Warned(Warning),
    /// It is published, and gains stages.
    Widened(ReleaseId),
    Adopted(ReleaseId),
    Triggered(ReleaseId),
    Recalled(BundleId),
    /// Its notes or install mode may have changed.
    Described(ReleaseId),
}

/// A way in which an operator bypasses stages, or a revert or a recall strands devices.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Warning {
    #[error(
        "devices of cohort {1} that run {0} stay on it: that cohort has no copy of the revert target. Revert the original to a release that it has a copy of with `rollout withdraw --revert-to`, or add an override"
    )]
    CopyNotReverted(ReleaseId, CohortId),
    #[error(
        "advancing ends the pacing of {0}: all targets of the stage are offered it at once, so its gate may pause it too late for them"
    )]
    PacingEnded(ReleaseId),
    #[error("this skips the last gate of {0}, so the rollout finishes before its devices have proven it")]
    LastGateSkipped(ReleaseId),
    #[error("this skips the remaining gates of {0}: all devices are offered it at once, without a verdict")]
    GatesSkipped(ReleaseId),
    #[error(
        "most devices that installed {1} have stopped checking, and its gate cannot tell whether it is the cause; see `tidegate rollout status {1}`"
    )]
    DevicesOffline(ReleaseId, ReleaseId),
    #[error("the pacing of {0} has ended, so resuming offers it to all targets of the stage at once")]
    ResumedUnpaced(ReleaseId),
    #[error("this skips the gate of {0}, although {1} of {2} devices that tried it have failed")]
    FailuresSkipped(ReleaseId, u64, u64),
    #[error("this overrides the hold of {0}: {cause}", cause = describe(*.1))]
    HoldOverridden(ReleaseId, Cause),
    #[error("override {0} keeps these machines on {1}, even from a higher version, until a later request names them")]
    Pinned(OverrideId, BundleId),
    #[error(
        "{0} is a required release, so devices below it get no further update in cohort {1}. If they can skip it, set `required: false` on it"
    )]
    RequiredRecalled(ReleaseId, CohortId),
    #[error(
        "devices with versions such as {1} could reach later releases only through {0}, and now get no update. Widen the `version_requirement` of a later release, or insert one that accepts them"
    )]
    StepRecalled(ReleaseId, String),
    #[error("{0} cannot be rolled back to {1} after this recall; see `tidegate rollback --dry-run` for another target")]
    RollbackTargetRecalled(ReleaseId, ReleaseId),
    #[error("{} clients {}", .1.as_str(), .2)]
    NotExpressible(ReleaseId, Updater, Gap),
}

impl Publications {
    /// Reads a command before it is executed.
    pub fn of(command: &Command, before: &Catalog) -> Self {
        let subject = |spec: &Spec| match spec {
            Spec::Release(release) if release.adopt => Some(Subject::Adopted(release.id.clone())),
            Spec::Release(release) => Some(Subject::Described(release.id.clone())),
            Spec::Policy(policy) if matches!(policy.trigger, Trigger::After(_)) => {
                Some(Subject::Triggered(policy.release.clone()))
            }
            Spec::Policy(policy) if gains_stages(before, policy) => Some(Subject::Widened(policy.release.clone())),
            Spec::Bundle(bundle) if bundle.state == BundleState::Recalled => Some(Subject::Recalled(bundle.id.clone())),
            _ => None, // Nothing else leads to a publication.
        };
        let mut subjects = BTreeSet::new();
        for part in command.parts() {
            match part {
                Command::Apply(_) | Command::Merge(_) => {
                    subjects.extend(part.documents().filter_map(|document| subject(&document.spec)))
                }
                Command::Transition(step) => {
                    subjects.extend(of_transition(before, &step.release, &step.verb).into_iter().flatten())
                }
                _ => {} // Likewise.
            }
        }
        let recalled = subjects.iter().filter_map(|it| if let Subject::Recalled(bundle) = it { Some(bundle) } else { None });
        let lost = Vec::from_iter(recalled.flat_map(|bundle| lost_rollback_targets(before, bundle)));
        subjects.extend(lost.into_iter().map(Subject::Warned));
        Self(subjects)
    }

    /// The warnings about failures that a skipped gate has not judged. Most commands do not call `evidence`.
    pub fn skipped_failures(&self, evidence: impl Fn() -> tidegate_fleet::FleetState) -> impl Iterator<Item = Warning> {
        self.0.iter().filter_map(move |subject| {
            let Subject::Skipped(id) = subject else { return None };
            let (failed, tried) =
                evidence().outcomes(id).values().fold((0, 0), |sum, it| (sum.0 + it.failed, sum.1 + it.attempted));
            (failed > 0).then(|| Warning::FailuresSkipped(id.clone(), failed, tried))
        })
    }

    /// The warnings about a bundle that goes to more devices, while most of those that have it are `offline`.
    pub fn offline_devices(&self, after: &Catalog, offline: &[ReleaseId]) -> impl Iterator<Item = Warning> {
        let bundle = |id: &ReleaseId| after.releases().get(id).map(|stored| &stored.body.bundle);
        self.0.iter().filter_map(move |subject| {
            let (Subject::Published(id) | Subject::Widened(id)) = subject else { return None };
            let other = offline.iter().find(|other| bundle(other).is_some_and(|other| Some(other) == bundle(id)))?;
            Some(Warning::DevicesOffline(id.clone(), other.clone()))
        })
    }

    /// The warnings, given the command's outcome and the catalog after it. Applying an unchanged manifest has none.
    pub fn warnings(&self, outcome: &types::Outcome, after: &Catalog) -> BTreeSet<Warning> {
        if self.0.is_empty() {
            return BTreeSet::new();
        }
        let named = |effect: types::Effect| -> BTreeSet<ObjectRef> {
            let objects = outcome.objects.iter().filter(|object| object.effect() == effect);
            objects.filter_map(|object| object.object.clone()?.try_into().ok()).collect()
        };
        let (created, changed) = (named(types::Effect::Created), named(types::Effect::Changed));
        let is_written = |name: ObjectRef| created.contains(&name) || changed.contains(&name);
        let is_new = |release: &Release| created.contains(&ObjectRef::Release(release.id.clone()));
        let find = |id: &ReleaseId| after.releases().get(id).map(|stored| &stored.body);
        // Adopting the history of a cohort only records what its devices are offered already.
        let extends_graph = |release: &&Release| {
            release.next.is_none()
                && is_new(release)
                && target(after, release).is_some_and(|target| !graph::published(after, &target).into_iter().all(is_new))
        };
        let warnings = |subject: &Subject| match subject {
            // By the time of a retry, a gated rollout may have ended.
            Subject::Published(id) => {
                let has_ended =
                    |release: &Release| release.rollout.was_completed || release.rollout.state == RolloutState::RolledBack;
                Some(offer_gaps(after, find(id).filter(|it| it.linked && !(has_ended(it) && has_gate(after, it)))?))
            }
            Subject::Reverted(id) => Some(
                missed_by_revert(after, id)
                    .into_iter()
                    .map(|(release, cohort)| Warning::CopyNotReverted(release, cohort))
                    .collect(),
            ),
            Subject::Described(id) => {
                Some(offer_gaps(after, find(id).filter(|it| it.linked && changed.contains(&ObjectRef::Release(it.id.clone())))?))
            }
            Subject::Warned(warning) => Some(vec![warning.clone()]),
            Subject::Skipped(_) | Subject::Widened(_) => None,
            Subject::SkippedLast(id) => {
                (find(id)?.rollout.stage_state == StageState::Passed).then(|| vec![Warning::LastGateSkipped(id.clone())])
            }
            Subject::Advanced(id) => {
                let stages = find(id)?.rollout.passed.iter().zip(&after.policies().get(id)?.body.stages);
                let mut opened = stages.rev().map(|(passed, stage)| (passed.exposure == Exposure::All).then_some(stage));
                let stage = opened.next()?.filter(|stage| pacing::is_paced(stage))?;
                let was_open = opened.flatten().any(|earlier| earlier.selector.covers(&stage.selector));
                (!was_open).then(|| vec![Warning::PacingEnded(id.clone())])
            }
            Subject::Recalled(bundle) => is_written(ObjectRef::Bundle(bundle.clone())).then(|| {
                let releases = after.releases().values().map(|stored| &stored.body);
                releases.filter(|it| it.bundle == *bundle && it.linked).filter_map(|it| of_recalled(after, it)).collect()
            }),
            Subject::Adopted(id) => Some(offer_gaps(after, find(id).filter(extends_graph)?)),
            Subject::Triggered(id) => {
                Some(offer_gaps(after, find(id).filter(|draft| !draft.linked && is_written(ObjectRef::Policy(id.clone())))?))
            }
        };
        self.0.iter().filter_map(warnings).flatten().collect()
    }
}

impl From<&Warning> for types::Warning {
    fn from(warning: &Warning) -> Self {
        let (code, object) = match warning.clone() {
            Warning::CopyNotReverted(id, _) => ("COPY_NOT_REVERTED", ObjectRef::Release(id)),
            Warning::PacingEnded(id) | Warning::ResumedUnpaced(id) => ("PACING_ENDED", ObjectRef::Release(id)),
            Warning::LastGateSkipped(id) | Warning::GatesSkipped(id) => ("LAST_GATE_SKIPPED", ObjectRef::Release(id)),
            Warning::DevicesOffline(id, _) => ("DEVICES_OFFLINE", ObjectRef::Release(id)),
            Warning::FailuresSkipped(id, ..) => ("FAILURES_SKIPPED", ObjectRef::Release(id)),
            Warning::HoldOverridden(id, _) => ("HOLD_OVERRIDDEN", ObjectRef::Release(id)),
            Warning::RequiredRecalled(id, _) => ("REQUIRED_RELEASE_RECALLED", ObjectRef::Release(id)),
            Warning::StepRecalled(id, _) => ("UPGRADE_PATH_RECALLED", ObjectRef::Release(id)),
            Warning::RollbackTargetRecalled(id, _) => ("ROLLBACK_TARGET_RECALLED", ObjectRef::Release(id)),
            Warning::NotExpressible(id, ..) => ("NOT_EXPRESSIBLE", ObjectRef::Release(id)),
            Warning::Pinned(id, _) => ("MACHINES_PINNED", ObjectRef::Override(id)),
        };
        Self { code: code.to_owned(), object: Some((&object).into()), message: warning.to_string() }
    }
}

/// The warnings about a release that is published, or about to be.
fn offer_gaps(catalog: &Catalog, release: &Release) -> Vec<Warning> {
    protocol_gaps::of(catalog, release).map(|(updater, gap)| Warning::NotExpressible(release.id.clone(), updater, gap)).collect()
}

/// The warning about the devices that cannot get past a recalled release.
fn of_recalled(catalog: &Catalog, release: &Release) -> Option<Warning> {
    if counts_as_required(release) {
        return Some(Warning::RequiredRecalled(release.id.clone(), release.cohort.clone()));
    }
    Some(Warning::StepRecalled(release.id.clone(), stranded_version(catalog, release)?.to_string()))
}

fn of_transition(before: &Catalog, id: &ReleaseId, verb: &Verb) -> Vec<Option<Subject>> {
    let (hold, left) = (|| overridden_hold(before, id).map(Subject::Warned), || stages_to_judge(before, id).unwrap_or(0));
    let rollout = || before.releases().get(id).map(|stored| &stored.body.rollout);
    match verb {
        Verb::Publish { .. } => vec![Some(Subject::Published(id.clone()))],
        Verb::Withdraw { revert_to: Some(_), .. } => vec![Some(Subject::Reverted(id.clone()))],
        Verb::Advance { .. } if rollout().is_some_and(|it| it.is_closed() && it.is_past_stages()) => vec![hold()],
        Verb::Advance { domain: None } if rollout().is_some_and(|it| it.late_pacing.is_some()) => {
            vec![Some(Subject::Warned(Warning::PacingEnded(id.clone()))), hold()]
        }
        Verb::Advance { domain: None } => {
            let last = (left() == 1).then(|| Subject::SkippedLast(id.clone()));
            vec![Some(Subject::Advanced(id.clone())), hold(), skipped_gate(before, id), last]
        }
        Verb::Complete => {
            let remaining = (left() > 0).then(|| Subject::Warned(Warning::GatesSkipped(id.clone())));
            vec![hold(), skipped_gate(before, id), remaining]
        }
        Verb::Resume { .. } => vec![unpaced_resume(before, id).map(Subject::Warned)],
        _ => Vec::new(), // No other verb admits or strands devices.
    }
}

fn gains_stages(before: &Catalog, policy: &Policy) -> bool {
    before.releases().get(&policy.release).is_some_and(|stored| stored.body.linked)
        && before.policies().get(&policy.release).is_some_and(|stored| stored.body.stages.len() < policy.stages.len())
}

fn unpaced_resume(before: &Catalog, id: &ReleaseId) -> Option<Warning> {
    let (release, policy) = (&before.releases().get(id)?.body, &before.policies().get(id)?.body);
    let is_unpaced = pacing::current_exposure(release, policy) == Some(&Exposure::All);
    let is_paced_stage = policy.stages.get(release.rollout.stage_index as usize).is_some_and(pacing::is_paced);
    (release.rollout.state == RolloutState::Paused && is_paced_stage && is_unpaced).then(|| Warning::ResumedUnpaced(id.clone()))
}

fn skipped_gate(before: &Catalog, release: &ReleaseId) -> Option<Subject> {
    let body = &before.releases().get(release)?.body;
    (stage_of(before, body)?.has_test() && body.rollout.evidence.is_empty()).then(|| Subject::Skipped(release.clone()))
}

/// How many stages have not passed, if the last has a sequential test that would decide by itself.
fn stages_to_judge(before: &Catalog, release: &ReleaseId) -> Option<usize> {
    let (rollout, stages) = (&before.releases().get(release)?.body.rollout, &before.policies().get(release)?.body.stages);
    stages.last()?.automatic_gate().filter(|gate| gate.sequential_test.is_some())?;
    stages.len().checked_sub(rollout.passed.len())
}

/// It omits the stored message, whose counts are from the start of the hold.
fn overridden_hold(before: &Catalog, release: &ReleaseId) -> Option<Warning> {
    Some(Warning::HoldOverridden(release.clone(), Cause::of_held(&before.releases().get(release)?.body.rollout.held()?)))
}

fn describe(cause: Cause) -> &'static str {
    match cause {
        Cause::NoDevices => "no known device matches it",
        Cause::NoOffers => "no device has been offered it",
        Cause::NoReports => "devices have not finished the update, or have stopped checking since",
        Cause::DownloadErrors => "devices cannot download it",
        Cause::TooFewSuccesses => "its gate has too little evidence",
        Cause::ReportsRefused => "the cluster refuses the reports of devices",
        Cause::QueryUnavailable => "its Prometheus query returns no data, or cannot be run",
        other => other.as_str(), // No other cause is that of a hold.
    }
}

/// The releases that a rollback would take to a bundle which is about to be recalled: the latest ones, and those that follow it.
fn lost_rollback_targets(before: &Catalog, bundle: &BundleId) -> Vec<Warning> {
    let Some(stored) = before.bundles().get(bundle).filter(|it| it.body.state != BundleState::Recalled) else {
        return Vec::new();
    };
    let published = || before.releases().values().map(|it| &it.body).filter(|it| it.product == stored.body.product && it.linked);
    let next = published().filter(|it| it.bundle == *bundle).filter_map(|it| {
        tidegate_model::continuous::successors(before, it).find(|later| later.rollout.state != RolloutState::RolledBack)
    });
    let lost = |release: &Release| {
        let target = last_healthy(before, release).filter(|target| target.bundle == *bundle)?;
        Some(Warning::RollbackTargetRecalled(release.id.clone(), target.id.clone()))
    };
    published().filter(|it| it.next.is_none()).chain(next).filter_map(lost).collect()
}

fn has_gate(catalog: &Catalog, release: &Release) -> bool {
    catalog.policies().get(&release.id).is_some_and(|policy| first_gate(&policy.body.stages).is_some())
}

fn target(catalog: &Catalog, release: &Release) -> Option<Target> {
    Target::existing(&catalog.products().get(&release.product)?.body, Some(release.cohort.clone()))
}
