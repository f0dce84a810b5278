//! One node of a Tidegate cluster: its configuration, the wiring of its services, start and shutdown.
//!
//! Start with [`config`] for the settings, [`Services`] for how the services connect, and [`Node`] for the listeners around them.

pub mod backup;
mod bootstrap;
pub mod certificates;
pub mod config;
mod event_group;
mod failure;
mod fleet_metrics;
mod gauges;
mod launcher;
pub mod limits;
mod metrics;
mod networks;
mod new_data_dir;
pub mod new_epoch;
mod node;
mod rollout_metrics;
mod services;
mod source;
mod threads;

pub use config::{Config, ConfigError, Fragment};
pub use failure::{Failure, StartFailure};
pub use launcher::{Launcher, RaftGroup, TestOverrides};
pub use networks::check_files;
pub use node::{Node, NodeStarting};
pub use services::{Services, Wiring};
pub use source::Source;
pub use tidegate_consensus::StartError;
pub use tidegate_replica::read_keyring;
