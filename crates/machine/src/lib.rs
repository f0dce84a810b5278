//! The replicated state machine: validates commands and applies them to the catalog.
//!
//! [`apply()`] takes the [`State`] and a log entry, and returns an [`Outcome`] or a [`Rejection`]. Time and randomness come from
//! the entry, so all nodes reach the same state. The crate must not use clocks, random numbers, hash maps, floats or I/O.
//!
//! Start with [`apply()`], the [`lifecycle`] table, and the golden scripts in `src/scripts/`.

mod applied_table;
mod apply;
pub mod audit;
pub mod built_in;
pub mod changes;
mod commands;
mod default_policy;
mod edit;
pub mod environments;
pub mod epoch;
mod exclusions;
pub mod failure_holds;
mod fleet_limits;
mod follows;
mod graph;
mod impact;
mod index;
pub mod known_failure;
mod legacy_held;
mod legacy_permissions;
pub mod lifecycle;
pub mod limits;
pub mod outcome;
mod permissions;
pub mod precautions;
pub mod promotion;
pub mod promotion_source;
mod readiness;
mod reason_code;
pub mod rejection;
mod replaced;
pub mod requests;
mod reserve;
pub mod retention;
mod review;
pub mod rollback;
mod roster;
mod scope;
#[cfg(test)]
mod scripts;
pub mod settings;
pub mod stages;
mod state;
pub mod state_parts;
pub mod stopped_slices;
mod trust;
pub mod version_order;

pub use applied_table::AppliedTable;
pub use apply::{Applied, apply, preview, record_operation, skip};
pub use audit::{AuditHead, AuditRecord, AuditResult};
pub use changes::{ChangeTable, Compacted};
pub use epoch::{EpochError, NewEpoch, Origin, begin_epoch};
pub use fleet_limits::FleetLimitTable;
pub use follows::copy_name;
pub use impact::Impact;
pub use outcome::{Effect, ObjectOutcome, Outcome, Warning, WarningCode};
pub use precautions::Precautions;
pub use reason_code::ReasonCode;
pub use rejection::{Code, FieldError, Rejection};
pub use replaced::{HistoryEffect, Replaced};
pub use requests::{RequestEntry, RequestKey, RequestRecord, RequestTable};
pub use reserve::may_use_reserve;
pub use review::split::describe_stops;
pub use settings::{Settings, Token, role_to_submit};
pub use stages::{SubStatus, sub_status};
pub use state::{Genesis, State};
pub use state_parts::{InvalidState, StateParts};
pub use trust::Trust;
