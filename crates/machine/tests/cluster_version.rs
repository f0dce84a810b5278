//! What waits until all members of a cluster know it.

use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Applied, Code, State, apply};
use tidegate_model::{
    Bundle, BundleId, Command, Device, DeviceKey, DeviceState, Entry, Principal, Product, ProductId, RequestId, Seed,
    SettingsChange, Spec, Timestamp, VersionScheme, VersionText,
};

use crate::world::{GENESIS, START, document};

struct Cluster {
    state: State,
}

impl Cluster {
    fn of_version(version: u32) -> Self {
        let mut cluster = Self { state: State::new(GENESIS) };
        cluster.raise(version);
        cluster
    }

    fn raise(&mut self, version: u32) {
        self.entry(Command::Settings(SettingsChange { cluster_version: Some(version), ..SettingsChange::default() }))
            .result
            .unwrap();
    }

    fn entry(&mut self, command: Command) -> Applied {
        self.entry_of("ops", command)
    }

    fn entry_of(&mut self, principal: &str, command: Command) -> Applied {
        let index = self.state.applied_index() + 1;
        let entry = Entry {
            proposed_at: Timestamp::from_secs(START),
            principal: Principal::new(principal).unwrap(),
            auth_epoch: 0,
            request_id: RequestId::new(&format!("q{index}")).unwrap(),
            seed: Seed([0; 32]),
            command,
        };
        apply(&mut self.state, index, &entry)
    }

    fn apply(&mut self, specs: Vec<Spec>) -> Applied {
        self.entry(Command::Apply(specs.into_iter().map(document).collect()))
    }

    /// What the stored product says after a manifest said `wanted`.
    fn says(&mut self, id: &str, wanted: Option<bool>) -> Option<bool> {
        self.apply(vec![product(id, VersionScheme::SemVer, wanted)]).result.unwrap();
        self.state.catalog().products().get(id).unwrap().body.version_identifies_release
    }

    fn version_of(&self, bundle: &str) -> String {
        self.state.catalog().bundles().get(bundle).unwrap().body.version.as_ref().unwrap().to_string()
    }
}

fn product(id: &str, version_scheme: VersionScheme, version_identifies_release: Option<bool>) -> Spec {
    Spec::Product(Product {
        version_scheme,
        allow_unregistered: true,
        version_identifies_release,
        ..Product::new(ProductId::new(id).unwrap())
    })
}

fn bundle(id: &str, product: &str, version: &str) -> Spec {
    Spec::Bundle(Bundle {
        version: Some(VersionText::new(version).unwrap()),
        ..Bundle::new(BundleId::new(id).unwrap(), ProductId::new(product).unwrap())
    })
}

#[test]
fn a_product_keeps_what_it_says_of_versions_until_a_manifest_says_otherwise() {
    let mut cluster = Cluster::of_version(1);
    assert_eq!(cluster.says("old", None), None);
    cluster.raise(CLUSTER_VERSION_MAX);
    assert_eq!(cluster.says("old", None), None, "stored before");
    assert_eq!(cluster.says("new", None), Some(true));
    assert_eq!(cluster.says("new", Some(false)), Some(false));
    assert_eq!(cluster.says("new", None), Some(false));
    assert_eq!(cluster.says("old", Some(true)), Some(true));
    assert_eq!(cluster.says("old", None), Some(true));
}

