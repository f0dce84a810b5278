//! Tests against clusters of real processes. They run concurrently; `tidegate_harness::permit` limits how many.

mod backups;
mod clocks;
mod console;
mod damage;
mod dev;
mod device_tokens;
mod disk;
mod drain;
mod edges;
mod edges_tls;
mod events;
mod faults;
mod freshness;
mod guide;
mod imports;
mod members;
mod monitoring;
mod operations;
mod operator_guards;
mod pause;
mod payloads;
mod replay;
mod runbook;
mod steering;
mod updaters;
mod upgrade;
