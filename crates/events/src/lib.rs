//! The events service: what devices report, and the loop that acts on it.
//!
//! Reports are replicated by the event log, a Raft group with its own leader, directory and thread, so that neither checks nor
//! configuration writes wait for them. An event is acknowledged once a majority has it on disk, and counts once.
//!
//! Any node admits an event (`admission`) and forwards it in a batch (`forward`). The leader attributes it to a rollout and proposes it
//! (`propose`). Every node applies it to its evidence (`state`), most of which is on disk (`fleet_store`), and appends it to its `archive`. On the leader of the configuration,
//! `control_loop` proposes the steps that `tidegate-controller` derives from the evidence. Clusters whose version predates the event log
//! keep evidence in memory only (`replicate`). The log loads in the background (`loader`, `install`), and its state is refused until then
//! (`availability`). `shedding` enforces the quotas, `expiry` the retention, and `forget` erases devices, which `scrub` then removes from
//! disk. `monitoring` proves that all this works. Start with [`Events`].

mod admission;
mod archive;
mod availability;
mod backfill;
mod backup;
mod batch;
mod blocks;
mod boot_watches;
mod censuses;
mod clearances;
mod clones;
mod codec;
mod compaction;
mod control_loop;
mod convert;
mod counting;
mod discard_counter;
mod discards;
mod downgrades;
mod erasures;
mod events;
mod expiry;
mod field_codec;
mod fleet_store;
mod forget;
mod forward;
mod handover;
mod in_memory;
mod indexing;
mod install;
mod json;
pub mod limits;
mod loader;
mod log_state;
mod members;
mod memtable;
mod monitor;
mod monitoring;
mod news;
pub mod offline;
mod outage_record;
mod outages;
mod peer_requests;
mod progress;
mod propose;
mod purge;
mod queries;
mod read;
mod records;
mod registers;
mod replicate;
mod retention;
mod row_cache;
mod row_format;
mod scrub;
mod service;
mod shared_controller;
mod shedding;
mod shown_credentials;
mod state;
mod status;
mod step_retries;
mod store_copy;
mod store_transfer;
mod stored_rows;
mod stored_state;
#[cfg(test)]
mod tests;
mod transfers;
mod unnamed;
mod unverified_use;
mod usage;
mod verification;
mod write_path;

pub use convert::{read_event, write_event};
pub use counting::CountedStatus;
pub use downgrades::{Downgrade, SignedDowngrades};
pub use erasures::Erasures;
pub use events::Events;
pub use in_memory::record_in_memory;
pub use json::write_event_json;
pub use loader::{Loader, Run};
pub use read::{Page, check_filter};
pub use records::Records;
pub use service::{DATA_DIR, EventsBuilder, EventsConfig};
pub use state::EventState;
pub use tidegate_check::{MonitoringGap, needs_monitoring};
pub use tidegate_controller::Shedding;
pub use usage::ProductUsage;
