//! The transport between nodes: gRPC over HTTP/2 on the connections of `platform::Network`.
//!
//! It drives HTTP/2 directly instead of using a tonic channel, so that all tasks use the spawner, responses have no `date`
//! header, and callers know whether a request was sent. `link` is one connection; `network` and `append` implement openraft's
//! client; `server` and `api` serve; `route` authenticates.

pub(crate) mod api;
pub(crate) mod append;
pub(crate) mod commit_notice;
pub(crate) mod heartbeat_stream;
pub(crate) mod identify;
pub(crate) mod install;
pub(crate) mod link;
pub(crate) mod network;
pub(crate) mod peers;
pub(crate) mod route;
pub(crate) mod server;
mod stuck_stream;
