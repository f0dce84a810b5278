//! A share with an adaptive gate also admits the roster.

use tidegate_model::{Basis, Exposure, Gate, PassedStage, Ppm, Salt, Stage};

use crate::request::Request;
use crate::testing::{World, after, device_key, on, release_id};

/// With the salt below, the smallest shares that admit these are 40.6%, 2.3% and 33.8%.
const DEVICES: [&str; 3] = ["dev-0001", "dev-0002", "dev-0003"];

fn share(ppm: u32) -> Exposure {
    Exposure::Percent { share: Ppm::new(ppm).unwrap(), basis: Basis::Hash }
}

/// r5 in a first stage of this share, with dev-0001 on the roster and dev-0003 dismissed from it.
fn world(ppm: u32, adaptive: bool) -> World {
    let mut world = World::graph();
    let gate = Some(Gate { adaptive, ..Gate::default() });
    world.roll_out("r5", |policy| {
        policy.stages = vec![
            Stage { name: "first".to_owned(), exposure: share(ppm), gate, ..Stage::everybody() },
            Stage { name: "second".to_owned(), exposure: share(0), ..Stage::everybody() },
        ];
    });
    world.release("r5", |release| {
        release.rollout.salt = Some(Salt([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]));
        release.rollout.admitted.insert(device_key(DEVICES[0]));
        release.rollout.dismissed.insert(device_key(DEVICES[2]));
    });
    world
}

fn offered(world: &World) -> [bool; 3] {
    DEVICES.map(|key| {
        let outcome = world.outcome(&Request { device: Some(key), ..on("r4") }, after(0));
        outcome.reason.is_offer() && outcome.target.is_some_and(|target| target.0 == Some(release_id("r5")))
    })
}

#[test]
fn an_adaptive_share_admits_by_position_or_by_roster() {
    assert_eq!(offered(&world(100_000, true)), [true, true, false]);
}

#[test]
fn a_plain_or_empty_share_ignores_the_roster() {
    assert_eq!(offered(&world(100_000, false)), [false, true, false]);
    assert_eq!(offered(&world(0, true)), [false, false, false]);
}

#[test]
fn a_passed_adaptive_share_keeps_its_roster() {
    let mut world = world(100_000, true);
    world.release("r5", |release| {
        release.rollout.passed.push(PassedStage { name: "first".to_owned(), exposure: share(100_000) });
        release.rollout.stage_index = 1;
    });
    assert_eq!(offered(&world), [true, true, false]);
}
