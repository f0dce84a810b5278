//! Checks the generated catalogs: their sizes, that they have requests of every class, and that decisions are correct and do not
//! allocate.

use tidegate_eligibility::{decide, naive};
use tidegate_micro::objects::NOW;
use tidegate_micro::requests::{self, Class};
use tidegate_micro::shape::{AXES, Shape, TYPICAL};
use tidegate_micro::{cost, time};

/// P-02: the naive reference implementation makes the same decisions.
#[test]
fn measured_requests_are_answered_as_the_catalog_says() {
    let (world, snapshot, _) = cost::build(TYPICAL);
    for set in requests::generate(&world, &snapshot, 40, 1) {
        set.with(|requests| {
            for request in requests {
                let fast = naive::Outcome::from(decide(&snapshot, request, NOW));
                assert_eq!(fast, naive::decide(&world.catalog, world.stamp(), request, NOW), "{request:?}");
            }
        });
    }
}

#[test]
fn every_catalog_has_requests_of_all_possible_classes() {
    let small = |shape: &Shape| shape.releases <= 1_000 && shape.devices + shape.overrides + shape.holds <= 5_000;
    let all = AXES.iter().flat_map(|(_, axis)| axis.iter()).filter(|named| small(&named.shape) && named.shape.products <= 10);
    for named in all {
        let (world, snapshot, _) = cost::build(*named);
        let sets = requests::generate(&world, &snapshot, 50, 1);
        let is_possible = |class: &Class| match class {
            Class::Override => named.shape.overrides > 0,
            Class::Held => named.shape.holds > 0,
            _other => true,
        };
        let classes: Vec<_> = sets.iter().map(|set| set.class).collect();
        assert_eq!(classes, Class::ALL.into_iter().filter(is_possible).collect::<Vec<_>>(), "{}", named.name);
    }
}

#[test]
fn measured_decisions_allocate_nothing() {
    let (world, snapshot, _) = cost::build(TYPICAL);
    for set in requests::generate(&world, &snapshot, 200, 2) {
        assert_eq!(time::allocations(&snapshot, &set), 0, "{}", set.class.name());
    }
}

#[test]
fn a_catalog_has_the_counts_of_its_shape() {
    let (world, _, _) = cost::build(TYPICAL);
    let (shape, catalog) = (TYPICAL.shape, &world.catalog);
    let of_first = catalog.releases().values().filter(|release| release.body.product.as_str() == "product-0").count();
    let counts = (catalog.products().len(), of_first, catalog.records().len(), catalog.overrides().len(), catalog.holds().len());
    assert_eq!(counts, (shape.products, shape.releases, shape.devices, shape.overrides, shape.holds));
}
