//! The update check, independent of transport: request validation, decision and response.
//!
//! HTTP, gRPC and the admin API build a [`CheckRequest`], call [`decide()`] with their snapshot, and encode the
//! [`CheckResponse`]. Start with [`decide()`]: the order of its steps makes a response safe.
//!
//! Other updaters' protocols translate an [`Offer`] or a [`Feed`], which only this crate can create.
//!
//! Pure: the snapshot's age comes from the caller's guard. No input causes a panic. All limits are in [`limits`].

mod decide;
mod download;
mod feed;
mod files;
mod guard;
mod json_request;
pub mod json_writer;
pub mod limits;
mod monitoring;
mod names;
mod offer;
mod problem;
mod query;
mod request;
mod response;
mod trace;
mod value;

#[cfg(test)]
mod tests;

pub use decide::{
    Decided, NoDecision, Verdict, apply_update_slots, ceil_ms, decide, decide_query, explain_query, limited, public_decision,
    retry_delay,
};
pub use download::Download;
pub use feed::{Feed, FeedEntry};
pub use files::{absolute_urls, named_urls, path_segment};
pub use guard::{SnapshotGuard, Stop};
pub use json_request::request_from_json;
pub use monitoring::{MonitoringGap, is_monitored};
pub use offer::Offer;
pub use problem::{Problem, ProblemField};
pub use query::request_from_query;
pub use request::{BadRequest, BorrowedRequest, CheckRequest};
pub use response::CheckResponse;
pub use tidegate_eligibility::{Mode, Query, Reason, RequiredReleases, Target, needs_monitoring};
pub use trace::TraceLine;
