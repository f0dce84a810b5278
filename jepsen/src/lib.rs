//! Jepsen-style tests: real processes on a private network, a nemesis that injects faults, and checkers that verify the clients'
//! history.
//!
//! The tests are black-box: they use only the binary, the client library and the device listener. Workloads and the nemesis write
//! the [`history`], and checkers read nothing else, so a stored history can be checked again. Start with [`run`]. Clients and
//! guarantees are in [`workload`], fault kinds in [`fault`].

pub mod broken;
pub mod checker;
pub mod cluster;
pub mod fault;
pub mod history;
pub mod nemesis;
pub mod network;
pub mod report;
pub mod run;
pub mod workload;
