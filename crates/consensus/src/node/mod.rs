//! The glue between openraft and the rest: type configuration, log, state machine, and the node behind a handle.
//!
//! Everything here is generic over the runtime. Start with `types`; then `log`, `machine` and `snapshot` (storage adapters),
//! `core` (behind the handle), `rounds` (read indexes), `members` (membership changes), `record` (member status) and `watchers`.

pub(crate) mod blocking;
#[cfg(test)]
mod conformance;
pub(crate) mod core;
pub(crate) mod health;
pub(crate) mod installer;
pub(crate) mod live_counters;
pub(crate) mod log;
pub(crate) mod machine;
pub(crate) mod members;
#[cfg(test)]
mod races;
pub(crate) mod record;
pub(crate) mod rounds;
mod scrub;
pub(crate) mod snapshot;
pub(crate) mod types;
pub(crate) mod watchers;
