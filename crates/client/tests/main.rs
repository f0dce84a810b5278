//! The client against scripted mock servers.
#![allow(clippy::unwrap_used, reason = "tests")]

mod calls;
mod snapshot;
mod support;
mod watch;
