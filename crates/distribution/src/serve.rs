//! The snapshot service: streams the catalog and its changes.
//!
//! Each follower has one task, which sends in order. Every change known when a probe arrives precedes its response, and staleness
//! is read before the catalog that it describes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::fetch_snapshot_response as fetch;
use tidegate_proto::edge::v1::follow_response::Message;
use tidegate_proto::edge::v1::snapshot_service_server::SnapshotService;
use tidegate_proto::types::v1 as types;
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use crate::batch::Batch;
use crate::follow_error::FollowError;
use crate::full_snapshot::{self, FullSnapshot};
use crate::limits::{FOLLOW_BUFFER_MAX, OPEN_WAIT_MAX, STOP_AHEAD_BYTES};
use crate::origin::{Origin, StampedCatalog};
use crate::scope::Scope;
use crate::status_stream::{StatusSender, StatusStream, status_stream};
use crate::stops::{self, Stop};

/// `tidegate.edge.v1.SnapshotService` over an origin.
pub struct Snapshots<O>(pub Arc<O>);

impl<O> Clone for Snapshots<O> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

#[tonic::async_trait]
impl<O: Origin> SnapshotService for Snapshots<O> {
    type FetchSnapshotStream = StatusStream<edge::FetchSnapshotResponse>;

    async fn fetch_snapshot(
        &self,
        request: Request<edge::FetchSnapshotRequest>,
    ) -> Result<Response<Self::FetchSnapshotStream>, Status> {
        let origin = Arc::clone(&self.0);
        let refuse = |refused| self.0.status(refused);
        let scope = Scope::read(&request.into_inner().products, origin.scope()).map_err(refuse)?;
        let slot = origin.slot().map_err(refuse)?;
        let (present, staleness) = begun(origin.as_ref()).map_err(refuse)?;
        let (sender, stream) = status_stream(FOLLOW_BUFFER_MAX);
        let task = async move {
            let _slot = slot;
            let whole = FullSnapshot::of(origin.cluster_id(), present, &scope).told_at(staleness, origin.decision_time_ms());
            for message in whole {
                let message = match message {
                    Message::Header(header) => fetch::Message::Header(header),
                    Message::Records(records) => fetch::Message::Records(records),
                    Message::Trailer(trailer) => fetch::Message::Trailer(trailer),
                    // Not part of a full snapshot.
                    Message::Delta(_) | Message::ProbeAnswer(_) | Message::StopList(_) => continue,
                };
                if !sender.send(edge::FetchSnapshotResponse { message: Some(message) }).await {
                    return;
                }
            }
        };
        self.0.spawner().spawn("snapshot fetch", Box::pin(task));
        Ok(Response::new(stream))
    }

    async fn report(&self, request: Request<edge::ReportRequest>) -> Result<Response<edge::ReportResponse>, Status> {
        self.0.report(request.into_inner()).await.map(Response::new)
    }

    async fn relay(&self, request: Request<edge::RelayRequest>) -> Result<Response<edge::RelayResponse>, Status> {
        self.0.relay(request.into_inner()).await.map(Response::new)
    }

    async fn fetch_piece_list(
        &self,
        request: Request<edge::FetchPieceListRequest>,
    ) -> Result<Response<edge::FetchPieceListResponse>, Status> {
        self.0.piece_list(request.into_inner()).await.map(Response::new)
    }

    async fn fetch_piece(&self, request: Request<edge::FetchPieceRequest>) -> Result<Response<edge::FetchPieceResponse>, Status> {
        self.0.piece(request.into_inner()).await.map(Response::new)
    }

    type FollowStream = StatusStream<edge::FollowResponse>;

    async fn follow(&self, request: Request<Streaming<edge::FollowRequest>>) -> Result<Response<Self::FollowStream>, Status> {
        let refuse = |refused| self.0.status(refused);
        let mut asked = request.into_inner();
        let first = tokio::time::timeout(OPEN_WAIT_MAX, asked.message()).await;
        let first = first.map_err(|_| refuse(first_must_open()))??;
        let Some(edge::follow_request::Message::Open(open)) = first.and_then(|request| request.message) else {
            return Err(refuse(first_must_open()));
        };
        let scope = Scope::read(&open.products, self.0.scope()).map_err(refuse)?;
        let slot = self.0.slot().map_err(refuse)?;
        let (sender, stream) = status_stream(FOLLOW_BUFFER_MAX);
        let origin = Arc::clone(&self.0);
        let task = async move {
            let _slot = slot;
            let told = origin.stops();
            let mut follower = Follower { origin: Arc::clone(&origin), scope, sender, at: 0, epoch: 0, looked: 0, told };
            if let Err(refused) = follower.run(open.have, asked).await {
                follower.sender.end(origin.status(refused));
            }
        };
        self.0.spawner().spawn("follow", Box::pin(task));
        Ok(Response::new(stream))
    }
}

