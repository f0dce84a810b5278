//! The catalog on its way out of the cluster: both ends of `tidegate.edge.v1`.
//!
//! Serving ([`serve`]) is the same code on a cluster node and on an edge: it knows its process only as an [`Origin`], which
//! has a published catalog, the newest changes and a proof of age. Following ([`follow`]) keeps a copy of what an origin
//! has: [`Replica`] decides alone what to make of each message, without I/O, and the loop around it connects, probes and
//! hands over. It must know neither consensus nor the gateway: what a node or an edge does with a catalog is theirs.
//!
//! Start with [`Replica`] for what is believed and what is not, with [`Following`] for the loop around it.

pub mod batch;
pub mod follow;
mod follow_error;
pub mod full_snapshot;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod history;
pub mod incoming;
pub mod limits;
pub mod origin;
pub mod replica;
mod reporter;
pub mod roots;
mod sabotage;
pub mod scope;
pub mod serve;
pub mod shutdown;
pub mod status_stream;
pub mod stops;
mod upstream;
mod upstream_backoff;

pub use batch::{Batch, Recent};
pub use follow::{Event, Following, Sink};
pub use follow_error::FollowError;
pub use full_snapshot::FullSnapshot;
pub use origin::{Origin, StampedCatalog};
pub use replica::{Replica, VerifiedCatalog};
pub use reporter::{ReportError, Reporter};
pub use roots::Roots;
pub use scope::Scope;
pub use serve::Snapshots;
pub use shutdown::{ShutdownLayer, end_stream_when};
pub use status_stream::{StatusSender, StatusStream, status_stream};
pub use stops::{Stop, StopCode, Subject};
pub use upstream::{Authorization, StreamError, Upstreams};
