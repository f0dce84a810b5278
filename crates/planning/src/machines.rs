//! Plans "these machines run this version" for `RequestDeployPayloadToTargets`.
//!
//! A new version is staged among the machines, as by `deploy`. The release graph only leads forward, so a machine goes back by an override.
//! It stays pinned until a later request names it.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_machine::promotion::admits_all_at_once;
use tidegate_machine::{ReasonCode, built_in};
use tidegate_model::{
    BundleId, Catalog, Command, DefaultPolicy, Delete, DeviceKey, Document, Invalid, ObjectBody as _, Override, OverrideId,
    OverrideSpec, OverrideTarget, Policy, Release, ReleaseId, RolloutState, Selector, Spec, Stage, StageState, Stored,
    Transition, Verb, VersionText, environment, is_recalled, policy_of, withdrawal,
};

use crate::publication::Warning;
use crate::release::{Target, new_product, release_spec};
use crate::{graph, staging, targeting};

/// What a request changes.
#[derive(Debug, Default)]
pub struct Plan {
    /// For one batch; none if the machines are offered the version already.
    pub commands: Vec<Command>,
    /// The release that offers the version; `None` if an override does.
    pub release: Option<ReleaseId>,
    /// Set if an override does. A publication has its own warnings.
    pub warning: Option<Warning>,
}

/// Offers `bundle` to `machines`. Its release has the same ID.
///
/// # Errors
/// An operator or a gate has stopped that version, or an override would give an unproven one to more machines than the canaries.
pub fn plan(
    catalog: &Catalog,
    target: &Target,
    bundle: &BundleId,
    version: &VersionText,
    machines: &BTreeSet<DeviceKey>,
) -> Result<Plan, Invalid> {
    let id = ReleaseId::new(bundle.as_str())?;
    let existing = catalog.releases().get(&id).map(|stored| &stored.body).filter(|release| release.linked);
    if let Some(stop) = existing.and_then(stop).or(is_recalled(catalog, bundle).then_some("is recalled")) {
        return Err(Invalid::new("version", version.as_str(), format!("{stop} and cannot be deployed")));
    }
    let stages = || stages_for(catalog, target, machines);
    let by_release = match existing {
        None if graph::higher(catalog, target, version, None).is_none() => {
            Some(publish(target, bundle, version, stages()?.of(id.clone())))
        }
        Some(release) if release.next.is_none() => Some(add_machines(catalog, release, machines, stages)?),
        Some(_) | None => None,
    };
    let pin = OverrideId::new(&pin_id(bundle))?;
    let mut commands = unpin(catalog, target, machines, Some(&pin).filter(|_| by_release.is_none()));
    if let Some(publication) = by_release {
        commands.extend(publication);
        return Ok(Plan { commands, release: Some(id), warning: None });
    }
    let pinned = pinned(catalog, &pin);
    if !pinned.is_superset(machines) {
        let devices = &pinned | machines;
        if devices.len() > built_in::CANARIES as usize && !existing.is_some_and(|release| is_proven(catalog, release)) {
            let rule = format!(
                "is not the latest and has not passed its stages, so at most {} machines can get it; deploy it as a higher version",
                built_in::CANARIES
            );
            return Err(Invalid::new("version", version.as_str(), rule));
        }
        commands.push(pin_to(catalog, target, pin.clone(), bundle, devices));
    }
    Ok(Plan { commands, release: None, warning: Some(Warning::Pinned(pin, bundle.clone())) })
}

/// Whether the release has passed its stages, or was asked to have none.
fn is_proven(catalog: &Catalog, release: &Release) -> bool {
    let first = policy_of(catalog, &release.id).stages.first().cloned();
    withdrawal::has_passed_gates(&release.rollout)
        || first.is_some_and(|stage| admits_all_at_once(&Stage { selector: Selector::default(), ..stage }))
}

/// The cohort's default policy, or else the built-in one, for these machines only.
fn stages_for(catalog: &Catalog, target: &Target, machines: &BTreeSet<DeviceKey>) -> Result<DefaultPolicy, Invalid> {
    let cohort = catalog.cohorts().get(&(target.product.clone(), target.cohort.clone()));
    let product = || catalog.products().get(&target.product).map_or_else(|| new_product(target), |stored| stored.body.clone());
    let default = cohort.and_then(|cohort| environment::default_policy(catalog, cohort)).cloned();
    let selector = Selector { devices: machines.clone(), ..Selector::default() };
    staging::narrow(&default.unwrap_or_else(|| built_in::of(&product())), &selector)
}

