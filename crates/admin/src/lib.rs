//! Every read and write of an operator, as methods of [`Admin`].
//!
//! Each method takes a [`Caller`] and reaches the node's services only through one authorization function (`access`). Requests and
//! responses are the plain structs of `tidegate.admin.v1`. This crate knows no transport: gRPC and HTTP are adapters in `tidegate-api`,
//! and web pages in `tidegate-console`.

mod access;
mod admin_requests;
mod apply;
mod audit;
mod backup;
mod backup_state;
mod caller;
mod check;
mod cluster;
mod deploy;
mod deployments;
mod device_view;
mod downgrades;
mod endpoints;
mod events;
mod fields;
mod file_access;
mod fleet_check;
mod fleet_digests;
mod fleet_status;
mod fleet_usage;
mod forget;
mod join_refusal;
mod joining;
mod keys;
mod kinds;
mod known_devices;
pub mod limits;
mod login;
mod membership;
mod nodes;
mod objects;
mod online_metadata;
mod pages;
mod pause;
mod payloads;
mod preview;
mod proposals;
mod pruning;
mod queries;
mod reboots;
mod repairs;
mod retention;
mod rollback;
mod rollout;
mod scans;
mod scoped;
mod session;
mod status;
mod stream;
mod trust;
mod view;
mod warnings;
mod watch;

pub use access::{Action, Admin, Backends, CertificateExpiries};
pub use backup_state::Backups;
pub use caller::Caller;
pub use deploy::refusal_error;
pub use membership::Membership;
pub use preview::Confirmation;
pub use repairs::Repairs;
pub use scans::{Demand, Scanned, Scans};
pub use scoped::ScopedCatalogs;
pub use stream::ResponseStream;
pub use tidegate_events::CountedStatus;
pub use tidegate_oidc::{CodeFlow, ProviderFile, Providers};
pub use view::View;
