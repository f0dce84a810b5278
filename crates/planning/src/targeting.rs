//! Deployments to some devices: widening a release, and giving an environment a cohort of its own.
//!
//! Only the latest release of a cohort can be limited. So two environments can be on different versions, each with its own rollout,
//! only if each has a cohort.

use std::collections::BTreeMap;

use tidegate_machine::stages::{current_stage, last_stage_has_passed};
use tidegate_model::{
    Catalog, Cohort, CohortId, DefaultPolicy, Exposure, HoldScope, Policy, Release, ReleaseSpec, RolloutState, Selector, Spec,
    Stage, Timestamp, Version, VersionText,
};

use crate::graph;
use crate::release::Target;

/// The attribute that names the environment of a device.
const ENV: &str = "env";

/// The cohort of one environment.
pub struct Environment {
    /// The product and that cohort.
    pub target: Target,
    /// The conditions of the selector besides the environment.
    pub selector: Selector,
    /// If the cohort is new: itself, and a completed copy of the release that its devices are offered now.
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
    let names = selector.attributes.remove(ENV).filter(|names| names.len() == 1)?;
    let name = CohortId::new(names.first()?).ok();
    let rule = Selector { attributes: BTreeMap::from([(ENV.to_owned(), names)]), ..Selector::default() };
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
    let current = match offered_to(catalog, default, latest, &rule) {
        Some(release) => Some(copy(&release, &target, version)?),
        None => None,
    };
    let entry_release = current.as_ref().filter(|_| source.entry_release.is_some()).map(|current| current.id.clone());
    let cohort = Cohort { id: name, rules: vec![rule], entry_release, ..source.clone() };
    let new_objects = [Spec::Cohort(cohort)].into_iter().chain(current.map(|current| Spec::Release(Box::new(current)))).collect();
    Some(Environment { target, selector, new_objects })
}

/// Whether devices can leave the cohort without escaping a hold, a required release or a rule that an operator has set for it.
fn can_leave(catalog: &Catalog, target: &Target, cohort: &Cohort) -> bool {
    let scope = HoldScope::Cohort(cohort.id.clone());
    cohort.rules.is_empty()
        && cohort.follows.is_none()
        && catalog.holds().values().all(|hold| hold.body.product != target.product || hold.body.scope != scope)
        && graph::published(catalog, target).iter().all(|release| !release.required && !release.dead_end)
}

/// The last release that is offered to all devices that match `rule`.
fn offered_to(catalog: &Catalog, target: &Target, latest: &Release, rule: &Selector) -> Option<Release> {
    let policy = graph::policy(catalog, &latest.id);
    let mut passed = latest.rollout.passed.iter().zip(&policy.stages);
    let admits_all =
        passed.any(|(passed, stage)| stage.selector.covers(rule) && passed.exposure.is_everybody(None, Timestamp::default()));
    let candidate = |release: &Release| Release {
        disabled: release.disabled || graph::is_recalled(catalog, release) || (release.id == latest.id && !admits_all),
        ..release.clone()
    };
    let releases: Vec<Release> = graph::published(catalog, target).into_iter().map(candidate).collect();
    graph::latest_offered(&releases, &target.cohort).cloned()
}

/// A completed copy of a release; `None` unless its version is below `next`.
fn copy(release: &Release, target: &Target, next: &VersionText) -> Option<ReleaseSpec> {
    let version = release.version.as_ref()?;
    let [own, next] = [version, next].map(|text| Version::parse(target.scheme, text.as_str()).ok());
    let id = target.release_id(version).ok().filter(|_| own.zip(next).is_some_and(|(own, next)| own.is_below(&next)))?;
    Some(ReleaseSpec { id, cohort: target.cohort.clone(), adopt: true, ..ReleaseSpec::of(release) })
}

/// The index of the last stage of `policy` that is for the devices of `wanted`; `None` if the policy must be [widened](widen).
pub fn last_stage_for(policy: &Policy, wanted: &DefaultPolicy) -> Option<usize> {
    let selector = &wanted.stages.last()?.selector;
    let same = policy.stages.iter().rposition(|stage| stage.selector == *selector);
    same.or_else(|| policy.stages.iter().rposition(|stage| stage.selector.covers(selector)))
}

