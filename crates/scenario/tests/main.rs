//! The integration tests of this crate, linked as one binary.

mod folder;
mod refusals;
