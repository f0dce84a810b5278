//! The client against servers that answer as a test says.
#![allow(clippy::unwrap_used, reason = "tests")]

mod calls;
mod compat;
mod snapshot;
mod support;
mod watch;
