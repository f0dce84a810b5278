//! Cluster tests that need root or other programs, and fail without them. `cargo test` therefore omits this target.
//! `cargo xtask interop` runs all of it, and `.ci/run` a part.

mod disks;
mod languages;
mod package;
mod quotas;
