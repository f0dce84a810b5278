//! The core's model: the released domain types, with commands that are free to change.
//!
//! Unreleased crates import this crate as `tidegate_model`. A type that is defined here shadows the released one of the same
//! name, which stays available under [`released`] and converts with `From`. See `docs/adr/0053-rust-api.md`.

mod abridge;
pub mod cadence;
pub mod command;
mod from_released;
pub mod identity;
mod joining;
pub mod metrics;
mod proposal;
mod resolve;
mod retention;
mod rollback;
pub mod roster;

pub use tidegate_model as released;
pub use tidegate_model::*;

pub use self::abridge::{abridged, abridged_with_comma};
pub use self::command::{Command, Entry, SettingsChange};
pub use self::joining::JoinRole;
pub use self::proposal::Proposal;
pub use self::resolve::{full_files, is_recalled, policy_of, stage_of, version_of};
pub use self::retention::{PruneReleases, RetentionChange, RetentionRule};
pub use self::rollback::{Rollback, RollbackSettings, RollbackSettingsChange};