#[test]
fn versions_are_stored_in_the_form_of_their_scheme() {
    let mut cluster = Cluster::of_version(CLUSTER_VERSION_MAX);
    let written = || {
        vec![
            bundle("b1", "app", "v1.2"),
            bundle("b2", "app", "1.2.0+007"),
            bundle("b3", "tool", "V15.04"),
            bundle("b4", "fw", "7.0"),
            product("app", VersionScheme::SemVer, None),
            product("tool", VersionScheme::Dotted, None),
            product("fw", VersionScheme::Integer, None),
        ]
    };
    cluster.apply(written()).result.unwrap();
    let stored = ["b1", "b2", "b3", "b4"].map(|bundle| cluster.version_of(bundle));
    assert_eq!(stored, ["1.2.0", "1.2.0+007", "15.04", "7"]);
    assert!(cluster.apply(written()).changes.is_empty(), "the same manifests again");
    let refused = cluster.apply(vec![bundle("b5", "app", "1.2.3.4")]).result.unwrap_err();
    assert_eq!((refused.code, refused.fields[0].invalid.value.as_str()), (Code::InvalidObject, "1.2.3.4"));
    // Members of an older build would refuse what this one takes.
    let mut older = Cluster::of_version(1);
    assert_eq!(older.apply(written()).result.unwrap_err().code, Code::InvalidObject);
}

#[test]
fn audit_records_name_changed_objects_from_version_6_and_keep_their_wording_below() {
    let products = |count: usize| (0..count).map(|number| product(&format!("p{number}"), VersionScheme::SemVer, None)).collect();
    let mut cluster = Cluster::of_version(5);
    assert_eq!(cluster.apply(products(2)).audit.action, "apply 2", "older builds hash this text");
    cluster.raise(6);
    assert_eq!(cluster.apply(products(2)).audit.action, "apply product p0, product p1");
    assert_eq!(cluster.apply(products(3)).audit.action, "apply product p2");
    let large = cluster.apply(products(100)).audit;
    assert!(large.action.ends_with("product p10 and 89 more"), "{}", large.action);
    assert_eq!(large.objects.len(), 97);
}

#[test]
fn only_the_write_that_decommissions_a_device_is_audited_as_such() {
    let device = |state, tag: &str| {
        let device = Device::new(DeviceKey::new("d1").unwrap(), ProductId::new("app").unwrap());
        Spec::Device(Device { state, tags: [tag.to_owned()].into(), ..device })
    };
    let mut cluster = Cluster::of_version(6);
    cluster.apply(vec![product("app", VersionScheme::SemVer, None), device(DeviceState::Active, "a")]).result.unwrap();
    assert_eq!(cluster.apply(vec![device(DeviceState::Decommissioned, "a")]).audit.action, "decommission device app/d1");
    assert_eq!(cluster.apply(vec![device(DeviceState::Decommissioned, "b")]).audit.action, "apply device app/d1");
}

#[test]
fn a_new_product_is_private_and_an_existing_one_keeps_its_access() {
    use tidegate_model::Access::{Private, Public, PublicByDefault};
    let access_after = |cluster: &mut Cluster, id: &str, access| {
        cluster.apply(vec![Spec::Product(Product { access, ..Product::new(ProductId::new(id).unwrap()) })]).result.unwrap();
        cluster.state.catalog().products().get(id).unwrap().body.access
    };
    let mut cluster = Cluster::of_version(8);
    assert_eq!(access_after(&mut cluster, "old", None), None);
    cluster.raise(9);
    for (id, wanted, expected) in [
        ("old", None, None),
        ("old", Some(PublicByDefault), None),
        ("old", Some(Public), Some(Public)),
        ("old", None, Some(Public)),
        ("old", Some(Private), Some(Private)),
        ("new", None, Some(Private)),
        ("new", Some(PublicByDefault), Some(Private)),
        ("trial", Some(PublicByDefault), Some(PublicByDefault)),
        ("trial", None, Some(PublicByDefault)),
    ] {
        assert_eq!(access_after(&mut cluster, id, wanted), expected, "{id} {wanted:?}");
    }
}

