//! Deployments to some devices: widening a release, and giving an environment a cohort of its own.
//!
//! Only the latest release of a cohort can be limited. So two environments can be on different versions, each with its own rollout,
//! only if each has a cohort.

use tidegate_machine::known_failure::failure_of;
use tidegate_machine::promotion::unused_name;
use tidegate_machine::stages::{current_stage, last_stage_has_passed};
use tidegate_machine::{copy_name, environments};
use tidegate_model::{
    Artifact, Basis, Catalog, Cohort, CohortId, DefaultPolicy, Exposure, Feature, HoldScope, Invalid, Policy, Ppm, Product,
    Release, ReleaseId, ReleaseSpec, RolloutState, Scheme, Selector, Spec, Stage, Timestamp, VersionText, board, continuous,
    environment, is_recalled, policy_of,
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
/// cannot take `version` without withdrawing a release that other devices need, or that has finished, or without offering it again to
/// the devices on which it has failed.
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
    let latest = graph::constrained_latest(catalog, default, now);
    let is_needed = match catalog.releases().get(&default.release_id(version).ok()?) {
        Some(existing) => has_failed_elsewhere(catalog, &existing.body, names.first()?),
        None => latest.is_some(),
    };
    if !is_needed
        || latest.is_some_and(|latest| rolls_out_to(catalog, latest, &rule, now))
        || !can_leave(catalog, default, source)
    {
        return None;
    }
    let target = target(&name);
    let copies = copy_path(&offered_to(catalog, default, latest, &rule, |_| true), &target, Some(version))?;
    Some(Environment {
        target,
        selector,
        new_objects: split_off(Cohort { id: name, rules: vec![rule], ..source.clone() }, copies),
    })
}

/// Whether the release is in a stage that is only for these devices.
fn rolls_out_to(catalog: &Catalog, release: &Release, rule: &Selector, now: Timestamp) -> bool {
    let policy = policy_of(catalog, &release.id);
    let is_finished = release.rollout.state == RolloutState::Active && last_stage_has_passed(release, &policy, now);
    !is_finished && current_stage(release, &policy).is_some_and(|stage| rule.covers(&stage.selector))
}

/// Whether the release has failed, and is only for other environments.
fn has_failed_elsewhere(catalog: &Catalog, release: &Release, environment: &str) -> bool {
    failure_of(release).is_some() && environments::of_release(catalog, release).is_some_and(|own| !own.contains(environment))
}

/// The cohort of a board below that of `parent`. A new one starts with copies of the parent's releases that have a file for the board.
pub(crate) fn of_board(
    catalog: &Catalog,
    parent: Environment,
    name: &str,
    version: &VersionText,
    now: Timestamp,
) -> Result<Environment, Invalid> {
    let (target, cohort) =
        (parent.target.of_board(name)?, |of: &Target| catalog.cohorts().get(&(of.product.clone(), of.cohort.clone())));
    if cohort(&target).is_some() {
        return Ok(Environment { target, ..parent });
    }
    let refuse = |rule: &str| Invalid::new("cohort", parent.target.cohort.as_str(), rule);
    let source = &cohort(&parent.target).ok_or_else(|| refuse("must be a cohort of the product"))?.body;
    let fits = |release: &Release| {
        catalog
            .bundles()
            .get(&release.bundle)
            .is_some_and(|it| it.body.artifacts.is_empty() || has_file_for(&it.body.artifacts, name))
    };
    let offered =
        offered_to(catalog, &parent.target, graph::constrained_latest(catalog, &parent.target, now), &Selector::default(), fits);
    let copies = copy_path(&offered, &target, Some(version))
        .ok_or_else(|| refuse(&format!("has a version for {name} that is not below {version}")))?;
    let is_left_behind =
        |it: &&Release| (it.required || it.dead_end) && fits(it) && copies.iter().all(|copy| copy.bundle != it.bundle);
    if source.follows.is_some() || graph::published(catalog, &parent.target).iter().any(is_left_behind) {
        let rule =
            "follows another cohort or has an old required or dead-end release, which the board's own cohort would lack; create";
        return Err(refuse(&format!("{rule} cohort {} with a manifest", target.cohort)));
    }
    let new_objects = split_off(Cohort { id: target.cohort.clone(), rules: Vec::new(), ..source.clone() }, copies);
    Ok(Environment { target, new_objects, ..parent })
}