/// Appends the stages of `wanted`. They open when the existing ones have passed.
pub fn widen(policy: &Policy, wanted: &DefaultPolicy) -> Policy {
    let count = |stage: &Stage| if let Exposure::Count(count) = stage.exposure { count } else { 0 };
    // All stages share one roster.
    let taken = policy.stages.iter().map(count).max().unwrap_or(0);
    let mut widened = Policy { auto_complete: wanted.auto_complete, ..policy.clone() };
    for stage in &wanted.stages {
        let mut names = (2..).map(|number| format!("{}-{number}", stage.name));
        let name = names.find(|name| widened.stages.iter().all(|other| other.name != *name)).expect("the numbers do not end");
        let exposure = if count(stage) > 0 { Exposure::Count(count(stage) + taken) } else { stage.exposure.clone() };
        widened.stages.push(Stage { name, exposure, ..stage.clone() });
    }
    widened
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{Command, Document, ReleaseId, Verb};

    use super::*;
    use crate::fixtures::{Cluster, NOW, staging, version};
    use crate::release::plan;
    use crate::staging::{Staging, parse_selector};

    const ADVANCE: Verb = Verb::Advance { domain: None };

    fn selector(env: &str) -> Selector {
        parse_selector(&[format!("env={env}")]).unwrap()
    }

    fn stages(selector: Selector) -> DefaultPolicy {
        Staging { selector, ..staging(Some("all=100")) }.adaptive(0)
    }

    /// Publishes a new version as `deploy` does, and returns its release.
    fn deploy(cluster: &mut Cluster, number: &str, env: &str) -> Result<String, String> {
        let default = Environment { target: cluster.target(), selector: selector(env), new_objects: Vec::new() };
        let found = environment(cluster.catalog(), &default.target, &default.selector, &version(number), NOW).unwrap_or(default);
        let mut plan = plan(&found.target, number, Vec::new(), Some(&stages(found.selector)), None).unwrap();
        plan.documents.extend(found.new_objects.into_iter().map(|spec| Document { spec, expected_version: None }));
        let verb = Verb::Publish { supersede: false, insert_unphased: false };
        let publish = Command::Transition(tidegate_model::Transition::new(plan.release.clone(), verb));
        cluster.run(Command::Batch(vec![plan.create_command(), publish])).map(|()| plan.release.to_string())
    }

    fn offers(cluster: &Cluster) -> [String; 3] {
        ["test", "prod", "dev"].map(|env| cluster.offer("m1", env, "0.0.0"))
    }

    #[test]
    fn a_release_is_widened_once() {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        deploy(&mut cluster, "2.0.0", "test").unwrap();
        let policy = graph::policy(cluster.catalog(), &ReleaseId::new("web-2.0.0").unwrap());
        assert_eq!(last_stage_for(&policy, &stages(selector("prod"))), None);
        let widened = widen(&policy, &stages(selector("prod")));
        assert_eq!(["test", "prod"].map(|env| last_stage_for(&widened, &stages(selector(env)))), [Some(0), Some(1)]);
        cluster.run(Command::Apply(vec![Document { spec: Spec::Policy(widened), expected_version: None }])).unwrap();
        assert_eq!(offers(&cluster), ["2.0.0", "1.0.0", "1.0.0"], "production waits until the test stage has passed");
        cluster.transition("web-2.0.0", ADVANCE);
        assert_eq!(offers(&cluster), ["2.0.0", "2.0.0", "1.0.0"]);
    }

    #[test]
    fn deploying_to_test_neither_widens_nor_withdraws_the_release_of_production() {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        assert_eq!(deploy(&mut cluster, "2.0.0", "prod").unwrap(), "web-2.0.0");
        assert!(deploy(&mut cluster, "2.0.1", "prod").unwrap_err().contains("still rolling out"));
        assert_eq!(deploy(&mut cluster, "3.0.0", "test").unwrap(), "web-test-3.0.0");
        assert_eq!(offers(&cluster), ["3.0.0", "2.0.0", "1.0.0"]);
        cluster.transition("web-2.0.0", ADVANCE);
        assert_eq!(deploy(&mut cluster, "3.0.0", "prod").unwrap(), "web-prod-3.0.0");
        assert_eq!(offers(&cluster), ["3.0.0", "3.0.0", "1.0.0"]);
        cluster.transition("web-prod-3.0.0", Verb::Pause);
        cluster.transition("web-test-3.0.0", Verb::Pause);
        assert_eq!(offers(&cluster), ["1.0.0", "2.0.0", "1.0.0"], "each cohort starts with what its devices were offered");
    }

    #[test]
    fn a_new_cohort_does_not_start_with_a_recalled_release() {
        let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0"]);
        cluster.apply("{kind: bundle, id: web-2.0.0, product: web, version: 2.0.0, recalled: true}");
        deploy(&mut cluster, "3.0.0", "prod").unwrap();
        deploy(&mut cluster, "4.0.0", "test").unwrap();
        cluster.transition("web-test-4.0.0", Verb::Pause);
        assert_eq!(offers(&cluster), ["1.0.0", "3.0.0", "1.0.0"]);
    }

    #[test]
    fn no_environment_escapes_a_hold_on_its_cohort() {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        deploy(&mut cluster, "2.0.0", "prod").unwrap();
        cluster.apply("{kind: hold, id: freeze, product: web, hold: freeze, scope: {cohort: stable}}");
        assert!(deploy(&mut cluster, "3.0.0", "test").unwrap_err().contains("still rolling out"));
    }
}
