//! The integration tests of this crate, linked as one binary.

mod backup;
mod compat;
mod damage;
mod disk_full;
mod driver;
mod log_conformance;
mod power_loss;
mod scrub;
mod sorted;
