//! One update check, whichever way it comes: the request with its bounds, the order in which it is decided, and the answer.
//!
//! HTTP, gRPC and the admin API are thin over this crate: they turn what they receive into a [`CheckRequest`], give [`decide`] the
//! snapshot that they hold, and write the [`CheckAnswer`] in their own format. Requests and answers as JSON are here too. Start with
//! [`decide()`]: its order is what makes an answer safe.
//!
//! Other updaters' protocols translate an [`Offer`] or a [`Feed`], which only this crate can create.
//!
//! Pure: it reads no clock itself but asks whoever holds the snapshot for its age, and at the right moment. Nothing panics on hostile
//! input. Every bound is in [`limits`].

mod answer;
mod decide;
mod feed;
mod json_request;
pub mod json_writer;
pub mod limits;
mod names;
mod offer;
mod problem;
mod query;
mod request;
mod trace;
mod value;

#[cfg(test)]
mod tests;

pub use answer::CheckAnswer;
pub use decide::{Decided, Held, NoDecision, Stop, Verdict, decide, decide_query, told, whole_ms};
pub use feed::{Feed, FeedEntry};
pub use json_request::request_from_json;
pub use offer::{Offer, absolute_urls};
pub use problem::{Problem, ProblemField};
pub use query::request_from_query;
pub use request::{BadRequest, BorrowedRequest, CheckRequest};
pub use tidegate_eligibility::{Mode, Query, RequiredReleases, is_newer};
pub use trace::TraceLine;
