//! The glue between openraft and the rest: type configuration, log, state machine, and the node behind a handle.
//!
//! Everything here is generic over the runtime, and the state machine over the application. Start with `types`; then
//! `log`, `machine` and `snapshot` (storage as openraft wants it), `core` (the port behind a handle), `rounds` (read
//! indexes) and `members` (membership changes), and `record` (what is known of the members). `health` watches disk, openraft and leadership.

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
pub(crate) mod snapshot;
pub(crate) mod types;
pub(crate) mod watchers;
