//! A program that uses the names which only the SDK of commit b9395c0 documented. Frozen: fix the SDK, not this file.

use tidegate_model::command::{AttestationSpec, HoldSpec, OverrideSpec, ReleaseSpec, Spec};
use tidegate_model::object::{ObjectKind, ObjectRef};
use tidegate_model::policy::Gate;
use tidegate_model::steer::{Lack, Steer, SteerStep, memory_id};
use tidegate_model::{BundleId, Catalog, Command, DeviceKey, Invalid, Policy, ProductId, ReleaseId, VersionScheme};

/// Needs no cluster.
pub fn main() -> Result<(), Invalid> {
    let release = ReleaseId::new("r1")?;
    let mut policy = Policy::implicit(release.clone());
    assert_eq!(policy.validate(), []);
    policy.stages[0].gate = Some(Gate { min_sample: 1, max_failures: Some(0), ..Default::default() });
    assert_eq!(validate(&Spec::Policy(policy))[0].field, "stages[0].gate.max_failures");
    assert_eq!(ObjectRef::Policy(release.clone()).kind(), ObjectKind::Policy);

    let step: tidegate_model::SteerStep = SteerStep::Doubt { domain: None, lack: Lack::Sample };
    assert_eq!(step.as_str(), "doubt");
    let steer: tidegate_model::Steer = Steer { release, expected_version: 1, step };
    assert!(!Command::Steer(steer.clone()).only_stops());
    assert_eq!(Some(steer.clone()).map(Command::Steer), Some(Command::Steer(steer)));
    assert!(memory_id(&ProductId::new("os")?, &DeviceKey::new("d")?, &BundleId::new("b")?).as_str().starts_with("memory-"));

    let catalog = Catalog::default();
    assert_eq!(tidegate_model::canonical::roots_hash(catalog.roots()), catalog.digest());
    assert_eq!(tidegate_model::release::Place::Latest, tidegate_model::Place::Latest);
    assert_eq!(tidegate_client::Place { epoch: 0, ..Default::default() }.config_version, 0);
    assert!(tidegate_eligibility::limits::LANES_MAX > 0);
    Ok(())
}

/// No trait is in scope.
fn validate(spec: &Spec) -> Vec<Invalid> {
    match spec {
        Spec::Product(spec) => spec.validate(),
        Spec::Cohort(spec) => spec.validate(),
        Spec::Bundle(spec) => spec.validate(),
        Spec::Release(spec) => [ReleaseSpec::validate(spec), spec.validate_versions(VersionScheme::SemVer)].concat(),
        Spec::Policy(spec) => spec.validate(),
        Spec::Device(spec) => spec.validate(),
        Spec::Hold(spec) => HoldSpec::validate(spec),
        Spec::Override(spec) => OverrideSpec::validate(spec),
        Spec::Exclusion(spec) => spec.validate(),
        Spec::Attestation(spec) => AttestationSpec::validate(spec),
        _ => Vec::new(),
    }
}
