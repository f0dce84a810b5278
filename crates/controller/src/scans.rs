//! Queries that read a whole fleet. They advance in bounded steps, so that a caller can show progress, share the CPU, or give up.
//!
//! Each step may see newer evidence than the one before. Devices are read in key order, so each counts once.

mod cursor;
mod listing;
mod overview;
mod rollback;
mod search;
mod status;
mod timeline;
mod uncoded;

use tidegate_model::{Catalog, Timestamp};

pub use self::cursor::Cursor;
pub use self::listing::Listing;
pub use self::overview::{Overview, OverviewScan, Trouble};
pub use self::rollback::{Return, Returns, RollbackScan};
pub use self::search::{Found, Hit, Matcher, Query, Search, SortBy};
pub use self::status::{DeviceStatus, failed_devices, failed_releases};
pub use self::timeline::{ModelOutcomes, Point, Timeline, TimelineScan};
pub use self::uncoded::UncodedFailures;
use tidegate_fleet::FleetState;

/// What a step reads.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// The objects.
    pub catalog: &'a Catalog,
    /// The evidence.
    pub fleet_state: &'a FleetState,
    /// The time.
    pub now: Timestamp,
}

/// A query in progress.
pub trait Scan {
    /// Its result.
    type Output;

    /// Reads the next rows and returns their number; `None` once all are read.
    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64>;

    /// The result for the rows read so far.
    fn output(&self) -> Self::Output;
}
