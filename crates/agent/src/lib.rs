//! The device agent: checks for updates, downloads, verifies and installs them, probes their health, reports, and rolls back.
//!
//! It must not know how a cluster decides. [`Arguments`] is its command line, which another binary can embed, and [`run`]
//! executes it. `machine` is the pure state machine; `agent` performs its I/O.

pub mod agent;
pub mod messages;
mod cli;
pub mod commands;
pub mod download;
mod error;
pub mod data_dir;
mod health;
pub mod limits;
pub mod machine;
mod peers;
mod patch;
mod process;
pub mod settings;
mod share;
pub mod state;
pub mod status;
mod upstreams;
mod text;
pub mod token;
mod unpack;

pub use cli::{Arguments, Command, RunArguments, run};
pub use error::Error;
