//! Plans "these machines run this version" for `RequestDeployPayloadToTargets`.
//!
//! The release graph only leads forward, so a machine goes back by an override. It stays pinned until a later request names it.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_machine::ReasonCode;
use tidegate_model::{
    BundleId, Catalog, Command, Delete, DeviceKey, Document, Exposure, Invalid, ObjectBody as _, Override, OverrideId,
    OverrideSpec, OverrideTarget, Policy, Release, ReleaseId, RolloutState, Selector, Spec, Stage, StageState, Stored,
    Transition, Verb, VersionText, is_recalled, pacing,
};

use crate::graph;
use crate::publication::{Warning, is_gated};
use crate::release::{Target, release_spec};

/// What a request changes.
#[derive(Debug, Default)]
pub struct Plan {
    /// For one batch; none if the machines are offered the version already.
    pub commands: Vec<Command>,
    /// The release that offers the version; `None` if an override does.
    pub release: Option<ReleaseId>,
    /// Set if the machines bypass gates although nothing is published. A publication has its own warnings.
    pub warning: Option<Warning>,
}

/// Offers `bundle` to `machines`. Its release has the same ID.
///
/// # Errors
/// An operator or a gate has stopped that version.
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
    let by_release = match existing {
        None if graph::higher(catalog, target, version, None).is_none() => Some(publish(target, &id, bundle, version, machines)),
        Some(release) if release.next.is_none() => add_machines(catalog, release, machines),
        Some(_) | None => None,
    };
    let pin = OverrideId::new(&pin_id(bundle))?;
    let mut commands = unpin(catalog, target, machines, Some(&pin).filter(|_| by_release.is_none()));
    let warning = match by_release {
        Some(_) => existing.filter(|release| !is_gated(catalog, release)).map(|_| Warning::NotGated(id.clone())),
        None => Some(Warning::Pinned(pin.clone(), bundle.clone())),
    };
    let release = by_release.is_some().then_some(id);
    commands.extend(by_release.unwrap_or_else(|| pin_to(catalog, target, pin, bundle, machines)));
    Ok(Plan { commands, release, warning })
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

fn publish(
    target: &Target,
    id: &ReleaseId,
    bundle: &BundleId,
    version: &VersionText,
    machines: &BTreeSet<DeviceKey>,
) -> Vec<Command> {
    let selector = Selector { devices: machines.clone(), ..Selector::default() };
    let policy = Policy {
        stages: vec![Stage { name: "targets".to_owned(), selector, ..Stage::everybody() }],
        ..Policy::implicit(id.clone())
    };
    let specs = [Spec::Release(Box::new(release_spec(target, id.clone(), bundle.clone(), version))), Spec::Policy(policy)];
    // Machines that have the previous version keep it.
    let verb = Verb::Publish { supersede: true, insert_unphased: false };
    vec![
        Command::Apply(specs.map(|spec| Document { spec, expected_version: None }).into()),
        Command::Transition(Transition::new(id.clone(), verb)),
    ]
}

/// Makes the latest release admit the machines at once; `None` if its policy cannot.
fn add_machines(catalog: &Catalog, release: &Release, machines: &BTreeSet<DeviceKey>) -> Option<Vec<Command>> {
    let rollout = &release.rollout;
    let stored = catalog.policies().get(&release.id).filter(|_| rollout.state != RolloutState::Completed);
    let Some(stored) = stored else { return Some(Vec::new()) };
    let mut policy = stored.body.clone();
    let is_open = rollout.state == RolloutState::Active && rollout.stage_state != StageState::Passed;
    let admits_all = pacing::current_exposure(release, &policy) == Some(&Exposure::All);
    let stage = policy.stages.get_mut(rollout.stage_index as usize).filter(|_| is_open && admits_all)?;
    if stage.selector.devices.is_empty() {
        return stage.selector.is_everybody().then(Vec::new);
    }
    stage.selector.devices.extend(machines.iter().cloned());
    Some((policy != stored.body).then(|| apply(Spec::Policy(policy), stored.version)).into_iter().collect())
}

fn pin_id(bundle: &BundleId) -> String {
    format!("deploy-{bundle}")
}

fn pin_to(catalog: &Catalog, target: &Target, id: OverrideId, bundle: &BundleId, machines: &BTreeSet<DeviceKey>) -> Vec<Command> {
    let stored = catalog.overrides().get(&id);
    let mut devices = machines.clone();
    if let Some(OverrideTarget::Devices(pinned)) = stored.map(|stored| &stored.body.target) {
        if pinned.is_superset(machines) {
            return Vec::new();
        }
        devices.extend(pinned.iter().cloned());
    }
    let (product, bundle, target) = (target.product.clone(), bundle.clone(), OverrideTarget::Devices(devices));
    let spec = OverrideSpec { id, product, target, bundle, starts_at: None, ends_at: None, force: false, allow_downgrade: true };
    vec![apply(Spec::Override(spec), stored.map_or(0, |stored| stored.version))]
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
        assert_eq!(deploy(cluster, "1.0.0", &["m1"], "0.1.0").unwrap(), ["1.0.0", "-", "-"]);
        assert_eq!(deploy(cluster, "1.0.0", &["m1", "m2"], "0.1.0").unwrap(), ["1.0.0", "1.0.0", "-"]);
        assert_eq!(deploy(cluster, "2.0.0", &["m1", "m2"], "1.0.0").unwrap(), ["2.0.0", "2.0.0", "-"]);
        assert_eq!(deploy(cluster, "1.0.0", &["m1", "m2"], "2.0.0").unwrap(), ["1.0.0", "1.0.0", "-"]);
        assert_eq!(deploy(cluster, "3.0.0", &["m1", "m3"], "2.0.0").unwrap(), ["3.0.0", "1.0.0", "3.0.0"]);
        assert_eq!(deploy(cluster, "3.0.0", &["m2"], "1.0.0").unwrap(), ["3.0.0"; 3]);
        assert!(cluster.catalog().overrides().is_empty());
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
