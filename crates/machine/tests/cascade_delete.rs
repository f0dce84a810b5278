//! Deletion of a product with all of its objects.

use tidegate_machine::limits::CASCADE_OBJECTS_MAX;
use tidegate_machine::settings::CASCADE_DELETE;
use tidegate_machine::{Applied, Code, State, apply, role_to_submit};
use tidegate_model::{
    AttestationKind, AttestationSpec, Bundle, CascadeDelete, Cohort, Command, Delete, Device, DeviceKey, FleetLimitOverrides,
    FleetLimitsChange, ObjectRef, Policy, Product, ProductId, ReleaseSpec, Role, SettingsChange, Spec, Transition, Trigger, Verb,
    VersionScheme,
};

use crate::world::{self, GENESIS, PUBLISH, WITHDRAW, bundle_id, cohort_id, document, os, release_id, transition};

fn run(state: &mut State, command: Command) -> Applied {
    let index = state.applied_index() + 1;
    apply(state, index, &world::entry(index, 0, "ops", &format!("q{index}"), command))
}

fn put(state: &mut State, specs: impl IntoIterator<Item = Spec>) {
    run(state, Command::Apply(specs.into_iter().map(document).collect())).result.unwrap();
}

fn app() -> ProductId {
    ProductId::new("app").unwrap()
}

fn device(product: ProductId, key: &str) -> Spec {
    Spec::Device(Device::new(DeviceKey::new(key).unwrap(), product))
}

fn cascade(expected_version: Option<u64>) -> Command {
    CascadeDelete { product: os(), expected_version }.into()
}

/// The product `app`, with the draft `r9`.
fn with_app() -> State {
    let mut state = State::new(GENESIS).at_cluster_version(CASCADE_DELETE);
    let release = ReleaseSpec::new(release_id(9), app(), cohort_id(0), bundle_id(9));
    let (cohort, bundle) = (Cohort::new(cohort_id(0), app()), Bundle::new(bundle_id(9), app()));
    let product = Spec::Product(Product { id: app(), ..world::product(VersionScheme::Integer) });
    put(&mut state, [product, Spec::Cohort(cohort), Spec::Bundle(bundle), Spec::Release(Box::new(release)), device(app(), "d0")]);
    state
}

/// Also the product `os`, with linked releases and drafts.
fn with_both() -> State {
    let mut state = with_app();
    run(&mut state, world::beginning()).result.unwrap();
    run(&mut state, world::staging()).result.unwrap();
    state
}

fn check_refused(state: &mut State, command: Command, code: Code, text: &str) {
    let before = state.catalog().digest();
    let rejection = run(state, command).result.unwrap_err();
    assert!(rejection.code == code && rejection.message.contains(text), "{rejection}");
    assert_eq!(state.catalog().digest(), before);
}

#[test]
fn a_product_is_deleted_with_all_of_its_objects_and_nothing_else() {
    let mut state = with_both();
    let kind = AttestationKind::new("qa").unwrap();
    let attestation = AttestationSpec { bundle: bundle_id(0), kind, by: None, evidence: "ticket".to_owned() };
    put(&mut state, [Spec::Attestation(attestation), device(os(), "d0")]);
    let overrides = FleetLimitOverrides { quota_bytes: Some(65_536), ..FleetLimitOverrides::default() };
    let fleet_limits = Some(FleetLimitsChange { product: Some(os()), overrides });
    run(&mut state, Command::Settings(SettingsChange { fleet_limits, ..SettingsChange::default() })).result.unwrap();

    let applied = run(&mut state, Command::Batch(vec![cascade(Some(1))]));
    assert_eq!(applied.result.unwrap().objects.len(), 23);
    assert_eq!(applied.audit.action, "delete product os with all of its objects");
    assert!(applied.replaced.iter().all(|replaced| replaced.product == Some(os())));
    assert_eq!(state.catalog(), with_app().catalog());
    assert_eq!(state.catalog().digest(), with_app().catalog().digest());
    assert_eq!(state.fleet_limit_table().entries().count(), 0);
    // No index remembers the old objects.
    run(&mut state, Command::Apply(vec![document(Spec::Product(Product::new(os())))])).result.unwrap();
    run(&mut state, Command::Delete(Delete { object: ObjectRef::Product(os()), expected_version: None })).result.unwrap();
    check_refused(&mut state, cascade(None), Code::NotFound, "product os");
}

#[test]
fn an_active_or_paused_rollout_blocks_the_deletion() {
    let mut state = with_both();
    for verb in [PUBLISH, Verb::Pause] {
        run(&mut state, transition(2, verb)).result.unwrap();
        check_refused(&mut state, cascade(None), Code::InUse, "while release r2 is");
    }
    let withdraw = Transition { reason: Some("obsolete".to_owned()), ..Transition::new(release_id(2), WITHDRAW) };
    run(&mut state, Command::Transition(withdraw)).result.unwrap();
    run(&mut state, cascade(None)).result.unwrap();
}

#[test]
fn a_reference_from_another_product_blocks_the_deletion() {
    let mut state = with_both();
    put(&mut state, [Spec::Policy(Policy { trigger: Trigger::After(release_id(2)), ..Policy::implicit(release_id(9)) })]);
    check_refused(&mut state, cascade(None), Code::InUse, "release r2 is referenced by policy r9 of another product");
}

#[test]
fn the_deletion_needs_an_admin_the_current_revision_and_an_entry_of_its_own() {
    let mut state = with_both();
    assert_eq!(role_to_submit(&Command::Batch(vec![cascade(None)])), Role::Admin);
    check_refused(&mut state, cascade(Some(2)), Code::Conflict, "expected 2");
    check_refused(&mut state, Command::Batch(vec![cascade(None), world::beginning()]), Code::InvalidObject, "no other command");
    let cascade_delete = Some(CascadeDelete { product: os(), expected_version: None });
    let settings = tidegate_model::SettingsChange { history_versions_max: Some(5), ..Default::default() };
    let mixed = tidegate_model::AmbiguousChange { settings, cascade_delete, trust: None };
    check_refused(&mut state, Command::Ambiguous(Box::new(mixed)), Code::InvalidObject, "other settings");
}

#[test]
fn a_product_past_the_limits_is_refused() {
    for (count, width, text) in [(CASCADE_OBJECTS_MAX, 1, "10000 objects"), (4_200, 125, "512 KiB")] {
        let mut state = with_both();
        put(&mut state, (0..count).map(|number| device(os(), &format!("{number:0width$}"))));
        check_refused(&mut state, cascade(None), Code::InUse, text);
    }
}
