//! Runs many seeds on all cores.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::cluster::SimulationError;
use crate::report::Report;
use crate::run::{Run, play};

/// Plays `run` with `count` consecutive seeds, starting with its own. The reports are in that order.
///
/// # Errors
/// The first seed whose run fails.
pub fn play_seeds(run: &Run, count: u64) -> Result<Vec<Report>, SimulationError> {
    let (next, results) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let work = || {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                return;
            }
            let seed = run.seed.wrapping_add(number);
            let result = play(&Run { seed, ..run.clone() });
            if result.is_err() {
                next.store(count, Ordering::Relaxed);
            }
            let result = result.map_err(|error| if count == 1 { error } else { SimulationError::Seed(seed, Box::new(error)) });
            results.lock().expect("no panic happens under this lock").push((number, result));
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64).min(count) {
            scope.spawn(work);
        }
        work();
    });
    let mut results = results.into_inner().expect("no panic happens under this lock");
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}
