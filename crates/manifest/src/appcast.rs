//! Imports a Sparkle feed ("appcast", RSS with Sparkle's elements) into the cohorts of a product, and writes a cohort as one.
//!
//! [`import`] plans the commands that make the product match the feed, and is idempotent. [`export`] is the inverse. The mapping:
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
//! | `sparkle:os` | platform of the artifact; the items of one version are one release |
//! | `sparkle:edSignature`, `sparkle:dsaSignature` | signatures of the bundle, one for each file |
//! | title, short version, links, description, each in all languages, `sparkle:installationType` | `notes` |
//!
//! As in Sparkle, interactive checks bypass the ramp. An invalid item is skipped with a warning; a parse error never widens a
//! rollout.
//!
//! `xml` and `feed` parse, `cohorts` converts the items to streams, `export` writes.

pub(crate) mod address;
pub(crate) mod cohorts;
mod combined;
mod date;
mod export;
mod feed;
mod interval;
mod notes;
mod order;
mod platform;
mod target;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
mod xml;

pub use cohorts::import;
pub use export::{Exported, channels, export, render};
pub use target::Target;
