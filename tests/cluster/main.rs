//! Tests against clusters of real processes. One cluster runs at a time: the machine has few cores, and several bounds
//! here are in milliseconds.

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
mod full;
mod guide;
mod imports;
mod languages;
mod members;
mod monitoring;
mod operations;
mod operator_guards;
mod package;
mod pause;
mod payloads;
mod replay;
mod runbook;
mod steering;
mod updaters;
mod upgrade;

/// Held by each test while its cluster runs.
static ONE_AT_A_TIME: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
