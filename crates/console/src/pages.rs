//! The pages that only read. Their time does not grow with the fleet: they use counters, lookups and background scans.

pub mod audit;
pub mod changes;
pub mod cluster;
pub mod device;
pub mod devices;
pub mod holds;
pub mod home;
mod product;
pub mod releases;
pub mod report;
pub mod rollout;
pub mod rollouts;
pub mod search;
pub mod summary;
