//! The edge: a process outside the cluster that follows the catalog and serves devices.
//!
//! It decides with the same code as a node, and offers nothing unless its upstream proves the catalog fresh. Edges may follow
//! edges; their staleness adds up. It stores a copy of the catalog, queued install events and cached files. It must not know
//! consensus or the state machine.
//!
//! Start with [`Edge::start`]. `snapshot_store` holds the catalog; `source` serves it to devices, `origin` to downstream edges.

pub mod config;
pub mod copy;
pub mod edge;
mod event_queue;
mod failure;
mod guard_copy;
pub mod limits;

mod admin;
mod backlog;
mod metrics;
mod monitoring;
mod networks;
mod origin;
mod payloads;
mod queue_delivery;
mod recent_failures;
mod refusal;
mod report_parts;
mod reports;
mod shared;
mod sink;
mod snapshot_store;
mod source;

pub use config::{Config, Problem, TlsFiles};
pub use copy::{CopyError, DiskCopy};
pub use edge::Edge;
pub use failure::StartFailure;
pub use tidegate_gateway::PublicUrl;
