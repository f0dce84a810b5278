//! Runs the real binary as clusters of processes on loopback. A proxy on every link between two nodes lets a test partition them
//! without privileges.
//!
//! It may use only the product's public client, route table and configuration file. Start with [`cluster::Cluster`].

pub mod binary;
pub mod cluster;
pub mod content;
pub mod edge;
pub mod faults;
pub mod fleet;
pub mod folder;
pub mod http;
pub mod link;
pub mod load;
pub mod memory_cap;
pub mod object_store;
pub mod permit;
pub mod ports;
pub mod process;
pub mod report;
pub mod small_disk;
mod socket_owner;
pub mod updaters;
pub mod wait;