fn stop(release: &Release) -> Option<&'static str> {
    let rollout = &release.rollout;
    match rollout.state {
        _ if release.disabled => Some("is disabled"),
        RolloutState::Paused => Some("is paused"),
        RolloutState::RolledBack if ReasonCode::of(release) != Some(ReasonCode::Superseded) || rollout.gate_failed => {
            Some("was withdrawn")
        }
        RolloutState::Draft | RolloutState::Active | RolloutState::Completed | RolloutState::RolledBack => None,
    }
}

fn publish(target: &Target, bundle: &BundleId, version: &VersionText, policy: Policy) -> Vec<Command> {
    let id = policy.release.clone();
    let specs = [Spec::Release(Box::new(release_spec(target, id.clone(), bundle.clone(), version))), Spec::Policy(policy)];
    // Machines that have the previous version keep it.
    let verb = Verb::Publish { supersede: true, insert_unphased: false };
    vec![
        Command::Apply(specs.map(|spec| Document { spec, expected_version: None }).into()),
        Command::Transition(Transition::new(id, verb)),
    ]
}

/// Adds the machines that the latest release lacks to its stages while the first is open, or else appends `stages` for them.
fn add_machines(
    catalog: &Catalog,
    release: &Release,
    machines: &BTreeSet<DeviceKey>,
    stages: impl Fn() -> Result<DefaultPolicy, Invalid>,
) -> Result<Vec<Command>, Invalid> {
    let rollout = &release.rollout;
    let stored = catalog.policies().get(&release.id).filter(|_| rollout.state == RolloutState::Active);
    let Some(stored) = stored else { return Ok(Vec::new()) };
    let selector = Selector { devices: machines.clone(), ..Selector::default() };
    if stored.body.stages.iter().any(|stage| stage.exposure != targeting::SKIPPED && stage.selector.covers(&selector)) {
        return Ok(Vec::new());
    }
    let mut policy = stored.body.clone();
    let lists_machines = |stage: &Stage| !stage.selector.devices.is_empty();
    // Once a stage has passed, the next may admit all its machines at once, which suits only those that the first was for.
    if rollout.stage_index == 0 && rollout.stage_state != StageState::Passed && policy.stages.iter().all(lists_machines) {
        policy.stages.iter_mut().for_each(|stage| stage.selector.devices.extend(machines.iter().cloned()));
    } else {
        policy = targeting::widen(&policy, &stages()?);
    }
    Ok(vec![apply(Spec::Policy(policy), stored.version)])
}

fn pin_id(bundle: &BundleId) -> String {
    format!("deploy-{bundle}")
}

fn pinned(catalog: &Catalog, id: &OverrideId) -> BTreeSet<DeviceKey> {
    match catalog.overrides().get(id).map(|stored| &stored.body.target) {
        Some(OverrideTarget::Devices(devices)) => devices.clone(),
        Some(OverrideTarget::Selector(_)) | None => BTreeSet::new(),
    }
}

fn pin_to(catalog: &Catalog, target: &Target, id: OverrideId, bundle: &BundleId, devices: BTreeSet<DeviceKey>) -> Command {
    let revision = catalog.overrides().get(&id).map_or(0, |stored| stored.version);
    let (product, bundle, target) = (target.product.clone(), bundle.clone(), OverrideTarget::Devices(devices));
    let spec = OverrideSpec { id, product, target, bundle, starts_at: None, ends_at: None, force: false, allow_downgrade: true };
    apply(Spec::Override(spec), revision)
}

/// Removes the machines from the overrides that earlier requests have made, except `kept`.
fn unpin(catalog: &Catalog, target: &Target, machines: &BTreeSet<DeviceKey>, kept: Option<&OverrideId>) -> Vec<Command> {
    let command = |stored: &Arc<Stored<Override>>| {
        let pin = &stored.body;
        let OverrideTarget::Devices(pinned) = &pin.target else { return None };
        if pin.product != target.product
            || pin.id.as_str() != pin_id(&pin.bundle)
            || Some(&pin.id) == kept
            || pinned.is_disjoint(machines)
        {
            return None;
        }
        let rest = pinned - machines;
        Some(if rest.is_empty() {
            Command::Delete(Delete { object: pin.reference(), expected_version: Some(stored.version) })
        } else {
            apply(Spec::Override(OverrideSpec { target: OverrideTarget::Devices(rest), ..pin.wanted() }), stored.version)
        })
    };
    catalog.overrides().values().filter_map(command).collect()
}

