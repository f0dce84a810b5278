//! Runs the Prometheus queries of gates on the leader.
//!
//! A file lists the endpoints ([`Endpoints`]). The controller says which queries are due, and judges their results. Start with
//! [`Analysis`].

mod endpoints;
mod query;
mod service;

pub use endpoints::Endpoints;
pub use service::Analysis;
