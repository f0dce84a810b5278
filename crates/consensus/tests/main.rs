//! The integration tests of this crate, linked as one binary.

mod cluster;
mod disks;
mod freshness;
mod loading;
mod sabotage;
mod scrub;
mod support;
