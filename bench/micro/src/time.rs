//! Time per decision, in interleaved slices, so that noise affects all classes equally.

use std::hint::black_box;
use std::time::Instant;

use tidegate_eligibility::{Request, Snapshot, decide};

use crate::objects::NOW;
use crate::requests::RequestSet;

/// Nanoseconds per operation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Nanos {
    /// The fastest slice: the cost on a quiet machine.
    pub min: f64,
    /// The median slice.
    pub median: f64,
    /// The 90th percentile.
    pub p90: f64,
}

impl Nanos {
    /// Summarizes at least one slice.
    #[must_use]
    pub fn of(mut slices: Vec<f64>) -> Self {
        slices.sort_by(f64::total_cmp);
        let at = |share: usize| slices[(slices.len() - 1) * share / 100];
        Self { min: at(0), median: at(50), p90: at(90) }
    }
}

/// The time per decision of each class, and of a mix.
#[derive(Clone, Debug)]
pub struct Times {
    /// For each class, in the order of the input.
    pub classes: Vec<Nanos>,
    /// With the requests of all classes interleaved.
    pub mixed: Nanos,
}

/// Measures `slices` slices of every class. A slice decides each request of its class once.
#[must_use]
pub fn measure(snapshot: &Snapshot, sets: &[RequestSet], slices: usize) -> Times {
    let mut classes = vec![Vec::with_capacity(slices); sets.len()];
    let mut mixed = Vec::with_capacity(slices);
    with_all(sets, &mut Vec::new(), &mut |all: &[&[Request<'_>]]| {
        let interleaved: Vec<Request<'_>> =
            (0..all.first().map_or(0, |first| first.len())).flat_map(|i| all.iter().map(move |requests| requests[i])).collect();
        // The first round warms up and does not count.
        for round in 0..=slices {
            for (times, requests) in classes.iter_mut().zip(all) {
                let slice = slice(snapshot, requests);
                if round > 0 {
                    times.push(slice);
                }
            }
            let slice = slice(snapshot, &interleaved);
            if round > 0 {
                mixed.push(slice);
            }
        }
    });
    Times { classes: classes.into_iter().map(Nanos::of).collect(), mixed: Nanos::of(mixed) }
}

/// Borrows the requests of all classes at once.
fn with_all<'a>(sets: &'a [RequestSet], borrowed: &mut Vec<&[Request<'_>]>, read: &mut dyn FnMut(&[&[Request<'_>]])) {
    match sets.split_first() {
        None => read(borrowed),
        Some((first, rest)) => first.with(|requests| {
            let mut longer: Vec<&[Request<'_>]> = borrowed.clone();
            longer.push(requests);
            with_all(rest, &mut longer, read);
        }),
    }
}

fn slice(snapshot: &Snapshot, requests: &[Request<'_>]) -> f64 {
    let began = Instant::now();
    for request in requests {
        black_box(decide(snapshot, black_box(request), NOW));
    }
    let elapsed = u32::try_from(began.elapsed().as_nanos()).unwrap_or(u32::MAX);
    let count = u32::try_from(requests.len()).unwrap_or(u32::MAX);
    f64::from(elapsed) / f64::from(count)
}

/// Counts the allocations of one round of decisions. The target is zero.
#[must_use]
pub fn allocations(snapshot: &Snapshot, set: &RequestSet) -> u64 {
    set.with(|requests| {
        let counted = allocation_counter::measure(|| {
            for request in requests {
                black_box(decide(snapshot, black_box(request), NOW));
            }
        });
        counted.count_total
    })
}
