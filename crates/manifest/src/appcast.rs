//! Imports a Sparkle feed ("appcast", RSS with Sparkle's elements) into the cohorts of a product, and writes a cohort as one.
//!
//! [`import`] compares the feed with what the product holds and plans the difference, as commands for one log entry; the
//! same feed again plans nothing. [`export`] is the way back. How Sparkle's words are said here:
//!
//! | In the feed | Here |
//! |---|---|
//! | an item without `sparkle:channel` | a release in the cohort that is named |
//! | `sparkle:channel` | a release in the cohort of that channel, which follows the first one and holds its full items too |
//! | `sparkle:version` | version of release and bundle |
//! | `pubDate` with `sparkle:phasedRolloutInterval` | a ramp of seven groups that begins at that date: an origin, no embargo |
//! | `sparkle:criticalUpdate`, with a `sparkle:version` | urgency `critical`, `critical_below` |
//! | `sparkle:minimumAutoupdateVersion` | install mode `ask` with `auto_from` |
//! | a `link` with `sparkle:informationalUpdate`, or without an `enclosure` | install mode `info` |
//! | `sparkle:minimumSystemVersion`, `sparkle:maximumSystemVersion`, `sparkle:hardwareRequirements` | `requires` |
//! | `sparkle:minimumUpdateVersion` | `version_requirement` |
//! | `enclosure`, `sparkle:deltas` | artifacts; deltas name what they are against |
//! | `sparkle:edSignature` | signatures of the bundle, one for each file |
//! | title, short version, links, description, each in all languages, `sparkle:installationType` | `notes` |
//!
//! A user's own request passes the ramp: what is imported means what it meant. An item that is not understood costs that item
//! and a warning with its line; nothing goes to more devices because something could not be read.
//!
//! `xml` bounds and reads it, `feed` the items with their `date`s, `interval`s and `address`es,
//! `cohorts` makes streams of them, `export` writes.

pub(crate) mod address;
pub(crate) mod cohorts;
mod date;
mod export;
mod feed;
mod interval;
mod notes;
mod target;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
mod xml;

use tidegate_model::{Object, Timestamp};

pub use export::{Exported, channels, export, render};
pub use target::Target;

use crate::Source;
use crate::error::ManifestError;
use crate::stream::Plan;

/// Plans what brings the product's cohorts to what the feed says at `now`. `objects` are all products, cohorts, bundles,
/// releases and policies of the cluster.
///
/// # Errors
/// All that is wrong with the feed, with line, field, value and rule; or what stands in the way in a cohort.
pub fn import(source: &Source, target: &Target, objects: &[Object], now: Timestamp) -> Result<Plan, Vec<ManifestError>> {
    cohorts::plan(source, target, objects, now)
}
