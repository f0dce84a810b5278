//! Test support: a file system that loses power, conformance suites and the crash rig.
//!
//! Never part of a release: behind the feature `testing`.

pub mod fault_vfs;
pub mod fuzzing;
pub mod judge;
pub mod log_suite;
pub mod model;
pub mod power_loss;
pub mod workload;

pub use fault_vfs::{FaultVfs, FileOp};
