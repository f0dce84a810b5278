//! Keeps a version that has failed on some devices from others, unless the command acknowledges the failure.

use tidegate_model::{
    Bundle, BundleId, Catalog, Command, ObjectRef, Override, OverrideId, Policy, ProductId, Release, ReleaseId, Spec, Stage,
    Transition, Urgency, Verb, VersionText, withdrawal,
};

use crate::edit::Edit;
use crate::rejection::{Cause, Code};
use crate::settings::SAFE_DEFAULTS;

/// The command with an acknowledgement of the failures of its versions. One that can offer no version stays as it is.
#[must_use]
pub fn acknowledged(command: Command) -> Command {
    let can_offer = |part: &Command| matches!(part, Command::Transition(_) | Command::Apply(_) | Command::Merge(_));
    if command.parts().iter().any(can_offer) {
        Command::Batch([command.parts(), &[Command::Acknowledge]].concat())
    } else {
        command
    }
}

/// Fails if the command, which `edit` has executed, offers a failed version to more devices without acknowledging that.
pub(crate) fn check(edit: &Edit, command: &Command) -> Result<(), Cause> {
    let (mut offers, mut accepted) = (Vec::new(), Vec::new());
    for part in command.parts() {
        match part {
            Command::Acknowledge => return Ok(()),
            Command::Transition(Transition { release, verb, .. }) => match verb {
                Verb::Resume { acknowledge: true } => accepted.push(release),
                Verb::Publish { .. } | Verb::Promote { .. } => offers.push(Offer::ToOthers(release)),
                Verb::Advance { .. } | Verb::Complete | Verb::Resume { .. } => offers.push(Offer::ToOwnTargets(release)),
                Verb::Enable if was_disabled(edit.before(), release) => offers.push(Offer::ToOwnTargets(release)),
                Verb::Enable | Verb::Pause | Verb::Withdraw { .. } | Verb::Disable | Verb::Discard => {}
                Verb::Approve { .. } | Verb::Clear { .. } => {}
            },
            Command::Apply(_) | Command::Merge(_) => {
                offers.extend(part.documents().filter_map(|document| of_spec(edit, &document.spec)))
            }
            _ => {} // No other command publishes or widens a release.
        }
    }
    require_none(edit, &offers, &accepted)
}

/// Fails if the trigger of a draft would publish a failed version. A follower's copy shares the fate of its origin instead.
pub(crate) fn check_trigger(edit: &Edit, draft: &Release) -> Result<(), Cause> {
    if is_copy(edit, draft) { Ok(()) } else { require_none(edit, &[Offer::ToOthers(&draft.id)], &[]) }
}

/// A version that reaches more devices.
enum Offer<'a> {
    /// A release reaches those that it was meant for. Its own gate is the operator's to override.
    ToOwnTargets(&'a ReleaseId),
    /// The version of a release gains targets.
    ToOthers(&'a ReleaseId),
    /// An override pins devices to it.
    Pin(&'a OverrideId),
}

fn of_spec<'a>(edit: &Edit, spec: &'a Spec) -> Option<Offer<'a>> {
    let published = |id| edit.before().releases().get(id).map(|stored| &stored.body).filter(|release| release.linked);
    match spec {
        Spec::Release(spec) => {
            let after = edit.release(&spec.id).filter(|release| release.body.linked)?;
            match published(&spec.id) {
                None => (!is_copy(edit, &after.body)).then_some(Offer::ToOthers(&spec.id)),
                Some(before) => {
                    let is_more_urgent = before.urgency != after.body.urgency && after.body.urgency != Urgency::Normal;
                    (is_more_urgent || before.disabled && !after.body.disabled).then_some(Offer::ToOwnTargets(&spec.id))
                }
            }
        }
        Spec::Policy(Policy { release, .. }) => {
            let before = tidegate_model::policy_of(edit.before(), &published(release)?.id);
            let after = edit.policy(release)?;
            let is_same = |(old, new): (&Stage, &Stage)| (&old.selector, &old.exposure) == (&new.selector, &new.exposure);
            if after.body.stages.len() > before.stages.len() {
                Some(Offer::ToOthers(release))
            } else {
                (!before.stages.iter().zip(&after.body.stages).all(is_same)).then_some(Offer::ToOwnTargets(release))
            }
        }
        Spec::Override(spec) => {
            let (before, after) =
                (edit.before().overrides().get(&spec.id), edit.stored::<Override>(&ObjectRef::Override(spec.id.clone()))?);
            let is_same = before.is_some_and(|it| (&it.body.bundle, &it.body.target) == (&after.body.bundle, &after.body.target));
            (!is_same).then_some(Offer::Pin(&spec.id))
        }
        _ => None, // No other kind offers a version.
    }
}

