//! The integration tests of this crate, linked as one binary.

mod command_line;
mod node;
mod reference;
mod rollout_tests;
