//! A revert follows a device into a cohort that never had the withdrawn release.

use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{CohortId, RolloutState};

use crate::reason::Reason;
use crate::request::Request;
use crate::testing::{World, after, ask, bundle_id, release_id, version};

/// Both cohorts have version 1. Only `beta` has version 2, and has reverted it.
fn world() -> World {
    let mut world = World::new();
    world.product(|product| product.version_identifies_release = Some(true));
    world.cohort("beta", |_| {});
    add(&mut world, "r1", "stable", "1");
    add(&mut world, "r11", "beta", "1");
    add(&mut world, "r12", "beta", "2");
    world.release("r11", |release| release.next = Some(release_id("r12")));
    world.release("r12", |release| {
        release.rollout.state = RolloutState::RolledBack;
        release.rollout.revert_to = Some(release_id("r11"));
    });
    world
}

fn add(world: &mut World, id: &str, cohort: &str, major: &str) {
    let (bundle, number) = (format!("b{major}"), version(&format!("{major}.0.0")));
    world.bundle(&bundle, |bundle| bundle.version = Some(number.clone()));
    world.release(id, |release| {
        release.cohort = CohortId::new(cohort).unwrap();
        release.bundle = bundle_id(&bundle);
        release.version = Some(number.clone());
    });
}

/// The ways in which a device of `stable` can say that it has version 2.
fn requests() -> [Request<'static>; 3] {
    [
        Request { release: Some("r12"), ..ask() },
        Request { bundle: Some("b2"), ..ask() },
        Request { version: Some("2.0.0"), ..ask() },
    ]
}

fn assert_no_offer(world: &World) {
    for request in requests() {
        assert_eq!(world.answer(&request, after(0)).1, None, "{request:?}");
    }
}

#[test]
fn a_moved_device_goes_back_to_its_own_cohorts_release_of_the_target() {
    let world = world();
    for request in requests() {
        world.expect(&request, after(0), Reason::OfferRevert, "r1");
    }
    world.expect(&Request { release: Some("no id!"), version: Some("2.0.0"), ..ask() }, after(0), Reason::OfferRevert, "r1");
    let broken = Request { attributes: &[(UNHEALTHY_ATTRIBUTE, "r12")], ..ask() };
    world.expect(&Request { release: Some("r11"), ..broken }, after(0), Reason::OfferRevert, "r1");
    world.expect(&Request { version: Some("1.0.0"), ..broken }, after(0), Reason::OfferRevert, "r1");
    world.expect(&Request { release: Some("r1"), ..ask() }, after(0), Reason::UpToDate, "");
}

#[test]
fn a_withdrawal_without_a_target_moves_no_device() {
    let mut world = world();
    world.release("r12", |release| release.rollout.revert_to = None);
    assert_no_offer(&world);
}

#[test]
fn the_own_cohort_can_stop_the_target() {
    let mut world = world();
    world.release("r1", |release| release.disabled = true);
    assert_no_offer(&world);
}

#[test]
fn a_cohort_that_offers_the_withdrawn_version_keeps_its_devices_on_it() {
    let mut world = world();
    add(&mut world, "r2", "stable", "2");
    world.release("r1", |release| release.next = Some(release_id("r2")));
    assert_no_offer(&world);
}

#[test]
fn a_device_that_names_a_healthy_release_of_the_same_bundle_keeps_it() {
    let mut world = world();
    world.cohort("lab", |_| {});
    add(&mut world, "r22", "lab", "2");
    world.expect(&Request { release: Some("r22"), bundle: Some("b2"), ..ask() }, after(0), Reason::PositionUnknown, "");
}
