//! Runs a rollout policy against a simulated fleet, in virtual time.
//!
//! It uses the real state machine and controller. Identical devices are only counted, so the cost does not depend on the fleet
//! size. All randomness comes from a seed.
//!
//! Start with [`play`], which runs a [`Fleet`] and returns a [`Report`]. [`replay`] evaluates past events under another policy.

mod cluster;
mod devices;
mod drawing;
mod fleet;
mod mix;
mod replay;
mod reports;
mod run;

pub use cluster::SimulationError;
pub use drawing::drawing;
pub use fleet::{Failure, Fleet, Group};
pub use mix::Mix;
pub use replay::{Replay, Stop, replay};
pub use run::{Ending, Point, Report, Run, play, play_together};
