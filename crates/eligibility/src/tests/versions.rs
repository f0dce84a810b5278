//! What a device hears that says which version it runs, in whatever words: never of a release that may be older.

use tidegate_model::{RolloutState, VersionScheme};

use crate::reason::Reason;
use crate::request::Request;
use crate::testing::{World, after, ask, on, release_id, version};

/// The figure of the graph, which r0 is the way into.
fn with_entry() -> World {
    let mut world = World::graph();
    world.cohort("stable", |cohort| cohort.entry_release = Some(release_id("r0")));
    world
}

fn runs(version: &str) -> Request<'_> {
    Request { device: Some("dev-1"), version: Some(version), ..ask() }
}

#[test]
fn the_newest_version_is_up_to_date_however_it_is_written() {
    let mut world = with_entry();
    world.release("r1", |release| release.required = true);
    for written in
        ["2.0.0", "v2.0.0", "V2.0", " 2.0.0 ", "2", "2.0", "2.0.0.0", "\"2.0.0\"", "2.0.0 build5", "2.0.0+5", "3.0.0-dev"]
    {
        world.expect(&runs(written), after(0), Reason::DowngradeBlocked, "");
    }
}

#[test]
fn an_older_version_enters_where_a_requirement_accepts_it_however_it_is_written() {
    let mut world = World::graph();
    world.release("r4", |release| release.version_requirement = Some(">=1.0.1, <1.2.0".to_owned()));
    for written in ["1.0.1", "v1.0.1", " 1.0.1", "1.0.1 build5", "1.1", "1.2.0-rc.1"] {
        world.expect(&runs(written), after(0), Reason::OfferLatest, "r5");
    }
    world.expect(&runs("1.0.1-rc.1"), after(0), Reason::PositionUnknown, "");
}

#[test]
fn a_version_that_cannot_be_read_keeps_the_entry_release_away() {
    let world = with_entry();
    for written in ["banana", "2.0.0.1", "2.x", "1.0.0 build 5", "-"] {
        world.expect(&runs(written), after(0), Reason::PositionUnknown, "");
        assert!(world.candidates(&runs(written), after(0)).iter().all(|(_, why)| *why == Some(Reason::PositionUnknown)));
    }
    // Nothing told is a new device.
    for written in ["", " ", "\"\""] {
        world.expect(&runs(written), after(0), Reason::OfferLatest, "r5");
    }
}

#[test]
fn release_or_bundle_replaces_an_invalid_version() {
    let mut world = with_entry();
    world.expect(&Request { version: Some("banana"), ..on("r1") }, after(0), Reason::OfferLatest, "r5");
    world.expect(&Request { bundle: Some("b2"), ..runs("banana") }, after(0), Reason::OfferLatest, "r5");
    // Its bundle is of no release here and has a version: it may enter, and is not led down.
    world.bundle("bx", |bundle| bundle.version = Some(version("1.5.0")));
    world.expect(&Request { bundle: Some("bx"), ..runs("banana") }, after(0), Reason::OfferLatest, "r5");
    world.state("r5", RolloutState::Paused);
    world.expect(&Request { bundle: Some("bx"), ..runs("banana") }, after(0), Reason::Paused, "");
}

#[test]
fn an_override_lowers_no_version_that_cannot_be_read_unless_it_may() {
    let mut world = World::graph();
    world.bundle("x", |bundle| bundle.version = Some(version("1.0.0")));
    world.overriding("x", |_| {});
    world.expect(&runs("v0.9"), after(0), Reason::OfferOverride, "x");
    world.expect(&runs("v1.1"), after(0), Reason::OverrideUnavailable, "");
    world.expect(&runs("banana"), after(0), Reason::OverrideUnavailable, "");
    world.expect(&runs(""), after(0), Reason::OfferOverride, "x");
    world.expect(&Request { version: Some("banana"), ..on("r0") }, after(0), Reason::OfferOverride, "x");
    world.overriding("x", |chosen| chosen.allow_downgrade = true);
    world.expect(&runs("banana"), after(0), Reason::OfferOverride, "x");
}

#[test]
fn dotted_and_whole_versions_are_read_alike() {
    for (scheme, text, below) in [(VersionScheme::Dotted, "15.4", " v15.03"), (VersionScheme::Integer, "15", "V14.0 ")] {
        let mut world = World::new();
        world.product(|product| product.version_scheme = scheme);
        world.bundle("b1", |_| {});
        world.release("r1", |release| {
            release.version = Some(version(text));
            release.version_requirement = Some(">=1".to_owned());
        });
        world.expect(&runs(below), after(0), Reason::OfferLatest, "r1");
        world.expect(&runs(&format!("v{text}")), after(0), Reason::PositionUnknown, "");
    }
}

#[test]
fn a_requirement_covers_pre_releases_by_precedence() {
    let mut world = World::graph();
    world.release("r5", |release| release.version_requirement = Some(">=1.5.0, <2.0.0".to_owned()));
    world.expect(&runs("1.5.1-beta.1"), after(0), Reason::OfferLatest, "r5");
    world.expect(&runs("2.0.0-beta.1"), after(0), Reason::OfferLatest, "r5");
    world.expect(&runs("1.5.0-beta.1"), after(0), Reason::PositionUnknown, "");
}

#[test]
fn a_device_must_not_roll_back_across_a_version_that_has_no_way_back() {
    let mut world = World::graph();
    world.bundle("b1", |bundle| bundle.version = Some(version("1.1.0")));
    world.attest("b1", tidegate_model::withdrawal::NO_ROLLBACK);
    let snapshot = world.snapshot();
    for (runs, bundle, offered, expected) in [
        (Some("1.0.0"), "b1", "1.1.0", true),
        (None, "b1", "1.1.0", true),
        (Some("1.0.0"), "b5", "2.0.0", true),
        (Some("1.0.0"), "b2", "1.0.1", false),
        (Some("1.1.0"), "b5", "2.0.0", false),
        (Some("2.0.0"), "b1", "1.1.0", false),
    ] {
        let (bundle, text) = (&snapshot.catalog().bundles().get(bundle).unwrap().body, version(offered));
        let target = crate::Target { release: None, bundle, version: Some(&text) };
        assert_eq!(snapshot.forbids_rollback(&Request { version: runs, ..ask() }, &target), expected, "{runs:?} to {offered}");
    }
}