fn require_none(edit: &Edit, offers: &[Offer<'_>], accepted: &[&ReleaseId]) -> Result<(), Cause> {
    if offers.is_empty() || edit.settings.cluster_version < SAFE_DEFAULTS {
        return Ok(());
    }
    let build_of = |id: &ReleaseId| {
        let release = &edit.release(id)?.body;
        Some(Build::of(&edit.bundle(&release.bundle)?.body, Some(release)))
    };
    let accepted = Vec::from_iter(accepted.iter().filter_map(|id| build_of(id)));
    let offers = Vec::from_iter(offers.iter().filter_map(|offer| match *offer {
        Offer::ToOwnTargets(id) | Offer::ToOthers(id) => Some((offer, ObjectRef::Release(id.clone()), build_of(id)?)),
        Offer::Pin(id) => {
            let name = ObjectRef::Override(id.clone());
            let build = Build::of(&edit.bundle(&edit.stored::<Override>(&name)?.body.bundle)?.body, None);
            Some((offer, name, build))
        }
    }));
    let catalog = edit.before();
    for failed in catalog.releases().values().map(|stored| &stored.body) {
        let Some((failure, bundle)) = failure_of(failed).and_then(|it| Some((it, catalog.bundles().get(&failed.bundle)?))) else {
            continue;
        };
        let own = Build::of(&bundle.body, Some(failed));
        let is_own = |offer: &Offer<'_>| matches!(offer, Offer::ToOwnTargets(id) if **id == failed.id);
        if let Some((_, name, _)) = offers.iter().find(|(offer, _, build)| own.is_same(build) && !is_own(offer))
            && !accepted.iter().any(|build| own.is_same(build))
        {
            let rule = format!(
                "its version has failed: {0} {failure}. Nothing was changed; see `tidegate rollout status {0}`. \
                 If the version is not the cause, repeat the command with --acknowledge",
                failed.id
            );
            return Err(Cause::guard(Code::GateNotAcknowledged, name.clone(), rule));
        }
    }
    Ok(())
}

/// How the release has failed. A rollback counts, because it ends the hold or precedes the verdict that would.
#[must_use]
pub fn failure_of(Release { rollout, .. }: &Release) -> Option<&'static str> {
    if rollout.gate_failed {
        Some("was stopped by its gate")
    } else if rollout.held().is_some_and(|held| held.is_for_silence()) {
        Some("is held, because its devices have gone silent")
    } else {
        withdrawal::rollback_since(rollout).map(|_| "was rolled back")
    }
}

/// What fails as one. A version can have several bundles, such as one for each board.
struct Build {
    product: ProductId,
    bundle: BundleId,
    version: Option<VersionText>,
}

impl Build {
    fn of(bundle: &Bundle, release: Option<&Release>) -> Self {
        let version = release.and_then(|it| it.version.as_ref()).or(bundle.version.as_ref());
        Self { product: bundle.product.clone(), bundle: bundle.id.clone(), version: version.cloned() }
    }

    fn is_same(&self, other: &Self) -> bool {
        self.bundle == other.bundle
            || self.version.is_some() && (&self.product, &self.version) == (&other.product, &other.version)
    }
}

fn was_disabled(catalog: &Catalog, id: &ReleaseId) -> bool {
    catalog.releases().get(id).is_some_and(|stored| stored.body.linked && stored.body.disabled)
}

fn is_copy(edit: &Edit, release: &Release) -> bool {
    let origin = release.id.as_str().strip_suffix(&format!("@{}", release.cohort));
    let origin = origin.and_then(|id| edit.before().releases().get(id));
    origin.is_some_and(|origin| origin.body.linked && origin.body.bundle == release.bundle)
}
