//! The device agent: a small process that asks a node or an edge for updates, fetches, verifies and installs them, finds out whether
//! they work, reports, and falls back.
//!
//! It must not know how a cluster decides. [`Arguments`] is its command line, which another program can take in as a command of its
//! own, and [`run`] does what it says. Inside, `machine` decides and does nothing, `agent` does and decides nothing.

pub mod agent;
pub mod answer;
mod cli;
pub mod commands;
pub mod download;
pub mod folder;
mod health;
pub mod limits;
pub mod machine;
mod neighbours;
mod patch;
mod process;
pub mod settings;
mod share;
pub mod state;
pub mod status;
mod talk;
mod text;
pub mod token;
mod unpack;
pub mod web;

pub use cli::{Arguments, Command, Error, RunArguments, run};
