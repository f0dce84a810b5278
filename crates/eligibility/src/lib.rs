//! Decides which device may take which release: [`compile`] turns a catalog into a [`Snapshot`], [`decide`] answers one
//! request from it.
//!
//! Both are pure. A decision is a function of (snapshot, request, now), allocates nothing (except to read a natural version with a suffix) and borrows from the snapshot; a
//! [`TraceSink`] can record its steps. The crate must not depend on `tidegate-machine`, because edges and SDKs embed it.
//!
//! Start with the `decide` module, which follows the steps of `docs/reference/decisions.md`. The `naive` module is the reference
//! implementation for tests.

mod ascii;
mod bypass;
mod compile;
mod compiled;
mod copies;
mod decide;
mod decision;
mod explain;
mod facts;
pub mod limits;
mod membership;
mod monitoring;
#[cfg(any(test, feature = "testing"))]
pub mod naive;
mod premises;
mod query;
mod reason;
mod request;
mod scope;
mod snapshot;
pub mod spelling;
mod table;
pub mod targets;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod testing;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
mod trace;
mod version;
mod window;

pub use compile::compile;
pub use compiled::counts_as_required;
pub use copies::{copies, copies_of_paused, missed_by_revert};
pub use decide::feed::{FeedCandidate, FeedKind, Phasing, decide_feed};
pub use decide::{decide, decide_plain, decide_query, decide_traced, decide_unmonitored, platform_of};
pub use decision::{Decision, InstallMode, Source, Target, Urgency};
pub use explain::explain;
pub use membership::Membership;
pub use monitoring::needs_monitoring;
pub use query::{Query, RequiredReleases};
pub use reason::Reason;
pub use request::{Mode, Request};
pub use snapshot::{Snapshot, Stamp};
pub use trace::{Entry, Field, PositionedBy, TraceSink};
pub use version::is_newer;
pub use window::{window_error, window_is_readable};
pub use {
    compiled::deadline, decide::decide_under, decide::hardware_of, decide::next_check::check_in_window, decide::trace_under,
    premises::Premises, window::window_open_from,
};
