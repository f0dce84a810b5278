//! Natural versions, build IDs and the cohorts of boards.

use proptest::prelude::*;
use tidegate_model::{Artifact, CatalogChange, CohortId, Feature, Scheme};

use crate::reason::Reason;
use crate::request::Request;
use crate::testing::{Dice, T, World, ask, plausible_world, release_id, request_parts, version};

const VERSIONS: [&str; 9] =
    ["1.0.0", "v1.0", "1.1.0-r9", "1.1.0-r10", "1.1.0+jammy", "1.2.0-abc1234", "1.2.0-def5678", "dunfell", "kirkstone"];
const PLATFORMS: [&str; 4] = ["any;board=akita", "any;board=komodo;build=AC1A", "any;build=AC2B", "any;from=dunfell"];

fn file(platform: &str) -> Artifact {
    let (name, sha256, base_sha256, url, digests, signature) = Default::default();
    Artifact { name, size: 1, sha256, base_sha256, url, digests, signature, platform: Some(platform.to_owned()) }
}

/// Respells some versions of the world, and moves the releases of `rc` to the cohort of a board.
fn with_images(mut world: World, dice: &mut Dice) -> World {
    world.product(|product| {
        product.set_scheme(Scheme::Natural);
        product.set(Feature::Boards, true);
    });
    world.cohort("stable:akita", |_| {});
    let before = world.catalog.clone();
    for id in before.bundles().keys() {
        world.bundle(id.as_str(), |bundle| {
            bundle.version = dice.maybe(60, &VERSIONS).map(version).or(bundle.version.take());
            bundle.artifacts = dice.some(25, &PLATFORMS).into_iter().map(file).collect();
        });
    }
    for id in before.releases().keys() {
        world.release(id.as_str(), |release| {
            release.version = release.version.take().filter(|_| dice.chance(40));
            if release.cohort.as_str() == "rc" {
                release.cohort = CohortId::new("stable:akita").unwrap();
            }
        });
    }
    world
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn compiled_decisions_are_those_of_the_catalog(seed: u64) {
        let (plain, dice) = (plausible_world(seed), &mut Dice::new(seed ^ 1));
        let world = with_images(plain.clone(), dice);
        let changes = Vec::from_iter(world.catalog.objects().map(CatalogChange::Put));
        let updated = crate::compile(&plain.snapshot(), &world.catalog, &changes, world.stamp());
        prop_assert!(updated.products() == world.snapshot().products());
        for _ in 0..40 {
            let parts = request_parts(dice);
            let reported = dice.maybe(60, &VERSIONS).or(dice.maybe(30, &["AC1A", "AC2B", "0", "1.1.0+other"]));
            world.outcome(&Request { version: reported.or(parts.request().version), ..parts.request() }, parts.now);
        }
    }
}

#[test]
fn code_names_follow_publication_and_an_unknown_one_is_never_older() {
    let mut world = World::new();
    world.product(|product| product.set_scheme(Scheme::Natural));
    for (number, name) in ["zeus", "dunfell", "kirkstone"].into_iter().enumerate() {
        world.bundle(&format!("b{number}"), |bundle| {
            (bundle.version, bundle.artifacts) = (Some(version(name)), vec![file("any")])
        });
        world.release(&format!("r{number}"), |release| {
            release.next = (number < 2).then(|| release_id(&format!("r{}", number + 1)))
        });
    }
    let on = |version| Request { device: Some("dev-1"), version: Some(version), ..ask() };
    world.expect(&on("zeus"), T, Reason::OfferLatest, "r2");
    world.expect(&on("kirkstone"), T, Reason::UpToDate, "");
    for unknown in ["scarthgap", "1.0.0"] {
        world.expect(&on(unknown), T, Reason::PositionUnknown, "");
    }
}
