//! Local evaluation: fetch the catalog once, compile it, and decide from memory.
//!
//! Whoever holds a snapshot holds the salts of all its rollouts, and can compute in advance which devices a share will
//! admit. Fetch it into services that you run, never into devices. The permission for it is a role of its own right.

use std::time::Duration;

use tidegate_eligibility::{Decision, Premises, Query, Request, Snapshot, Stamp, decide_under};
use tidegate_model::{Catalog, CatalogChange, Object, ProductId, Timestamp};
use tidegate_platform::BootTime;
use tidegate_platform::freshness::padded;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::fetch_snapshot_response::Message;
use tidegate_proto::edge::v1::snapshot_service_client::SnapshotServiceClient;
use tonic::Streaming;

use crate::client::{Client, rpc};
use crate::error::Error;
use crate::limits;

/// A compiled catalog and its age.
#[derive(Clone)]
pub struct LocalSnapshot {
    snapshot: Snapshot,
    /// Boot time just before the request was sent.
    requested_at: BootTime,
    /// The sender's own staleness when it took the snapshot.
    sender_staleness: Option<Duration>,
    /// The sender's decision time then.
    sender_time: Timestamp,
}

impl LocalSnapshot {
    /// Decides a check as a node would on this snapshot at `now`. Test [`staleness`](Self::staleness) **after** this returns.
    #[must_use]
    pub fn decide(&self, request: &Request<'_>, now: Timestamp) -> Decision<'_> {
        decide_under(&self.snapshot, request, Query::Update, Premises { is_unpaced: true, ..Premises::default() }, now)
    }

    /// The compiled snapshot.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Upper bound on the snapshot's age at boot time `now`: it contains every write acknowledged before that. `None` means
    /// unknown; treat it as stale.
    #[must_use]
    pub fn staleness(&self, now: BootTime) -> Option<Duration> {
        let since = now.since(self.requested_at);
        Some(self.sender_staleness? + padded(since))
    }

    /// The time to decide at: the earlier of the local wall clock and the sender's time plus the time since the request, so that
    /// a fast local clock cannot open a stage early.
    #[must_use]
    pub fn decision_time(&self, wall_ms: i64, now: BootTime) -> Timestamp {
        let since = i64::try_from(now.since(self.requested_at).as_millis()).unwrap_or(i64::MAX);
        Timestamp::from_millis(wall_ms.min(self.sender_time.as_millis().saturating_add(since)))
    }
}

impl Client {
    /// Fetches, verifies and compiles the catalog of these products (empty: all). Fetch again before it is stale.
    ///
    /// # Errors
    /// [`Error::Answer`] if the stream is incomplete or does not match its digest.
    pub async fn snapshot(&self, products: &[ProductId]) -> Result<LocalSnapshot, Error> {
        let requested_at = self.clock().boot();
        let message = edge::FetchSnapshotRequest { products: products.iter().map(ToString::to_string).collect() };
        let mut stream = self.open(&message, rpc!(SnapshotServiceClient::fetch_snapshot)).await?;
        let header = self.header(&mut stream).await?;
        let catalog = self.records(&mut stream, header.objects).await?;
        let stamp = header.stamp.ok_or_else(|| Error::bad_response("a snapshot without stamp"))?;
        let stamp = Stamp { config_version: stamp.config_version, epoch: stamp.epoch, applied_index: stamp.applied_index };
        Ok(LocalSnapshot {
            snapshot: Snapshot::of(&catalog, stamp),
            requested_at,
            sender_staleness: header.staleness_ms.map(Duration::from_millis),
            sender_time: Timestamp::from_millis(header.decision_time_ms),
        })
    }

    async fn header(&self, stream: &mut Streaming<edge::FetchSnapshotResponse>) -> Result<edge::SnapshotHeader, Error> {
        match self.part(stream).await? {
            Message::Header(header) if header.objects <= limits::SNAPSHOT_OBJECTS_MAX => Ok(header),
            Message::Header(header) => Err(Error::bad_response(format!("a snapshot of {} objects", header.objects))),
            Message::Records(_) | Message::Trailer(_) => {
                Err(Error::bad_response("a snapshot that does not begin with its header"))
            }
        }
    }

    /// Reads the objects and checks them against the trailer.
    async fn records(&self, stream: &mut Streaming<edge::FetchSnapshotResponse>, announced: u64) -> Result<Catalog, Error> {
        let (mut catalog, mut count) = (Catalog::default(), 0);
        loop {
            match self.part(stream).await? {
                Message::Header(_) => return Err(Error::bad_response("a snapshot with two headers")),
                Message::Records(records) => {
                    for object in records.objects {
                        if count == announced {
                            return Err(Error::bad_response(format!(
                                "a snapshot of more than the announced {announced} objects"
                            )));
                        }
                        catalog.apply(&CatalogChange::Put(Object::try_from(object).map_err(Error::bad_response)?));
                        count += 1;
                    }
                }
                Message::Trailer(trailer) => {
                    if count != announced {
                        return Err(Error::bad_response(format!("{count} objects of {announced} announced")));
                    }
                    verify(&catalog, trailer.roots.as_ref())?;
                    return Ok(catalog);
                }
            }
        }
    }

    async fn part(&self, stream: &mut Streaming<edge::FetchSnapshotResponse>) -> Result<Message, Error> {
        let next = tokio::time::timeout(self.options().deadline, stream.message()).await;
        let part = next.map_err(|_| Error::bad_response("the stream stalled"))?.map_err(|status| self.broken(&status))?;
        part.and_then(|part| part.message).ok_or_else(|| Error::bad_response("the stream ended before the trailer"))
    }
}

/// Verifies the catalog digest or, for a partial catalog, each product's root.
fn verify(catalog: &Catalog, roots: Option<&edge::Roots>) -> Result<(), Error> {
    let roots = roots.ok_or_else(|| Error::bad_response("a trailer without roots"))?;
    if !roots.digest.is_empty() && roots.digest[..] != catalog.digest().0 {
        return Err(Error::bad_response("the content does not match its digest"));
    }
    if roots.digest.is_empty() && roots.products.is_empty() {
        return Err(Error::bad_response("a trailer without hashes"));
    }
    for root in &roots.products {
        let product = root.product.as_deref().map(ProductId::new).transpose().map_err(Error::bad_response)?;
        if root.root[..] != catalog.product_root(product.as_ref()).0 {
            let name = root.product.as_deref().unwrap_or("the cluster-wide objects");
            return Err(Error::bad_response(format!("the content of {name} does not match its root")));
        }
    }
    Ok(())
}
