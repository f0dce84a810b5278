//! Replicates the catalog to edges: server and client of `tidegate.edge.v1`.
//!
//! [`serve`] runs on nodes and edges, which implement [`Origin`]. On the client side, [`Replica`] verifies messages without I/O,
//! and [`Following`] connects and probes. Start with those two. This crate must know neither consensus nor the gateway.

pub mod batch;
pub mod follow;
mod follow_error;
mod followers;
pub mod full_snapshot;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod history;
pub mod incoming;
pub mod limits;
mod monitoring_age;
pub mod origin;
pub mod replica;
mod reporter;
pub mod roots;
mod roster_deltas;
mod sabotage;
pub mod scope;
pub mod serve;
pub mod shutdown;
mod stamp;
pub mod status_stream;
pub mod stops;
mod trust;
mod upstream;
mod upstream_backoff;

pub use batch::{Batch, RecentBatches};
pub use follow::{Event, Following, Sink};
pub use follow_error::FollowError;
pub use followers::Followers;
pub use full_snapshot::FullSnapshot;
pub use origin::{Origin, StampedCatalog};
pub use replica::{Replica, VerifiedCatalog};
pub use reporter::{ReportError, Reporter, with_full_quota};
pub use roots::Roots;
pub use scope::Scope;
pub use serve::Snapshots;
pub use shutdown::{AdminCalls, end_at_shutdown, end_stream_when};
pub use status_stream::{StatusSender, StatusStream, status_stream};
pub use stops::{Stop, StopCode, Subject};
pub use trust::Guards;
pub use upstream::{Authorization, StreamError, Upstreams};

/// The revision of the rules by which edges decide. Raise it when an edge of the previous release would answer differently: such an
/// edge is refused, and offers nothing.
pub const REVISION: u32 = 1;