fn first_must_open() -> FollowError {
    FollowError::Field { field: "message", value: String::new(), rule: "the first one must be `open`".to_owned() }
}

/// Resolves once the value is true, or its sender gone.
async fn is_true(receiver: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone, which asks for the end as well.
    let _ended = receiver.wait_for(|is_set| *is_set).await.is_ok();
}

/// One follower of the catalog.
struct Follower<O> {
    origin: Arc<O>,
    scope: Scope,
    sender: StatusSender<edge::FollowResponse>,
    epoch: u64,
    /// Everything up to this config version has been sent.
    at: u64,
    /// Stops up to this config version have been sent, as part of changes or ahead of them.
    looked: u64,
    /// Stops that the origin received from its own upstream.
    told: watch::Receiver<Arc<[Stop]>>,
}

impl<O: Origin> Follower<O> {
    async fn run(&mut self, have: Option<edge::Have>, mut asked: Streaming<edge::FollowRequest>) -> Result<(), FollowError> {
        // Registered before the base is read: changes after it are all seen, and none twice.
        let mut versions = self.origin.versions();
        let mut closing = self.origin.closing();
        let (present, staleness) = begun(self.origin.as_ref())?;
        self.epoch = present.stamp.epoch;
        self.pass_on_told().await?;
        self.begin(have.and_then(|have| have.stamp), &present, staleness).await?;
        loop {
            let (_, config_version) = *versions.borrow_and_update();
            self.changes(config_version).await?;
            tokio::select! {
                biased;
                () = self.sender.closed() => return Ok(()),
                () = is_true(&mut closing) => return Err(FollowError::NotReady),
                changed = versions.changed() => changed.map_err(|_| FollowError::NotReady)?,
                // The sender goes with its origin, and then the versions end as well.
                changed = self.told.changed() => if changed.is_ok() { self.pass_on_told().await? },
                message = asked.message() => match message.ok().flatten().and_then(|request| request.message) {
                    Some(edge::follow_request::Message::Probe(probe)) => self.answer(probe).await?,
                    // `open` is only valid as the first message.
                    Some(edge::follow_request::Message::Open(_)) => {
                        let rule = "must come once".to_owned();
                        return Err(FollowError::Field { field: "message", value: "open".to_owned(), rule });
                    }
                    None => return Ok(()),
                },
            }
        }
    }

    /// Resumes at the follower's version, or sends a full snapshot.
    async fn begin(
        &mut self,
        have: Option<edge::Stamp>,
        present: &StampedCatalog,
        staleness: Option<Duration>,
    ) -> Result<(), FollowError> {
        let now = present.stamp;
        self.at = now.config_version;
        self.looked = now.config_version;
        let own = have.filter(|have| have.cluster_id[..] == self.origin.cluster_id().to_be_bytes());
        let Some(have) = own else { return self.whole(present).await };
        if (have.epoch, have.config_version) > (now.epoch, now.config_version) {
            // With our version and staleness, the follower can distinguish a lagging node from a diverged cluster.
            let header = full_snapshot::header(self.origin.cluster_id(), now, 0);
            let staleness_ms = staleness.map(tidegate_platform::freshness::whole_ms_up);
            self.send(Message::Header(edge::SnapshotHeader { staleness_ms, ..header })).await?;
            return Err(FollowError::Behind { epoch: now.epoch, here: now.config_version });
        }
        if have.epoch == now.epoch && self.origin.recent(have.config_version).is_some() {
            self.at = have.config_version;
            self.looked = have.config_version;
            return Ok(());
        }
        // The follower may serve its old catalog until the snapshot is complete.
        self.stop(&stops::in_catalog(&present.catalog, now.epoch, now.config_version)).await?;
        self.whole(present).await
    }

    async fn send(&self, message: Message) -> Result<(), FollowError> {
        let is_sent = self.sender.send(edge::FollowResponse { message: Some(message) }).await;
        if is_sent { Ok(()) } else { Err(FollowError::Gone { from: self.at, floor: self.at }) }
    }

    /// Sends a full snapshot. Probes prove its freshness later.
    async fn whole(&mut self, present: &StampedCatalog) -> Result<(), FollowError> {
        for message in FullSnapshot::of(self.origin.cluster_id(), present.clone(), &self.scope) {
            self.stops_since().await?;
            self.send(message).await?;
        }
        Ok(())
    }

