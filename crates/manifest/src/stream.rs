//! The import planner, shared by all feed formats.
//!
//! A [`Stream`] lists versions with their rollouts. [`plan`] diffs it against the cohort's state ([`Known`]) and returns the
//! commands for one log entry. It must not know any foreign format: the readers are in [`crate::fcos`] and [`crate::appcast`].
//!
//! - One release per version, in one chain by version. What the stream does not offer is disabled. Nothing is ever
//!   withdrawn: an entry may come back.
//! - The newest version that is offered is the latest release; it alone can be throttled. Everything else is COMPLETED.
//! - A throttled version that was COMPLETED before, or is not the latest any more, gets a new attempt: another release of
//!   the same bundle, `VERSION~2`, linked as the latest; the earlier attempt is disabled and leads straight to it.
//! - Every release has `version_requirement: <VERSION`, which positions a device that reports only its version.
//!
//! `graph` determines which releases to link, `plan` builds the commands, and `entries` splits a large plan into log entries.

mod commands;
mod entries;
mod entry;
mod graph;
mod known;
mod plan;
pub(crate) mod steps;

use tidegate_model::Command;

pub(crate) use commands::Commands;
pub use entries::{Bounds, entries};
pub use entry::{Defaults, Details, Entry, Order, Rollout, Stream};
pub use known::Known;
pub use plan::{is_disabled_by_import, plan};

/// The planned changes of an import.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Plan {
    /// Commands for one [`Command::Batch`]; empty if the cohort already matches.
    pub commands: Vec<Command>,
    /// One line for each change, for humans.
    pub summary: Vec<String>,
    /// Input that cannot be represented (resolved conservatively unless the format requires otherwise), and manually stopped
    /// releases that stay stopped.
    pub warnings: Vec<String>,
    /// True if the document has no items for the cohort. Applying the plan then disables every release, so it needs confirmation.
    pub has_no_items: bool,
    /// The newest files of the document for each cohort and platform.
    pub served: Vec<crate::Served>,
}
