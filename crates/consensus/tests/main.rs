//! The integration tests of this crate, linked as one binary.

mod cluster;
mod disks;
mod freshness;
mod sabotage;
mod support;
