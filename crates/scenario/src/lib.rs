//! Rollout tests: user-written scenarios that run on a virtual clock, without a cluster.
//!
//! [`load`] parses a [`Scenario`]; [`run()`] executes it with the real state machine, decision code and controller, and returns a
//! [`Report`]. This crate adds only the clock, seeded randomness and assertions; it must not decide anything about rollouts.
//!
//! It is pure: the caller reads files and prints. Start with `script` (the parsed steps) and `world` (the state they act on).

pub mod limits;
mod read;
mod report;
mod response;
mod run;
mod script;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
mod world;

pub use read::{ReadFile, load, load_with_files};
pub use report::{Failure, Report, StepReport};
pub use run::run;
pub use script::Scenario;
