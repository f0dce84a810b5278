//! Deployments to some devices: widening a release, and giving an environment a cohort of its own.
//!
//! Only the latest release of a cohort can be limited. So two environments can be on different versions, each with its own rollout,
//! only if each has a cohort.

use tidegate_machine::copy_name;
use tidegate_machine::stages::{current_stage, last_stage_has_passed};
use tidegate_model::{
    Basis, Catalog, Cohort, CohortId, DefaultPolicy, Exposure, HoldScope, Policy, Ppm, Release, ReleaseId, ReleaseSpec,
    RolloutState, Selector, Spec, Stage, Timestamp, Version, VersionText, continuous, environment,
};

use crate::graph;
use crate::release::{self, Target};

/// The exposure of a stage that was passed without evidence. Devices that it selects later must not get the release.
pub(crate) const SKIPPED: Exposure = Exposure::Percent { share: Ppm::NOBODY, basis: Basis::Hash };

/// The most releases with which the cohort of an environment starts.
const COPIES_MAX: usize = 10;

/// The cohort of one environment.
pub struct Environment {
    /// The product and that cohort.
    pub target: Target,
    /// The conditions of the selector besides the environment.
    pub selector: Selector,
    /// If the cohort is new: itself, and completed copies of the releases that its devices run or can go back to.
    pub new_objects: Vec<Spec>,
}

/// The cohort for a deployment to `env=NAME`; `None` if it belongs in `default`. The cohort is created when the default cohort
/// cannot take `version` without withdrawing a release that other devices need, or that has finished.
pub fn environment(
    catalog: &Catalog,
    default: &Target,
    selector: &Selector,
    version: &VersionText,
    now: Timestamp,
) -> Option<Environment> {
    let mut selector = selector.clone();
    let names = selector.attributes.remove(environment::ATTRIBUTE).filter(|names| names.len() == 1)?;
    let name = CohortId::new(names.first()?).ok();
    let rule = environment::rule(names.first()?);
    let target = |cohort: &CohortId| Target { cohort: cohort.clone(), is_default_cohort: false, ..default.clone() };
    let cohorts = || catalog.cohorts().values().map(|stored| &stored.body).filter(|cohort| cohort.product == default.product);
    if let Some(own) = cohorts().find(|cohort| cohort.id != default.cohort && cohort.rules == std::slice::from_ref(&rule)) {
        return Some(Environment { target: target(&own.id), selector, new_objects: Vec::new() });
    }
    let name = name.filter(|name| cohorts().all(|cohort| cohort.id != *name))?;
    let source = cohorts().find(|cohort| cohort.id == default.cohort)?;
    let latest = graph::constrained_latest(catalog, default, now)?;
    let policy = graph::policy(catalog, &latest.id);
    let is_finished = latest.rollout.state == RolloutState::Active && last_stage_has_passed(latest, &policy, now);
    let is_own_rollout = !is_finished && current_stage(latest, &policy).is_some_and(|stage| rule.covers(&stage.selector));
    let exists = catalog.releases().contains_key(&default.release_id(version).ok()?);
    if exists || is_own_rollout || !can_leave(catalog, default, source) {
        return None;
    }
    let target = target(&name);
    let copies = copy_path(&offered_to(catalog, default, latest, &rule), &target, version)?;
    let entry_release = copies.first().filter(|_| source.entry_release.is_some()).map(|oldest| oldest.id.clone());
    let cohort = Cohort { id: name, rules: vec![rule], entry_release, ..source.clone() };
    let new_objects =
        [Spec::Cohort(cohort)].into_iter().chain(copies.into_iter().map(|copy| Spec::Release(Box::new(copy)))).collect();
    Some(Environment { target, selector, new_objects })
}

/// The ID of a version's release: that of a copy which an environment's cohort started with, or else the default one. If that does not
/// exist, and the version's bundle has come into the cohort under another ID, as by a promotion, it is that one.
pub(crate) fn release_id(catalog: &Catalog, target: &Target, version: &VersionText) -> Result<ReleaseId, release::Error> {
    let cohort = environment::parent(catalog, &target.product, &target.cohort)
        .and_then(|_| catalog.cohorts().get(&(target.product.clone(), target.cohort.clone())));
    let first = cohort.and_then(|cohort| {
        let mut initial =
            catalog.releases().values().filter(|stored| stored.created.config_version == cohort.created.config_version);
        initial.find(|stored| stored.body.cohort == target.cohort && stored.body.version.as_ref() == Some(version))
    });
    if let Some(first) = first {
        return Ok(first.body.id.clone());
    }
    let (usual, bundle) = (target.release_id(version)?, release::bundle_id(&target.product, version).ok());
    let is_same = |it: &Release| {
        (&it.cohort, Some(&it.bundle)) == (&target.cohort, bundle.as_ref()) && it.version.as_ref() == Some(version)
    };
    let others = catalog.releases().values().filter(|stored| is_same(&stored.body));
    let other = (!catalog.releases().contains_key(&usual)).then(|| others.max_by_key(|stored| stored.created)).flatten();
    Ok(other.map_or(usual, |stored| stored.body.id.clone()))
}

