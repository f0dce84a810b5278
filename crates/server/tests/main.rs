//! Nodes over real files and sockets.
#![allow(clippy::unwrap_used, reason = "tests")]

mod authorization;
mod console;
mod drain;
mod edges;
mod encrypted;
mod event_archive;
mod event_erasure;
mod event_positions;
mod events;
mod fleet_backup;
mod fleet_loading;
mod keep_alive;
mod login;
mod new_epoch;
mod nodes;
mod prometheus;
mod released;
mod released_cluster;
mod released_data;
mod single_node;
mod three_nodes;
mod tokens;
mod watches;
mod webhooks;
mod withholding;