fn apply(spec: Spec, revision: u64) -> Command {
    Command::Apply(vec![Document { spec, expected_version: Some(revision) }])
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::fixtures::{Cluster, version};

    /// Sends a request twice, and returns what m1, m2 and m3 are offered if they run `runs`.
    fn deploy(cluster: &mut Cluster, number: &str, machines: &[&str], runs: &str) -> Result<[String; 3], String> {
        cluster.apply(&format!("{{kind: bundle, id: web-{number}, product: web, version: {number}}}"));
        let (bundle, machines) =
            (BundleId::new(&format!("web-{number}")).unwrap(), machines.iter().map(|key| DeviceKey::new(key).unwrap()).collect());
        let planned = |cluster: &Cluster| {
            plan(cluster.catalog(), &cluster.target(), &bundle, &version(number), &machines).map_err(|error| error.rule)
        };
        let first = planned(cluster)?;
        cluster.run(Command::Batch(first.commands))?;
        assert_eq!(planned(cluster)?.commands, [], "a repeated request changes nothing");
        Ok(["m1", "m2", "m3"].map(|machine| cluster.offer(machine, "prod", runs)))
    }

    #[test]
    fn machines_are_added_sent_back_and_released_again() {
        let cluster = &mut Cluster::with_versions(&[]);
        cluster.apply("{kind: cohort, id: stable, product: web, default_policy: {stages: [{name: all}]}}");
        assert_eq!(deploy(cluster, "1.0.0", &["m1"], "0.1.0").unwrap(), ["1.0.0", "-", "-"]);
        assert_eq!(deploy(cluster, "1.0.0", &["m1", "m2"], "0.1.0").unwrap(), ["1.0.0", "1.0.0", "-"]);
        assert_eq!(deploy(cluster, "2.0.0", &["m1", "m2"], "1.0.0").unwrap(), ["2.0.0", "2.0.0", "-"]);
        assert_eq!(deploy(cluster, "1.0.0", &["m1", "m2"], "2.0.0").unwrap(), ["1.0.0", "1.0.0", "-"]);
        assert_eq!(deploy(cluster, "3.0.0", &["m1", "m3"], "2.0.0").unwrap(), ["3.0.0", "1.0.0", "3.0.0"]);
        assert_eq!(deploy(cluster, "3.0.0", &["m2"], "1.0.0").unwrap(), ["3.0.0"; 3]);
        assert!(cluster.catalog().overrides().is_empty());
    }

    #[test]
    fn machines_get_the_built_in_stages_also_when_they_are_added_later() {
        let cluster = &mut Cluster::with_versions(&[]);
        let lists = |cluster: &Cluster| {
            let stages = &cluster.catalog().policies().get("web-1.0.0").unwrap().body.stages;
            assert!(stages.iter().all(tidegate_model::pacing::is_paced));
            Vec::from_iter(stages.iter().map(|stage| stage.selector.devices.len()))
        };
        assert_eq!(deploy(cluster, "1.0.0", &["m1"], "0.1.0").unwrap(), ["-"; 3], "no machine has a slot yet");
        assert_eq!(deploy(cluster, "1.0.0", &["m2"], "0.1.0").unwrap(), ["-"; 3]);
        assert_eq!(lists(cluster), [2, 2]);
        (0..2).for_each(|_| cluster.transition("web-1.0.0", Verb::Advance { domain: None }));
        assert_eq!(deploy(cluster, "1.0.0", &["m3"], "0.1.0").unwrap(), ["1.0.0", "1.0.0", "-"]);
        assert_eq!(lists(cluster), [2, 2, 1, 1]);
    }

    #[test]
    fn only_a_proven_version_takes_back_more_machines_than_the_canaries() {
        let cluster = &mut Cluster::with_versions(&["1.0.0"]);
        let keys = Vec::from_iter((1..=11).map(|number| format!("m{number}")));
        let many = Vec::from_iter(keys.iter().map(String::as_str));
        ["2.0.0", "3.0.0"].into_iter().for_each(|number| _ = deploy(cluster, number, &many, "1.0.0").unwrap());
        assert_eq!(deploy(cluster, "2.0.0", &many[..10], "3.0.0").unwrap(), ["2.0.0"; 3]);
        for (number, machines) in [("2.0.0", &many[10..]), ("2.5.0", &many)] {
            assert!(deploy(cluster, number, machines, "3.0.0").unwrap_err().contains("at most 10 machines"), "{number}");
        }
        assert_eq!(deploy(cluster, "1.0.0", &many, "3.0.0").unwrap(), ["1.0.0"; 3]);
    }

    #[test]
    fn a_request_undoes_no_stop() {
        let cluster = &mut Cluster::with_versions(&[]);
        deploy(cluster, "1.0.0", &["m1"], "0.1.0").unwrap();
        cluster.transition("web-1.0.0", Verb::Pause);
        assert_eq!(deploy(cluster, "1.0.0", &["m2"], "0.1.0").unwrap_err(), "is paused and cannot be deployed");
        cluster.transition("web-1.0.0", crate::fixtures::withdraw());
        assert_eq!(deploy(cluster, "1.0.0", &["m2"], "0.1.0").unwrap_err(), "was withdrawn and cannot be deployed");
    }
}
