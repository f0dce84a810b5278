//! Recognizes retries. After its first write, an intent has another plan, so the state machine cannot tell by the command.

use tidegate_model::{Catalog, ObjectRef, Release, ReleaseId, Transition, Verb};
use tidegate_proto::types::v1 as types;

use super::{Intent, Plan};

/// The release of the intent, if the write with this `outcome` has carried it out. `plan` is the intent's current plan.
pub fn done_by(intent: &Intent, plan: &Plan, outcome: &types::Outcome, catalog: &Catalog) -> Option<ReleaseId> {
    let release = |object: &types::ObjectOutcome| match ObjectRef::try_from(object.object.clone()?).ok()? {
        ObjectRef::Release(id) | ObjectRef::Policy(id) => Some((&catalog.releases().get(&id)?.body, object.effect())),
        _ => None, // No other kind names a release.
    };
    let is_done = |(release, effect): &(&Release, types::Effect)| match intent {
        Intent::Release(_) => plan.command.is_none() && release.id == plan.release,
        Intent::Transition(Transition { verb: Verb::Promote { new_id, .. }, .. }) => {
            *effect == types::Effect::Created
                && (&release.cohort, &release.bundle) == (&plan.cohort, &plan.bundle)
                && new_id.as_ref().is_none_or(|id| *id == release.id)
        }
        // Only an insertion has more than the transition in its command.
        Intent::Transition(Transition { verb, .. }) => {
            matches!(verb, Verb::Publish { insert_unphased: true, .. }) && release.id == plan.release && release.next.is_some()
        }
    };
    outcome.objects.iter().filter_map(release).find(is_done).map(|(release, _)| release.id.clone())
}