/// Copies of the default cohort's last releases for a new `cohort`, so that devices that move there can be rolled back.
pub fn starting_releases(catalog: &Catalog, product: &Product, cohort: &CohortId, now: Timestamp) -> Vec<ReleaseSpec> {
    let Some(default) = Target::existing(product, None) else { return Vec::new() };
    let offered =
        offered_to(catalog, &default, graph::constrained_latest(catalog, &default, now), &Selector::default(), |_| true);
    let target = Target { cohort: cohort.clone(), is_default_cohort: false, ..default };
    copy_path(&offered, &target, None).unwrap_or_default()
}

/// Whether a file is for this board, or for all.
pub(crate) fn has_file_for(files: &[Artifact], name: &str) -> bool {
    files
        .iter()
        .any(|file| file.boards().next().is_none() || file.boards().any(|own| board::id_part(own) == board::id_part(name)))
}

fn split_off(mut cohort: Cohort, copies: Vec<ReleaseSpec>) -> Vec<Spec> {
    cohort.entry_release = cohort.entry_release.and(copies.first()).map(|oldest| oldest.id.clone());
    [Spec::Cohort(cohort)].into_iter().chain(copies.into_iter().map(|copy| Spec::Release(Box::new(copy)))).collect()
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
    let (usual, bundle) = (target.release_id(version)?, target.bundle_id(version).ok());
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
        && catalog.products().get(&target.product).is_none_or(|product| !product.body.has(Feature::Boards))
        && cohort.follows.is_none()
        && catalog.holds().values().all(|hold| hold.body.product != target.product || hold.body.scope != scope)
        && graph::published(catalog, target).iter().all(|release| !release.required && !release.dead_end)
}

/// The last releases that fit, and are offered to all devices that match `rule`, newest first.
fn offered_to(
    catalog: &Catalog,
    target: &Target,
    constrained: Option<&Release>,
    rule: &Selector,
    fits: impl Fn(&Release) -> bool,
) -> Vec<Release> {
    let is_limited = |release: &Release| {
        let policy = policy_of(catalog, &release.id);
        let mut passed = release.rollout.passed.iter().zip(&policy.stages);
        (constrained.is_some_and(|latest| release.id == latest.id) || continuous::is_overtaken(release, &policy))
            && !passed
                .any(|(passed, stage)| stage.selector.covers(rule) && passed.exposure.is_everybody(None, Timestamp::default()))
    };
    let candidate = |release: &Release| Release {
        disabled: release.disabled || is_recalled(catalog, &release.bundle) || is_limited(release) || !fits(release),
        ..release.clone()
    };
    let releases: Vec<Release> = graph::published(catalog, target).into_iter().map(candidate).collect();
    let previous =
        |release: &&Release| graph::revert_target(&releases, &release.id).and_then(|id| releases.iter().find(|it| it.id == *id));
    std::iter::successors(graph::latest_offered(&releases, &target.cohort), previous).take(COPIES_MAX).cloned().collect()
}

/// Linked copies of `newest_first`, oldest first, as far as their versions descend from `next`. `None` if the newest has no copy.
fn copy_path(newest_first: &[Release], target: &Target, next: Option<&VersionText>) -> Option<Vec<ReleaseSpec>> {
    let mut copies: Vec<ReleaseSpec> = Vec::new();
    for release in newest_first {
        let later = copies.first();
        let Some(copy) = copy(release, target, later.and_then(|later| later.version.as_ref()).or(next)) else { break };
        copies.insert(0, ReleaseSpec { next: later.map(|later| later.id.clone()), ..copy });
    }
    (copies.is_empty() == newest_first.is_empty()).then_some(copies)
}

/// A completed copy of a release; `None` unless its version is below `next`. Like a follower's copy, it stops with its origin.
fn copy(release: &Release, target: &Target, next: Option<&VersionText>) -> Option<ReleaseSpec> {
    let version = release.version.as_ref()?;
    let (scheme, own) = (target.scheme, version.as_str());
    let is_below = next.map(VersionText::as_str).is_none_or(|next| {
        scheme.is_above(next, own) || scheme == Scheme::Natural && !scheme.is_above(own, next) && !scheme.is_same(own, next)
    });
    let id = ReleaseId::new(&copy_name(&release.id, &target.cohort)).ok().filter(|_| is_below)?;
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
