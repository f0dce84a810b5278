//! Properties of the state machine.
#![allow(clippy::unwrap_used, reason = "tests")]

mod cascade_delete;
mod cluster_version;
mod epoch;
mod fleet_limits;
mod impact;
mod lifecycle;
mod lively;
mod replication;
mod review;
mod snapshots;
mod steering;
mod team;
mod trust;
mod world;
