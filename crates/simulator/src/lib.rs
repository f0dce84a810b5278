//! Runs a rollout policy against a simulated fleet, in virtual time.
//!
//! Individual devices send checks and install events to the real evidence store, and the real controller and state machine decide.
//! Large fleets are sampled (see `population`). All randomness comes from a seed.
//!
//! Start with [`play`], which runs a [`Fleet`] and returns a [`Report`]. [`replay`] evaluates past events under another policy, and
//! [`targets`] and [`slow_targets`] measure a policy against the product's safety targets.

mod agenda;
mod batch;
mod cluster;
mod devices;
mod drawing;
mod fleet;
mod habits;
mod limits;
mod mix;
mod network;
mod offers;
mod population;
mod replay;
mod report;
mod run;
pub mod slow_targets;
pub mod targets;
mod typical;

pub use batch::play_seeds;
pub use cluster::SimulationError;
pub use drawing::drawing;
pub use fleet::{Conditions, Fault, Fleet, Group, Symptom};
pub use habits::{Habits, Memory, Wait};
pub use mix::{Mix, RARE_MODEL};
pub use replay::{Replay, Stop, replay};
pub use report::{Ending, Point, Report};
pub use run::{Run, play};
pub use typical::Kind;
