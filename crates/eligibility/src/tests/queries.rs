//! Devices of unknown version, single releases, and feeds.

use std::sync::Arc;

use proptest::prelude::*;
use tidegate_model::{Basis, Bundle, CatalogChange, Exposure, HoldKind, Object, Ppm, RolloutState, Stored};

use crate::RequiredReleases::{self, Install, Pass};
use crate::testing::{Dice, World, after, ask, plausible_world, release_id, request_parts, version};
use crate::{FeedKind, Query, Reason, Request, Source, decide_feed, decide_query, decide_traced};

/// r1 -> r2 -> r3, with the versions 1.0.0 to 3.0.0, all completed.
fn chain() -> World {
    let mut world = World::new();
    for number in 1..=3 {
        world.bundle(&format!("b{number}"), |_| {});
        world.release(&format!("r{number}"), |release| {
            release.version = Some(version(&format!("{number}.0.0")));
            release.next = (number < 3).then(|| release_id(&format!("r{}", number + 1)));
        });
    }
    world
}

fn any_version(required: RequiredReleases) -> Query<'static> {
    Query::UpdateFromAnyVersion { required, can_install: &|_| true }
}

/// The offered release, else the reason.
fn result(world: &World, request: &Request<'_>, query: Query<'_>) -> String {
    let snapshot = world.snapshot();
    let decision = decide_query(&snapshot, request, query, after(1));
    decision.target.and_then(|target| target.release).map_or(decision.reason.as_str(), |id| id.as_str()).to_owned()
}

fn unknown(world: &World) -> String {
    result(world, &ask(), any_version(Pass))
}

#[test]
fn stopping_a_release_does_not_offer_its_predecessor_unless_the_operator_reverts() {
    let mut world = chain();
    assert_eq!(unknown(&world), "r3");
    world.state("r3", RolloutState::Paused);
    assert_eq!(unknown(&world), "PAUSED");
    world.state("r3", RolloutState::RolledBack);
    assert_eq!(unknown(&world), "WITHDRAWN");
    world.release("r3", |release| {
        (release.rollout.revert_to, release.rollout.revert_share) = (Some(release_id("r1")), Ppm::EVERYBODY)
    });
    assert_eq!(unknown(&world), "r1");
}

#[test]
fn a_device_outside_the_canary_gets_the_predecessor_until_the_policy_is_edited() {
    let mut world = chain();
    world.roll_out("r3", |policy| policy.stages[0].exposure = Exposure::Percent { share: Ppm::NOBODY, basis: Basis::Hash });
    for state in [RolloutState::Paused, RolloutState::RolledBack, RolloutState::Active] {
        world.state("r3", state);
        assert_eq!(unknown(&world), "r2", "{state:?}");
    }
    let edited = Stored { version: 2, ..(**world.catalog.policies().get("r3").unwrap()).clone() };
    world.catalog.apply(&CatalogChange::Put(Object::Policy(Arc::new(edited))));
    assert_eq!(unknown(&world), "NO_DEVICE_KEY", "the share may have been larger");
}

#[test]
fn a_required_release_is_installed_or_passed_but_never_passed_while_it_is_stopped() {
    let mut world = chain();
    world.release("r2", |release| release.required = true);
    assert_eq!([result(&world, &ask(), any_version(Install)), unknown(&world)], ["r2", "r3"]);
    world.release("r2", |release| release.disabled = true);
    assert_eq!(unknown(&world), "DISABLED");
}

#[test]
fn a_device_that_installs_step_by_step_honors_version_requirements() {
    let mut world = chain();
    world.release("r1", |release| release.version_requirement = Some("<1.0.0".to_owned()));
    world.release("r3", |release| release.version_requirement = Some(">=2.0.0, <3.0.0".to_owned()));
    assert_eq!(result(&world, &ask(), any_version(Install)), "r2");
}

#[test]
fn a_release_without_a_file_for_the_client_is_passed_over() {
    let can_install = &|bundle: &Bundle| bundle.id.as_str() != "b3";
    assert_eq!(result(&chain(), &ask(), Query::UpdateFromAnyVersion { required: Pass, can_install }), "r2");
}

#[test]
fn a_reported_version_counts_even_if_it_gives_no_position() {
    for (reported, expected) in
        [("0.5.0", "r3"), ("3.0.0", "UP_TO_DATE"), ("4.0.0", "DOWNGRADE_BLOCKED"), ("?", "POSITION_UNKNOWN")]
    {
        assert_eq!(result(&chain(), &Request { version: Some(reported), ..ask() }, any_version(Install)), expected, "{reported}");
    }
}

#[test]
fn a_single_release_does_not_depend_on_later_ones() {
    let mut world = chain();
    world.release("r2", |release| release.disabled = true);
    let results = ["r1", "r2", "r9"].map(|id| result(&world, &ask(), Query::Release(id)));
    assert_eq!(results, ["r1", "DISABLED", "NOT_PUBLISHED"]);
}

#[test]
fn a_closed_window_empties_a_live_feed_but_not_an_exported_one() {
    let mut world = chain();
    world.hold(HoldKind::Window, |_| {});
    let (snapshot, cohort) = (world.snapshot(), &world.catalog.cohorts().values().next().unwrap().body);
    let verdict = |kind| decide_feed(&snapshot, cohort, kind, after(1))[2].verdict;
    assert_eq!((verdict(FeedKind::Live), verdict(FeedKind::Static)), (Err(Reason::HoldWindow), Ok(None)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn stopping_the_offered_release_offers_no_other_to_a_device_of_unknown_version(seed: u64) {
        let (world, dice) = (plausible_world(seed), &mut Dice::new(seed ^ 3));
        let snapshot = world.snapshot();
        for required in [Install, Pass].repeat(5) {
            let parts = request_parts(dice);
            let request = Request { release: None, bundle: None, version: None, ..parts.request() };
            let before = decide_query(&snapshot, &request, any_version(required), parts.now);
            let Some(id) = before.target.and_then(|target| target.release).filter(|_| before.source == Some(Source::Release)) else { continue };
            let mut stopped = world.clone();
            stopped.release(id.as_str(), |release| match release.rollout.state {
                RolloutState::Active => release.rollout.state = RolloutState::Paused,
                _ => release.disabled = true, // Only an active rollout can be paused.
            });
            let stopped = stopped.snapshot();
            let after = decide_query(&stopped, &request, any_version(required), parts.now);
            prop_assert!(!after.is_offer(), "{id} was stopped: {after:?}");
        }
    }

    #[test]
    fn a_device_with_a_position_and_a_version_gets_the_ordinary_decision(seed: u64) {
        let (snapshot, dice) = (plausible_world(seed).snapshot(), &mut Dice::new(seed ^ 4));
        for _ in 0..20 {
            let parts = request_parts(dice);
            let request = Request { version: Some("1.0.0"), ..parts.request() };
            let mut trace = Vec::new();
            let ordinary = decide_traced(&snapshot, &request, parts.now, &mut trace);
            // The reason does not tell: a device from another cohort is offered a revert without a position.
            if trace.iter().any(|entry| matches!(entry, crate::Entry::Position { .. })) {
                prop_assert_eq!(decide_query(&snapshot, &request, any_version(Pass), parts.now), ordinary);
            }
        }
    }
}
