//! A rollback puts a superseded release on offer again.

use proptest::prelude::*;
use tidegate_model::withdrawal::Withdrawal;
use tidegate_model::{CatalogChange, Object, Ppm, ReleaseId, RolloutState};

use crate::reason::Reason;
use crate::request::Request;
use crate::snapshot::{Snapshot, Stamp};
use crate::testing::{Dice, T, World, on, plausible_world, release_id, request_parts};

fn supersede(world: &mut World, id: &str) {
    world.release(id, |release| {
        (release.rollout.state, release.rollout.revert_to) = (RolloutState::RolledBack, None);
        Withdrawal::Healthy.write(&mut release.rollout);
    });
}

fn roll_back(world: &mut World, id: &str, to: &ReleaseId, is_halted: bool) {
    world.release(id, |release| {
        (release.rollout.state, release.rollout.revert_to) = (RolloutState::RolledBack, Some(to.clone()));
        release.rollout.revert_share = if is_halted { Ppm::NOBODY } else { Ppm::EVERYBODY };
        Withdrawal::Rollback { since: T, is_halted }.write(&mut release.rollout);
    });
}

#[test]
fn an_unproven_target_goes_only_to_devices_without_software_and_a_halt_stops_that() {
    let mut world = World::graph();
    world.release("r0", |release| release.version_requirement = Some(">=0.0.0".to_owned()));
    let new = Request { release: None, version: Some("0.0.0"), ..on("r0") };
    supersede(&mut world, "r1");
    roll_back(&mut world, "r5", &release_id("r1"), false);
    world.expect(&on("r0"), T, Reason::OfferCandidate, "r1");

    world.release("r1", |release| release.rollout.was_completed = false);
    world.expect(&on("r0"), T, Reason::Withdrawn, "");
    world.expect(&new, T, Reason::OfferCandidate, "r1");

    roll_back(&mut world, "r5", &release_id("r1"), true);
    world.expect(&new, T, Reason::OfferCandidate, "r0");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn a_patched_snapshot_follows_the_rollback_and_decides_like_the_reference(seed: u64) {
        let (mut world, dice) = (plausible_world(seed), &mut Dice::new(seed ^ 5));
        let releases = world.catalog.releases().values().map(|stored| &stored.body);
        let pairs = Vec::from_iter(releases.filter_map(|it| Some((it.id.clone(), it.next.clone()?))));
        prop_assume!(!pairs.is_empty());
        let (target, bad) = dice.pick(&pairs);
        supersede(&mut world, target.as_str());
        let mut snapshot = world.snapshot();
        for is_halted in [false, true] {
            roll_back(&mut world, bad.as_str(), &target, is_halted);
            let changes = [CatalogChange::Put(Object::Release(world.catalog.releases().get(&bad).unwrap().clone()))];
            let stamp = Stamp { config_version: snapshot.stamp().config_version + 1, ..snapshot.stamp() };
            snapshot = crate::compile(&snapshot, &world.catalog, &changes, stamp);
            let whole = Snapshot::of(&world.catalog, stamp);
            prop_assert_eq!(snapshot.products(), whole.products());
            for _ in 0..25 {
                let parts = request_parts(dice);
                world.outcome(&parts.request(), parts.now);
            }
        }
    }
}
