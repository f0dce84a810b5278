//! Time per decision of each class, for use during development: `cargo bench -p tidegate-micro --bench decide`. The published
//! figures come from `tidegate-bench micro`.

// divan adds three dependencies where criterion adds about thirty, and its runs are short.

use divan::Bencher;
use tidegate_eligibility::decide;
use tidegate_micro::cost;
use tidegate_micro::objects::NOW;
use tidegate_micro::requests::{self, Class};
use tidegate_micro::shape;

fn main() {
    divan::main();
}

/// One decision after another, over requests of one class.
#[divan::bench(args = Class::ALL, consts = [0, 1])]
fn decision<const CATALOG: usize>(bencher: Bencher, class: Class) {
    let name = ["typical", "devices 100000"][CATALOG];
    let named = shape::find(name).expect("a catalog of this name");
    let (world, snapshot, _) = cost::build(named);
    let sets = requests::generate(&world, &snapshot, 1_000, 11);
    let set = sets.iter().find(|set| set.class == class).expect("these catalogs have all classes");
    set.with(|requests| {
        let mut at = 0;
        bencher.bench_local(|| {
            at = (at + 1) % requests.len();
            decide(&snapshot, divan::black_box(&requests[at]), NOW).reason
        });
    });
}
