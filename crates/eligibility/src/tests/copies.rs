//! A pause stops a release wherever it was handed on.

use tidegate_model::{CatalogChange, CohortId, ObjectRef, ReleaseId, RolloutState};

use crate::copies_of_paused;
use crate::reason::Reason;
use crate::request::Request;
use crate::snapshot::{Snapshot, Stamp};
use crate::testing::{World, after, ask, bundle_id, release_id, version};

/// `beta` follows `stable`, `nightly` follows `beta`; each has release 1 and, of the bundle of stable's, a copy of release 2.
fn world() -> World {
    let mut world = World::new();
    let follow = |world: &mut World, id: &str, other: &str| {
        world.cohort(id, |cohort| cohort.follows = Some(CohortId::new(other).unwrap()));
    };
    follow(&mut world, "beta", "stable");
    follow(&mut world, "nightly", "beta");
    world.bundle("b1", |_| {});
    world.bundle("b2", |_| {});
    for (cohort, first, second) in [("stable", "r1", "r2"), ("beta", "r11", "r2@beta"), ("nightly", "r12", "r2@beta@nightly")] {
        release(&mut world, (first, "1.0.0", "b1"), cohort, Some(second));
        release(&mut world, (second, "2.0.0", "b2"), cohort, None);
    }
    world
}

fn release(world: &mut World, (id, number, bundle): (&str, &str, &str), cohort: &str, next: Option<&str>) {
    world.release(id, |release| {
        release.cohort = CohortId::new(cohort).unwrap();
        release.bundle = bundle_id(bundle);
        release.version = Some(version(number));
        release.next = next.map(release_id);
    });
}

/// What a device of the cohort on version 1 hears.
fn outcome(world: &World, cohort: &str) -> (Reason, Option<String>) {
    world.answer(&Request { bundle: Some("b1"), attributes: &[("cohort", cohort)], ..ask() }, after(0))
}

fn offered(id: &str) -> (Reason, Option<String>) {
    (Reason::OfferLatest, Some(id.to_owned()))
}

const PAUSED: (Reason, Option<String>) = (Reason::Paused, None);

#[test]
fn a_pause_reaches_copies_and_copies_of_copies_and_goes_with_it() {
    let mut world = world();
    assert_eq!(outcome(&world, "beta"), offered("r2@beta"));
    world.state("r2", RolloutState::Paused);
    assert_eq!(["stable", "beta", "nightly"].map(|cohort| outcome(&world, cohort)), [PAUSED; 3]);
    let copies = [(release_id("r2"), vec![release_id("r2@beta"), release_id("r2@beta@nightly")])];
    assert_eq!(copies_of_paused(&world.catalog), copies.into());
    world.state("r2", RolloutState::Completed);
    assert_eq!(outcome(&world, "nightly"), offered("r2@beta@nightly"));
    // The pause of a copy stops what comes after it, not what it came from.
    world.state("r2@beta", RolloutState::Paused);
    assert_eq!(outcome(&world, "stable"), offered("r2"));
    assert_eq!([outcome(&world, "beta"), outcome(&world, "nightly")], [PAUSED; 2]);
}

#[test]
fn the_own_state_of_a_copy_takes_precedence() {
    let mut world = world();
    world.state("r2", RolloutState::Paused);
    world.release("r2@beta", |release| release.disabled = true);
    assert_eq!(outcome(&world, "beta"), (Reason::Disabled, None));
    world.state("r2@beta@nightly", RolloutState::RolledBack);
    assert_eq!(outcome(&world, "nightly"), (Reason::Withdrawn, None));
}

#[test]
fn only_copies_are_stopped() {
    let mut world = world();
    release(&mut world, ("r3@beta", "3.0.0", "b1"), "beta", None);
    world.release("r2@beta", |release| release.next = Some(release_id("r3@beta")));
    // Another bundle under such a name, and the same one under a name of its own.
    world.bundle("b3", |_| {});
    world.release("r3@beta", |release| release.bundle = bundle_id("b3"));
    release(&mut world, ("r3", "3.0.0", "b2"), "stable", None);
    world.release("r2", |release| release.next = Some(release_id("r3")));
    world.state("r3", RolloutState::Paused);
    assert_eq!(outcome(&world, "beta"), offered("r3@beta"));
    // The cohort that is followed has no copies of what its followers have.
    let mut world = self::world();
    release(&mut world, ("r2@beta@stable", "3.0.0", "b2"), "stable", None);
    world.release("r2", |release| release.next = Some(release_id("r2@beta@stable")));
    world.state("r2@beta", RolloutState::Paused);
    assert_eq!(outcome(&world, "stable"), offered("r2@beta@stable"));
}

/// Two products with the same version numbers: the second one's releases are all named after their cohorts.
#[test]
fn copies_of_imports_are_known_whatever_names_were_free() {
    for (origin, copy) in
        [("300", "300@beta"), ("300@stable", "300@beta"), ("300~2", "300@beta"), ("300@stable", "300@os.beta~2")]
    {
        let mut world = world();
        world.bundle("b3", |_| {});
        release(&mut world, (origin, "3.0.0", "b3"), "stable", None);
        release(&mut world, (copy, "3.0.0", "b3"), "beta", None);
        world.release("r2", |release| release.next = Some(release_id(origin)));
        world.release("r2@beta", |release| release.next = Some(release_id(copy)));
        assert_eq!(outcome(&world, "beta"), offered(copy));
        world.state(origin, RolloutState::Paused);
        assert_eq!(outcome(&world, "beta").0, Reason::OfferCandidate, "{copy} is a copy of {origin}");
    }
}

/// P-01 where a change of one release, or of a cohort, touches others.
#[test]
fn copies_are_compiled_with_what_stops_them() {
    let world = world();
    let (mut catalog, mut snapshot) = (world.catalog.clone(), world.snapshot());
    let mut step = |change: &dyn Fn(&mut World)| {
        let mut next = world.clone();
        next.catalog = catalog.clone();
        change(&mut next);
        let is_changed = |object: &tidegate_model::Object| catalog.get(&object.reference()).as_ref() != Some(object);
        let put = next.catalog.objects().filter(is_changed).map(CatalogChange::Put);
        let gone = catalog.objects().map(|object| object.reference()).filter(|name| next.catalog.get(name).is_none());
        let changes: Vec<_> = put.chain(gone.map(CatalogChange::Remove)).collect();
        let stamp = Stamp { config_version: snapshot.stamp().config_version + 1, ..snapshot.stamp() };
        snapshot = crate::compile(&snapshot, &next.catalog, &changes, stamp);
        assert_eq!(snapshot.products(), Snapshot::of(&next.catalog, stamp).products());
        catalog = next.catalog;
    };
    step(&|world| world.state("r2", RolloutState::Paused));
    step(&|world| world.cohort("beta", |_| {}));
    step(&|world| world.cohort("beta", |beta| beta.follows = Some(CohortId::new("stable").unwrap())));
    step(&|world| drop(world.catalog.apply(&CatalogChange::Remove(ObjectRef::Release(ReleaseId::new("r2@beta").unwrap())))));
    step(&|world| world.release("r2", |release| release.bundle = bundle_id("b1")));
    step(&|world| world.release("r2", |release| release.bundle = bundle_id("b2")));
    step(&|world| world.state("r2", RolloutState::Active));
}
