//! The environments that a release is for, and the rule that a release for some of them supersedes none for others.

use std::collections::BTreeSet;

use tidegate_model::{
    Catalog, Cohort, Command, Exposure, Policy, Ppm, ProductId, Release, RolloutState, Stage, Transition, Verb, board,
    continuous, environment, policy_of,
};

use crate::edit::Edit;
use crate::rejection::Cause;
use crate::settings::SAFE_DEFAULTS;
use crate::stages;

/// The environment whose devices a cohort has, if that is its only rule.
#[must_use]
pub fn of_cohort(cohort: &Cohort) -> Option<&str> {
    let name = cohort.rules.first()?.attributes.get(environment::ATTRIBUTE)?.first()?;
    (cohort.rules == [environment::rule(name)]).then_some(name.as_str())
}

/// The environments of a product that have a cohort of their own.
pub fn with_cohorts<'c>(catalog: &'c Catalog, product: &'c ProductId) -> impl Iterator<Item = (&'c str, &'c Cohort)> {
    let cohorts = catalog.cohorts().values().map(|stored| &stored.body).filter(move |cohort| cohort.product == *product);
    cohorts.filter_map(|cohort| Some((of_cohort(cohort)?, cohort)))
}

/// The environments whose devices have been or will be offered the release; `None` if it is not limited to some.
#[must_use]
pub fn of_release(catalog: &Catalog, release: &Release) -> Option<BTreeSet<String>> {
    with_policy(catalog, release, &policy_of(catalog, &release.id))
}

/// Whether the release is for no environment but these.
#[must_use]
pub fn is_only_for(catalog: &Catalog, release: &Release, names: &BTreeSet<String>) -> bool {
    of_release(catalog, release).is_some_and(|own| own.is_subset(names))
}

/// Whether devices outside the environment `name` may have the release: it is for others too, or was until they got a cohort of their own.
#[must_use]
pub fn is_shared(catalog: &Catalog, release: &Release, name: &str) -> bool {
    let Some(mut others) = admitted(catalog, release, &policy_of(catalog, &release.id)) else { return true };
    let created = catalog.releases().get(&release.id).map(|stored| stored.created);
    let earlier = catalog.cohorts().values().filter(|it| it.body.product == release.product && Some(it.created) < created);
    let earlier = earlier.filter(|it| it.body.id != *board::without_board(catalog, &release.product, &release.cohort));
    earlier.filter_map(|it| of_cohort(&it.body)).chain([name]).for_each(|own| _ = others.remove(own));
    !others.is_empty()
}

fn with_policy(catalog: &Catalog, release: &Release, policy: &Policy) -> Option<BTreeSet<String>> {
    let mut names = admitted(catalog, release, policy)?;
    // Their devices have left the release's cohort.
    let others = with_cohorts(catalog, &release.product)
        .filter(|(_, it)| it.id != *board::without_board(catalog, &it.product, &release.cohort));
    others.for_each(|(name, _)| _ = names.remove(name));
    Some(names)
}

/// The environments that its cohort or its stages name.
fn admitted(catalog: &Catalog, release: &Release, policy: &Policy) -> Option<BTreeSet<String>> {
    let (product, rollout) = (&release.product, &release.rollout);
    let cohort = catalog.cohorts().get(&(product.clone(), board::without_board(catalog, product, &release.cohort).clone()));
    if let Some(name) = cohort.and_then(|cohort| of_cohort(&cohort.body)) {
        return Some(BTreeSet::from([name.to_owned()]));
    }
    let is_past_stages =
        release.next.is_some() && rollout.state != RolloutState::RolledBack && !continuous::is_overtaken(release, policy);
    if rollout.was_completed || is_past_stages || stages::is_opened_by_urgency(release, policy) {
        return None;
    }
    // The stages after a failed gate do not open.
    let count = if rollout.gate_failed { rollout.stage_index as usize + 1 } else { policy.stages.len() };
    let mut names = BTreeSet::new();
    for stage in policy.stages.iter().take(count).filter(|stage| !admits_nobody(stage)) {
        names.extend(stage.selector.attributes.get(environment::ATTRIBUTE)?.iter().cloned());
    }
    Some(names)
}

fn admits_nobody(stage: &Stage) -> bool {
    matches!(stage.exposure, Exposure::Percent { share, .. } if share == Ppm::NOBODY)
}

/// Fails if the command, which `edit` has executed, supersedes a release that is also for other environments than its successor.
pub(crate) fn check_supersede(edit: &Edit, command: &Command) -> Result<(), Cause> {
    let catalog = edit.before();
    for part in command.parts().iter().filter(|_| edit.settings.cluster_version >= SAFE_DEFAULTS) {
        let Command::Transition(Transition { release: id, verb: Verb::Publish { supersede: true, .. }, .. }) = part else {
            continue;
        };
        let Some(new) = edit.release(id) else { continue };
        let Some(names) = with_policy(catalog, &new.body, &edit.policy_of(&new.body).body) else { continue };
        let is_superseded = |before: &&Release| {
            before.rollout.state != RolloutState::RolledBack
                && edit.release(&before.id).is_some_and(|after| {
                    (after.body.rollout.state, &*after.body.rollout.reason) == (RolloutState::RolledBack, stages::SUPERSEDED)
                })
        };
        let cohort = crate::index::cohort_of(&new.body);
        let earlier = edit.index().releases(&cohort).filter_map(|id| Some(&catalog.releases().get(id)?.body));
        if let Some(Release { id: other, .. }) = earlier.filter(is_superseded).find(|it| !is_only_for(catalog, it, &names)) {
            let why = format!(
                "{other} is for other environments too. Nothing was changed. Deploy this version to those first, or end it for all \
                 of them: tidegate rollout withdraw {other}"
            );
            return Err(Cause::IllegalStep { release: id.clone(), step: "supersede", why: why.into() });
        }
    }
    Ok(())
}