/// Whether devices can leave the cohort without escaping a hold, a required release or a rule that an operator has set for it.
fn can_leave(catalog: &Catalog, target: &Target, cohort: &Cohort) -> bool {
    let scope = HoldScope::Cohort(cohort.id.clone());
    cohort.rules.is_empty()
        && cohort.follows.is_none()
        && catalog.holds().values().all(|hold| hold.body.product != target.product || hold.body.scope != scope)
        && graph::published(catalog, target).iter().all(|release| !release.required && !release.dead_end)
}

/// The last releases that are offered to all devices that match `rule`, newest first.
fn offered_to(catalog: &Catalog, target: &Target, latest: &Release, rule: &Selector) -> Vec<Release> {
    let is_limited = |release: &Release| {
        let policy = graph::policy(catalog, &release.id);
        let mut passed = release.rollout.passed.iter().zip(&policy.stages);
        (release.id == latest.id || continuous::is_overtaken(release, &policy))
            && !passed
                .any(|(passed, stage)| stage.selector.covers(rule) && passed.exposure.is_everybody(None, Timestamp::default()))
    };
    let candidate = |release: &Release| Release {
        disabled: release.disabled || graph::is_recalled(catalog, release) || is_limited(release),
        ..release.clone()
    };
    let releases: Vec<Release> = graph::published(catalog, target).into_iter().map(candidate).collect();
    let previous =
        |release: &&Release| graph::revert_target(&releases, &release.id).and_then(|id| releases.iter().find(|it| it.id == *id));
    std::iter::successors(graph::latest_offered(&releases, &target.cohort), previous).take(COPIES_MAX).cloned().collect()
}

/// Linked copies of `newest_first`, oldest first, as far as their versions descend from `next`. `None` if the newest has no copy.
fn copy_path(newest_first: &[Release], target: &Target, next: &VersionText) -> Option<Vec<ReleaseSpec>> {
    let mut copies: Vec<ReleaseSpec> = Vec::new();
    for release in newest_first {
        let later = copies.first();
        let Some(copy) = copy(release, target, later.and_then(|later| later.version.as_ref()).unwrap_or(next)) else { break };
        copies.insert(0, ReleaseSpec { next: later.map(|later| later.id.clone()), ..copy });
    }
    (copies.is_empty() == newest_first.is_empty()).then_some(copies)
}

/// A completed copy of a release; `None` unless its version is below `next`. Like a follower's copy, it stops with its origin.
fn copy(release: &Release, target: &Target, next: &VersionText) -> Option<ReleaseSpec> {
    let version = release.version.as_ref()?;
    let [own, next] = [version, next].map(|text| Version::parse(target.scheme, text.as_str()).ok());
    let id = ReleaseId::new(&copy_name(&release.id, &target.cohort))
        .ok()
        .filter(|_| own.zip(next).is_some_and(|(own, next)| own.is_below(&next)))?;
    Some(ReleaseSpec { id, cohort: target.cohort.clone(), adopt: true, ..ReleaseSpec::of(release) })
}

/// The index of the last stage of `policy` that is for the devices of `wanted`; `None` if the policy must be [widened](widen).
pub fn last_stage_for(policy: &Policy, wanted: &DefaultPolicy) -> Option<usize> {
    let selector = &wanted.stages.last()?.selector;
    let same = policy.stages.iter().rposition(|stage| stage.exposure != SKIPPED && stage.selector == *selector);
    same.or_else(|| policy.stages.iter().rposition(|stage| stage.exposure != SKIPPED && stage.selector.covers(selector)))
}

/// Appends the stages of `wanted`. They open when the existing ones have passed.
pub fn widen(policy: &Policy, wanted: &DefaultPolicy) -> Policy {
    let count = |stage: &Stage| if let Exposure::Count(count) = stage.exposure { count } else { 0 };
    // All stages share one roster.
    let taken = policy.stages.iter().map(count).max().unwrap_or(0);
    let mut widened = Policy { auto_complete: wanted.auto_complete, ..policy.clone() };
    for stage in &wanted.stages {
        let name = unused_name(&widened.stages, &stage.name, 2);
        let exposure = if count(stage) > 0 { Exposure::Count(count(stage) + taken) } else { stage.exposure.clone() };
        widened.stages.push(Stage { name, exposure, ..stage.clone() });
    }
    widened
}

/// A stage name that none of `stages` has: `name` with a number from `first` on. The number 1 is left out.
pub(crate) fn unused_name(stages: &[Stage], name: &str, first: u32) -> String {
    let mut names = (first..).map(|number| if number == 1 { name.to_owned() } else { format!("{name}-{number}") });
    names.find(|name| stages.iter().all(|stage| stage.name != *name)).expect("the numbers do not end")
}
