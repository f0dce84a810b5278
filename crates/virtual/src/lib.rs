//! A cluster on a virtual clock: the state machine, the fleet state and the controller, wired as on a leader.
//!
//! Rollout tests, the simulator, the whole-system test and the controller's tests all run on it. Start with [`Cluster`]. Each of them
//! wraps one and implements [`Driver`], which runs the controller.

mod cluster;
mod driver;
pub mod limits;

pub use cluster::Cluster;
pub use driver::{Driver, NoConvergence};
