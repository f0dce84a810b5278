//! The admin listener: gRPC and HTTP adapters over `tidegate-admin`, and the service that edges follow.
//!
//! It translates requests and errors, and decides nothing. Start with `routes`, which lists every path, and [`serve`].

mod dispatch;
mod edge;
mod grpc;
mod http_events;
mod http_manifests;
mod http_response;
mod limits;
mod listen;
mod login;
mod metrics;
mod routes;
mod status;

pub use edge::EdgeOrigin;
pub use listen::{Api, serve};
pub use metrics::ApiMetrics;
