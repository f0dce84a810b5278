//! The daemon: one node of a Tidegate cluster, from its configuration to its exit.
//!
//! A thin shell. What a command does is decided in `tidegate-machine`, what a device hears in `tidegate-eligibility`;
//! this crate carries requests to them and results back, and must not decide what they should decide.
//!
//! Start with [`Node::start`] for how a node comes to run, [`config`] for what can be set, [`replicated_state`] for the way of
//! a log entry, and `write` and `read` for the ways of a call.

// Tests of this crate start nodes with the same code as those beside it.
#[cfg(test)]
extern crate self as tidegate_server;

mod admin;
pub mod auth;
mod authorship;
pub mod backup;
mod beginning;
mod bootstrap;
pub mod caller;
pub mod codec;
pub mod command_versions;
pub mod config;
pub mod context;
mod edge;
mod event_log;
mod event_page;
mod failure;
mod http_answer;
pub mod journal;
pub mod limits;
mod listen;
mod manifest_pages;
mod membership;
pub mod metrics;
mod networks;
pub mod new_epoch;
pub mod node;
mod open_api;
mod operation_audit;
pub mod pages;
mod payloads;
pub mod peer_requests;
pub mod published;
mod read;
mod readiness;
pub mod refusal;
pub mod replicated_state;
mod rollout_metrics;
pub mod sabotage;
mod selectors;
pub mod source;
pub mod status;
pub mod steering;
mod threads;
pub mod upkeep;
mod verify;
mod webhooks;
mod windows;
pub mod wire;
pub mod write;

pub use command_versions::CommandVersions;
pub use config::{Config, ConfigError, Fragment};
pub use context::Context;
pub use failure::{Failure, StartFailure};
pub use networks::problems;
pub use node::{Node, NodeStarting};
pub use tidegate_consensus::StartError;

/// Newest kind of command that this build understands; told to the other nodes in probes.
pub const SUPPORTED_VERSION: u32 = tidegate_machine::settings::CLUSTER_VERSION_MAX;