    /// Sends changes up to at least `until`. If they are large, their stops go first.
    async fn changes(&mut self, until: u64) -> Result<(), FollowError> {
        loop {
            let present = self.origin.present()?;
            if present.stamp.epoch != self.epoch {
                return Err(FollowError::Gone { from: self.at, floor: present.stamp.config_version });
            }
            if self.at >= until {
                return Ok(());
            }
            let batches = self.origin.since(self.at).await?;
            let Some(last) = batches.last() else { return Ok(()) };
            let last = last.config_version;
            let (mut ready, mut bytes, mut base) = (Vec::new(), 0, self.at);
            let mut rest = batches.iter();
            for batch in rest.by_ref() {
                let delta = self.delta(base, batch, &present);
                base = batch.config_version;
                bytes += delta.encoded_len();
                ready.push(delta);
                if bytes > STOP_AHEAD_BYTES {
                    break;
                }
            }
            if bytes > STOP_AHEAD_BYTES {
                let stops = self.stops_in(&batches)?;
                self.stop(&stops).await?;
            }
            self.looked = self.looked.max(last);
            for delta in ready {
                self.send(Message::Delta(delta)).await?;
            }
            for batch in rest {
                self.stops_since().await?;
                self.send(Message::Delta(self.delta(base, batch, &present))).await?;
                base = batch.config_version;
            }
            self.at = last;
        }
    }

    fn delta(&self, base: u64, batch: &Batch, present: &StampedCatalog) -> edge::Delta {
        delta(self.origin.cluster_id(), base, batch, present, &self.scope)
    }

    /// Sends new stops in the middle of a long transfer.
    async fn stops_since(&mut self) -> Result<(), FollowError> {
        if self.told.has_changed().unwrap_or(false) {
            self.pass_on_told().await?;
        }
        let (epoch, config_version) = *self.origin.versions().borrow();
        if epoch != self.epoch || config_version <= self.looked {
            return Ok(());
        }
        let Some(batches) = self.origin.recent(self.looked) else { return Ok(()) };
        self.looked = batches.last().map_or(self.looked, |batch| batch.config_version);
        let stops = self.stops_in(&batches)?;
        self.stop(&stops).await
    }

    /// The stops in these batches. The catalog is loaded afterwards, so it includes them all.
    fn stops_in(&self, batches: &[Batch]) -> Result<Vec<Stop>, FollowError> {
        Ok(stops::ahead_of(batches, &self.origin.present()?.catalog, self.epoch))
    }

    async fn pass_on_told(&mut self) -> Result<(), FollowError> {
        let told = Arc::clone(&self.told.borrow_and_update());
        self.stop(&told).await
    }

    async fn stop(&self, stops: &[Stop]) -> Result<(), FollowError> {
        if stops.is_empty() {
            return Ok(());
        }
        let stops = stops.iter().map(Into::into).collect();
        self.send(Message::StopList(edge::StopList { stops })).await
    }

    /// Sends all known changes, then the probe response.
    async fn answer(&mut self, probe: edge::FollowProbe) -> Result<(), FollowError> {
        // The proof of age before the catalog that it is about.
        let staleness = self.origin.staleness();
        let known = self.origin.present()?.stamp;
        self.changes(known.config_version).await?;
        let present = self.origin.present()?;
        let is_present = (present.stamp.epoch, present.stamp.config_version) == (self.epoch, self.at);
        let answer = edge::ProbeAnswer {
            nonce: probe.nonce,
            stamp: Some(edge::Stamp {
                epoch: self.epoch,
                config_version: self.at,
                applied_index: known.applied_index,
                cluster_id: cluster_id(self.origin.as_ref()),
            }),
            staleness_ms: staleness.map(tidegate_platform::freshness::whole_ms_up),
            decision_time_ms: self.origin.decision_time_ms(),
            roots: is_present.then(|| self.scope.roots(&present.roots)),
        };
        self.send(Message::ProbeAnswer(answer)).await
    }
}

/// Encodes a batch. `current` is the origin's newest catalog.
pub(crate) fn delta(cluster_id: u128, base: u64, batch: &Batch, present: &StampedCatalog, scope: &Scope) -> edge::Delta {
    let changes: Vec<types::Change> = scope.changes(batch, &present.catalog).map(Into::into).collect();
    let is_present = present.stamp.config_version == batch.config_version;
    let stamp = edge::Stamp {
        epoch: present.stamp.epoch,
        config_version: batch.config_version,
        applied_index: if is_present { present.stamp.applied_index } else { 0 },
        cluster_id: Bytes::copy_from_slice(&cluster_id.to_be_bytes()),
    };
    let base = edge::Stamp { config_version: base, applied_index: 0, ..stamp.clone() };
    let roots = match batch.roots() {
        Some(roots) => Some(scope.roots(roots)),
        None => is_present.then(|| scope.roots(&present.roots)),
    };
    edge::Delta { base: Some(base), stamp: Some(stamp), changes, roots }
}

/// The current catalog and its staleness.
fn begun<O: Origin>(origin: &O) -> Result<(StampedCatalog, Option<Duration>), FollowError> {
    // Staleness first, so that it covers the catalog.
    let staleness = origin.staleness();
    Ok((origin.present()?, staleness))
}

fn cluster_id<O: Origin>(origin: &O) -> Bytes {
    Bytes::copy_from_slice(&origin.cluster_id().to_be_bytes())
}
