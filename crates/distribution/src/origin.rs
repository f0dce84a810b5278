//! The snapshot service's interface to the node or edge that hosts it.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tidegate_eligibility::Stamp;
use tidegate_model::Catalog;
use tidegate_platform::Spawner;
use tidegate_proto::edge::v1::{
    FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest, FetchPieceResponse, RelayRequest, RelayResponse,
    ReportRequest, ReportResponse,
};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::Status;

use crate::batch::Batch;
use crate::follow_error::FollowError;
use crate::followers::Followers;
use crate::roots::Roots;
use crate::scope::Scope;
use crate::stops::Stop;
use crate::trust::Guards;

/// The catalog at one stamp. Cheap to clone.
#[derive(Clone)]
pub struct StampedCatalog {
    /// Its epoch and config version.
    pub stamp: Stamp,
    /// All objects that the origin has.
    pub catalog: Catalog,
    /// Its root hashes.
    pub roots: Roots,
}

/// A node or an edge that can be followed.
pub trait Origin: Send + Sync + 'static {
    /// The catalog's cluster.
    fn cluster_id(&self) -> u128;

    /// The products available here.
    fn scope(&self) -> &Scope;

    /// The newest catalog.
    ///
    /// # Errors
    /// The origin is not ready.
    fn current_catalog(&self) -> Result<StampedCatalog, FollowError>;

    /// The product guards, at least as new as any catalog that was returned before.
    fn guards(&self) -> Guards {
        Guards { cluster_id: self.cluster_id(), ..Guards::default() }
    }

    /// The product that a relayed request is about. An edge with a scoped token may relay only those of its products.
    fn relayed_product(&self, _request: &RelayRequest) -> Option<String> {
        None
    }

    /// The newest changes after `config_version`, oldest first, if all of them are in memory. Does not wait.
    fn recent(&self, config_version: u64) -> Option<Vec<Batch>>;

    /// The changes after `config_version`, oldest first, from memory or history. May return only a prefix.
    ///
    /// # Errors
    /// [`FollowError::Gone`] if they are no longer retained.
    fn since(&self, config_version: u64) -> impl Future<Output = Result<Vec<Batch>, FollowError>> + Send;

    /// Watches the epoch and config version of the catalog.
    fn versions(&self) -> watch::Receiver<(u64, u64)>;

    /// Stops received from upstream that the catalog does not include yet.
    fn stops(&self) -> watch::Receiver<Arc<[Stop]>>;

    /// Turns true at shutdown, which ends all streams.
    fn closing(&self) -> watch::Receiver<bool>;

    /// The proven age of any catalog that is loaded after this call.
    fn staleness(&self) -> Option<Duration>;

    /// Time since reports that are sent here were last proven to be recorded and judged.
    fn monitoring_age(&self) -> Option<Duration>;

    /// The decision time, in Unix milliseconds.
    fn decision_time_ms(&self) -> i64;

    /// Ingests a follower's events and sightings. Success means that the events are durable.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` means that a retry cannot succeed anywhere.
    fn report(&self, report: ReportRequest) -> impl Future<Output = Result<ReportResponse, Status>> + Send;

    /// Handles a stateful device request for a follower.
    ///
    /// # Errors
    /// No node is reachable.
    fn relay(&self, request: RelayRequest) -> impl Future<Output = Result<RelayResponse, Status>> + Send;

    /// The piece list of a hosted file.
    ///
    /// # Errors
    /// The file does not exist (`NOT_FOUND`), or storage is unavailable.
    fn piece_list(&self, request: FetchPieceListRequest) -> impl Future<Output = Result<FetchPieceListResponse, Status>> + Send;

    /// A byte range of a piece.
    ///
    /// # Errors
    /// As for [`piece_list`](Self::piece_list).
    fn piece(&self, request: FetchPieceRequest) -> impl Future<Output = Result<FetchPieceResponse, Status>> + Send;

    /// Acquires a permit for one follower.
    ///
    /// # Errors
    /// [`FollowError::Busy`] if all are taken.
    fn slot(&self) -> Result<OwnedSemaphorePermit, FollowError>;

    /// Where followers are listed, if anywhere.
    fn followers(&self) -> Option<&Followers> {
        None
    }

    /// Starts tasks.
    fn spawner(&self) -> &dyn Spawner;

    /// Maps an error to a gRPC status.
    fn status(&self, refused: FollowError) -> Status;
}
