//! The whole-system property test: random operator histories over random combinations of features, in virtual time.
//!
//! [`generate`] draws a [`history`], [`world`] plays it against the product's own decision code ([`cluster`]), and the [`oracle`]
//! judges the responses. Start with the oracle. `docs/testing.md` explains how to add a feature.

#![allow(clippy::print_stdout, reason = "a command-line tool")]

#[cfg(test)]
mod boards;
mod breakage;
mod capacity;
#[cfg(test)]
mod clients;
mod cluster;
mod coverage;
mod device;
mod fault;
mod generate;
mod history;
mod journal;
mod operator;
mod oracle;
mod pausing;
mod publishing;
mod reads;
mod setup;
mod shrink;
#[cfg(test)]
mod tests;
mod world;

use std::process::ExitCode;

use clap::Parser;

use crate::coverage::Coverage;
use crate::fault::Fault;
use crate::shrink::Counterexample;

const PROGRESS_INTERVAL: u64 = 5_000;

/// Play random operator histories, and print the shortest form of those that violate a property
#[derive(Parser)]
struct Sweep {
    /// Number of histories
    #[arg(long, default_value_t = 100_000)]
    histories: u64,
    /// Seed of the first history
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// Stop after this many failures
    #[arg(long, default_value_t = 1)]
    failures: usize,
    /// Plant a fault, which must make a history fail
    #[arg(long)]
    fault: Option<Fault>,
}

fn main() -> ExitCode {
    let (coverage, failures) = Sweep::parse().run();
    failures.iter().for_each(|failure| println!("{failure}"));
    println!("{coverage}\n{} passed, {} failed", coverage.histories - failures.len() as u64, failures.len());
    ExitCode::from(u8::from(!failures.is_empty()))
}

impl Sweep {
    fn run(&self) -> (Coverage, Vec<Counterexample>) {
        let (mut coverage, mut failures) = (Coverage::default(), Vec::new());
        for history in (self.first..self.first.saturating_add(self.histories)).map(generate::history) {
            let (record, verdict) = world::play(&history, self.fault);
            coverage.add(&history, &record);
            if verdict.is_err() {
                failures.push(shrink::shrink(history, self.fault).expect("a history is deterministic"));
                if failures.len() >= self.failures {
                    break;
                }
            }
            if coverage.histories.is_multiple_of(PROGRESS_INTERVAL) {
                eprintln!("{} of {} histories", coverage.histories, self.histories);
            }
        }
        (coverage, failures)
    }
}
