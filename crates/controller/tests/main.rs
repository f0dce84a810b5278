//! The controller, run against the real state machine.
#![allow(clippy::unwrap_used, reason = "tests")]

mod adaptive;
mod contact;
mod continuous;
mod crashes;
mod device_metrics;
mod domains;
mod evidence;
mod fixed_point;
mod fleet;
mod gates;
mod grace;
mod held;
mod incremental;
mod inference;
mod judge;
mod late_contact;
mod learning;
mod life;
mod missing_files;
mod outcomes;
mod problems;
mod prometheus;
mod pruning;
mod queries;
mod quotas;
mod rollback;
mod rosters;
mod scans;
mod status;
mod support;
mod targets;
mod unfinished;
mod update_slots;
mod verdicts;
mod waitlist;
