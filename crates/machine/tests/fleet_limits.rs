//! Quotas and retention of fleet state as replicated settings.

use tidegate_machine::settings::FLEET_LIMITS;
use tidegate_machine::{Applied, Code, State, apply};
use tidegate_model::{
    Command, Delete, Entry, FleetLimitOverrides, FleetLimits, FleetLimitsChange, ObjectRef, Principal, Product, ProductId,
    RequestId, Retention, Seed, SettingsChange, Span, Spec, Timestamp,
};

use crate::world::{GENESIS, START, document};

fn id(product: &str) -> ProductId {
    ProductId::new(product).unwrap()
}

fn run(state: &mut State, command: Command) -> Applied {
    let index = state.applied_index() + 1;
    let (principal, request_id) = (Principal::new("ops").unwrap(), RequestId::new(&format!("q{index}")).unwrap());
    let proposed_at = Timestamp::from_secs(START);
    apply(state, index, &Entry { proposed_at, principal, auth_epoch: 0, request_id, seed: Seed([0; 32]), command })
}

fn put_product(state: &mut State, product: &str, window_days: u64) {
    let product = Product { active_window: Span::from_days(window_days), ..Product::new(id(product)) };
    run(state, Command::Apply(vec![document(Spec::Product(product))])).result.unwrap();
}

fn two_products() -> State {
    let mut state = State::new(GENESIS).at_cluster_version(FLEET_LIMITS);
    put_product(&mut state, "app", 30);
    put_product(&mut state, "os", 30);
    state
}

fn change(product: Option<&str>, overrides: FleetLimitOverrides) -> SettingsChange {
    SettingsChange { fleet_limits: Some(FleetLimitsChange { product: product.map(id), overrides }), ..SettingsChange::default() }
}

fn set(state: &mut State, product: Option<&str>, overrides: FleetLimitOverrides) -> Applied {
    run(state, Command::Settings(change(product, overrides)))
}

fn quota(bytes: u64) -> FleetLimitOverrides {
    FleetLimitOverrides { quota_bytes: Some(bytes), ..FleetLimitOverrides::default() }
}

fn keep_devices(days: u64) -> FleetLimitOverrides {
    FleetLimitOverrides { device_retention: Some(Retention::For(Span::from_days(days))), ..FleetLimitOverrides::default() }
}

#[test]
fn a_product_inherits_each_limit_that_it_does_not_override() {
    let mut state = two_products();
    assert_eq!(state.fleet_limits(&id("app")), FleetLimits::default());
    set(&mut state, None, FleetLimitOverrides { quota_bytes: Some(1 << 20), ..keep_devices(90) }).result.unwrap();
    let forever = FleetLimitOverrides { device_retention: Some(Retention::Forever), ..FleetLimitOverrides::default() };
    let action = set(&mut state, Some("app"), forever).audit.action;
    assert_eq!(action, "set fleet limits of product app (quota_bytes=default device_retention=off attempt_retention=default)");
    let default = FleetLimits { quota_bytes: 1 << 20, device_retention: Some(Span::from_days(90)), attempt_retention: None };
    assert_eq!(state.fleet_limits(&id("os")), default);
    assert_eq!(state.fleet_limits(&id("app")), FleetLimits { device_retention: None, ..default });
    set(&mut state, Some("app"), FleetLimitOverrides::default()).result.unwrap();
    assert_eq!(state.fleet_limits(&id("app")), default);
}

#[test]
fn invalid_limits_change_nothing() {
    let mut state = two_products();
    let at_once = FleetLimitOverrides { attempt_retention: Some(Retention::For(Span::ZERO)), ..FleetLimitOverrides::default() };
    for (change, code) in [
        (change(None, quota(65_535)), Code::InvalidObject),
        (change(None, quota(u64::MAX)), Code::InvalidObject),
        (change(None, at_once), Code::InvalidObject),
        (change(Some("app"), keep_devices(29)), Code::InvalidObject),
        (change(Some("none"), quota(65_536)), Code::NotFound),
        (SettingsChange { expected_version: Some(7), ..change(None, quota(65_536)) }, Code::Conflict),
    ] {
        assert_eq!(run(&mut state, Command::Settings(change.clone())).result.unwrap_err().code, code, "{change:?}");
        assert_eq!((state.fleet_limit_table().entries().count(), state.settings().version), (0, 1));
    }
}

#[test]
fn no_device_expires_within_the_active_window() {
    let mut state = two_products();
    set(&mut state, None, keep_devices(7)).result.unwrap();
    assert_eq!(state.fleet_limits(&id("os")).device_retention, Some(Span::from_days(30)));
    set(&mut state, Some("app"), keep_devices(30)).result.unwrap();
    put_product(&mut state, "app", 60);
    set(&mut state, Some("app"), FleetLimitOverrides { quota_bytes: Some(1 << 20), ..keep_devices(30) }).result.unwrap();
    assert_eq!(state.fleet_limits(&id("app")).device_retention, Some(Span::from_days(60)));
}

#[test]
fn limits_are_deleted_with_their_product() {
    let mut state = two_products();
    for _ in 0..2 {
        set(&mut state, Some("app"), quota(65_536)).result.unwrap();
        assert_eq!(state.settings().version, 2);
    }
    run(&mut state, Command::Delete(Delete { object: ObjectRef::Product(id("app")), expected_version: None })).result.unwrap();
    put_product(&mut state, "app", 30);
    assert_eq!((state.fleet_limits(&id("app")), state.settings().version), (FleetLimits::default(), 3));
}