#[test]
fn the_raise_to_version_9_gives_a_hold_its_own_field() {
    use tidegate_model::{
        Cohort, CohortId, ControllerStep, Held, HeldCause, ReleaseId, ReleaseSpec, Signal, StepAction, Transition, Verb,
    };
    let mut cluster = Cluster::of_version(8);
    let (os, stable, r1) = (ProductId::new("os").unwrap(), CohortId::new("stable").unwrap(), ReleaseId::new("r1").unwrap());
    let bundle = Bundle::new(BundleId::new("b1").unwrap(), os.clone());
    let release = ReleaseSpec::new(r1.clone(), os.clone(), stable.clone(), bundle.id.clone());
    let objects = [Spec::Cohort(Cohort::new(stable, os)), Spec::Bundle(bundle), Spec::Release(Box::new(release))];
    cluster.apply([product("os", VersionScheme::SemVer, None)].into_iter().chain(objects).collect()).result.unwrap();
    cluster
        .entry(Command::Transition(Transition::new(r1.clone(), Verb::Publish { supersede: false, insert_unphased: false })))
        .result
        .unwrap();
    let stored = |cluster: &Cluster| cluster.state.catalog().releases()[&r1].clone();

    let message =
        "stage all: site south: devices have stopped checking after the release worked on them (9 known devices; 3 missing)";
    let (held, expected_version) = (Held::new(HeldCause::NoReports, message), stored(&cluster).version);
    let step = ControllerStep { release: r1.clone(), expected_version, step: StepAction::SetHeld(Some(held.clone())) };
    cluster.entry_of("controller", Command::ControllerStep(step)).result.unwrap();
    assert_eq!(stored(&cluster).body.rollout.flag, Some(format!("NO_REPORTS: {message}")));

    cluster.raise(9);
    let (after, typed) = (stored(&cluster), Held { signal: Signal::ProvenContact, slice: Some("site south".to_owned()), ..held });
    assert_eq!((after.version, &after.body.rollout.flag, after.body.rollout.held()), (expected_version, &None, Some(typed)));
}

#[test]
fn from_version_9_a_gate_gets_the_rules_of_its_test_and_a_published_one_keeps_its_own() {
    use tidegate_model::{Cohort, CohortId, Gate, Policy, ReleaseId, ReleaseSpec, Stage, Transition, Verb};
    let mut cluster = Cluster::of_version(8);
    let (os, stable) = (ProductId::new("os").unwrap(), CohortId::new("stable").unwrap());
    let bundle = Bundle::new(BundleId::new("b1").unwrap(), os.clone());
    let ids = ["published", "draft"].map(|id| ReleaseId::new(id).unwrap());
    let releases =
        ids.clone().map(|id| Spec::Release(Box::new(ReleaseSpec::new(id, os.clone(), stable.clone(), bundle.id.clone()))));
    let sequential_test = tidegate_machine::built_in::gate(tidegate_machine::built_in::DEFAULT_BAKE).sequential_test;
    let gate = Gate { sequential_test, isolate: vec!["model".to_owned()], ..Gate::default() };
    let stages = vec![Stage { gate: Some(gate.clone()), ..Stage::everybody() }];
    let policies = ids.clone().map(|id| Policy { stages: stages.clone(), ..Policy::implicit(id) });
    let objects = [product("os", VersionScheme::SemVer, None), Spec::Cohort(Cohort::new(stable, os)), Spec::Bundle(bundle)];
    cluster.apply(objects.into_iter().chain(releases).chain(policies.clone().map(Spec::Policy)).collect()).result.unwrap();
    let publish = Transition::new(ids[0].clone(), Verb::Publish { supersede: false, insert_unphased: false });
    cluster.entry(Command::Transition(publish)).result.unwrap();
    let stored = |cluster: &Cluster, id: &ReleaseId| cluster.state.catalog().policies()[id].body.stages[0].gate.clone().unwrap();
    assert_eq!(stored(&cluster, &ids[1]), gate);

    cluster.raise(9);
    // As a program sends them, and as a manifest is read.
    for wanted in [policies.clone(), policies.map(|policy| policy.with_rules(None))] {
        cluster.apply(wanted.map(Spec::Policy).into()).result.unwrap();
        assert_eq!(stored(&cluster, &ids[0]), gate);
        assert_eq!(
            stored(&cluster, &ids[1]),
            Gate { bake: gate.bake, ..tidegate_machine::built_in::gate(tidegate_machine::built_in::DEFAULT_BAKE) }
        );
    }
}
