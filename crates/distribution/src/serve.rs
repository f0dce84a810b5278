//! The snapshot service: streams the catalog and its changes.
//!
//! Each follower has one task, which sends in order. Every change known when a probe arrives precedes its response, and staleness
//! is read before the catalog that it describes.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tidegate_eligibility::Stamp;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::fetch_snapshot_response as fetch;
use tidegate_proto::edge::v1::follow_response::Message;
use tidegate_proto::edge::v1::snapshot_service_server::SnapshotService;
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use crate::REVISION;
use crate::batch::Batch;
use crate::follow_error::FollowError;
use crate::followers::Registration;
use crate::full_snapshot::{self, FullSnapshot};
use crate::limits::{FIRST_MESSAGE_TIMEOUT, FOLLOW_BUFFER_MAX, STOP_AHEAD_BYTES};
use crate::monitoring_age;
use crate::origin::{Origin, StampedCatalog};
use crate::roster_deltas::SentRosters;
use crate::scope::Scope;
use crate::shutdown::is_true;
use crate::stamp::encode_stamp;
use crate::status_stream::{StatusSender, StatusStream, status_stream};
use crate::stops::{self, Stop};
use crate::trust::Guards;

/// `tidegate.edge.v1.SnapshotService` over an origin.
pub struct Snapshots<O>(pub Arc<O>);

#[tonic::async_trait]
impl<O: Origin> SnapshotService for Snapshots<O> {
    type FetchSnapshotStream = StatusStream<edge::FetchSnapshotResponse>;

    async fn fetch_snapshot(
        &self,
        request: Request<edge::FetchSnapshotRequest>,
    ) -> Result<Response<Self::FetchSnapshotStream>, Status> {
        let origin = Arc::clone(&self.0);
        let refuse = |refused| self.0.status(refused);
        let scope = Scope::read(&request.get_ref().products, self.limit(&request)).map_err(refuse)?;
        let slot = origin.slot().map_err(refuse)?;
        let (current, staleness) = load_with_staleness(origin.as_ref()).map_err(refuse)?;
        let (sender, stream) = status_stream(FOLLOW_BUFFER_MAX);
        let task = async move {
            let _slot = slot;
            let snapshot =
                FullSnapshot::of(origin.cluster_id(), current, &scope).with_freshness(staleness, origin.decision_time_ms());
            for message in snapshot {
                let message = match message {
                    Message::Header(header) => fetch::Message::Header(header),
                    Message::Records(records) => fetch::Message::Records(records),
                    Message::Trailer(trailer) => fetch::Message::Trailer(trailer),
                    // Not part of a full snapshot.
                    Message::Delta(_) | Message::ProbeAnswer(_) | Message::Trust(_) | Message::StopList(_) => continue,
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
        let edge::ReportRequest { events, sightings, .. } = request.get_ref();
        let mut products = events.iter().map(|event| &event.product).chain(sightings.iter().map(|sighting| &sighting.product));
        require_scope(&request, |scope| products.all(|product| scope.contains(product)))?;
        let counts = self.0.report(request.into_inner()).await?;
        Ok(monitoring_age::attach(Response::new(counts), self.0.monitoring_age()))
    }

    async fn relay(&self, request: Request<edge::RelayRequest>) -> Result<Response<edge::RelayResponse>, Status> {
        require_scope(&request, |scope| {
            self.0.relayed_product(request.get_ref()).is_some_and(|product| scope.contains(&product))
        })?;
        self.0.relay(request.into_inner()).await.map(Response::new)
    }

    async fn fetch_piece_list(
        &self,
        request: Request<edge::FetchPieceListRequest>,
    ) -> Result<Response<edge::FetchPieceListResponse>, Status> {
        require_scope(&request, |scope| {
            self.0.current_catalog().is_ok_and(|now| scope.has_file(&now.catalog, &request.get_ref().sha256))
        })?;
        self.0.piece_list(request.into_inner()).await.map(Response::new)
    }

    async fn fetch_piece(&self, request: Request<edge::FetchPieceRequest>) -> Result<Response<edge::FetchPieceResponse>, Status> {
        self.0.piece(request.into_inner()).await.map(Response::new)
    }

    type FollowStream = StatusStream<edge::FollowResponse>;

    async fn follow(&self, request: Request<Streaming<edge::FollowRequest>>) -> Result<Response<Self::FollowStream>, Status> {
        let refuse = |refused| self.0.status(refused);
        let limit = self.limit(&request).clone();
        let mut requests = request.into_inner();
        let first = tokio::time::timeout(FIRST_MESSAGE_TIMEOUT, requests.message()).await;
        let first = first.map_err(|_| refuse(first_must_open()))??;
        let Some(edge::follow_request::Message::Open(open)) = first.and_then(|request| request.message) else {
            return Err(refuse(first_must_open()));
        };
        let scope = Scope::read(&open.products, &limit).map_err(refuse)?;
        if open.revision < REVISION {
            self.0.followers().inspect(|followers| followers.record_outdated(&open.name));
            let rule = format!("must be at least {REVISION}: this edge is too old, upgrade it");
            return Err(refuse(FollowError::Field { field: "revision", value: open.revision.to_string(), rule }));
        }
        let slot = self.0.slot().map_err(refuse)?;
        let (sender, stream) = status_stream(FOLLOW_BUFFER_MAX);
        let origin = Arc::clone(&self.0);
        let task = async move {
            let _slot = slot;
            let upstream_stops = origin.stops();
            let registration = origin.followers().map(|followers| followers.register(&open.name));
            let mut follower = Follower {
                origin: Arc::clone(&origin),
                scope,
                sender,
                sent: 0,
                epoch: 0,
                stops_sent: 0,
                guards_sent: None,
                rosters: SentRosters::default(),
                upstream_stops,
                registration,
            };
            if let Err(refused) = follower.run(open.have, requests).await {
                follower.sender.end(origin.status(refused));
            }
        };
        self.0.spawner().spawn("follow", Box::pin(task));
        Ok(Response::new(stream))
    }
}

impl<O: Origin> Snapshots<O> {
    /// The products that a request may follow. A node attaches the scope of a limited token as an extension.
    fn limit<'a, T>(&'a self, request: &'a Request<T>) -> &'a Scope {
        request.extensions().get().unwrap_or(self.0.scope())
    }
}

fn require_scope<T>(request: &Request<T>, is_within: impl FnOnce(&Scope) -> bool) -> Result<(), Status> {
    let exceeded = request.extensions().get::<Scope>().filter(|scope| !is_within(scope));
    exceeded.map_or(Ok(()), |scope| Err(Status::permission_denied(format!("FORBIDDEN: the token is limited to {scope}"))))
}

fn first_must_open() -> FollowError {
    FollowError::Field { field: "message", value: String::new(), rule: "the first one must be `open`".to_owned() }
}

/// One follower of the catalog.
struct Follower<O> {
    origin: Arc<O>,
    registration: Option<Arc<Registration>>,
    scope: Scope,
    sender: StatusSender<edge::FollowResponse>,
    epoch: u64,
    /// Everything up to this config version has been sent.
    sent: u64,
    /// Stops up to this config version have been sent, as part of changes or ahead of them.
    stops_sent: u64,
    guards_sent: Option<Guards>,
    rosters: SentRosters,
    /// Stops that the origin received from its own upstream.
    upstream_stops: watch::Receiver<Arc<[Stop]>>,
}

impl<O: Origin> Follower<O> {
    async fn run(&mut self, have: Option<edge::Have>, mut requests: Streaming<edge::FollowRequest>) -> Result<(), FollowError> {
        // Registered before the base is read: changes after it are all seen, and none twice.
        let mut versions = self.origin.versions();
        let mut closing = self.origin.closing();
        let (current, staleness) = load_with_staleness(self.origin.as_ref())?;
        self.epoch = current.stamp.epoch;
        self.forward_stops().await?;
        self.send_guards().await?;
        self.begin(have.and_then(|have| have.stamp), &current, staleness).await?;
        loop {
            let (_, config_version) = *versions.borrow_and_update();
            self.send_changes(config_version).await?;
            tokio::select! {
                biased;
                () = self.sender.closed() => return Ok(()),
                () = is_true(&mut closing) => return Err(FollowError::NotReady),
                changed = versions.changed() => changed.map_err(|_| FollowError::NotReady)?,
                // The sender is dropped with its origin, which closes `versions` too.
                changed = self.upstream_stops.changed() => if changed.is_ok() { self.forward_stops().await? },
                message = requests.message() => match message.ok().flatten().and_then(|request| request.message) {
                    Some(edge::follow_request::Message::Probe(probe)) => self.respond_to_probe(probe).await?,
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
        current: &StampedCatalog,
        staleness: Option<Duration>,
    ) -> Result<(), FollowError> {
        let now = current.stamp;
        self.sent = now.config_version;
        self.stops_sent = now.config_version;
        let own = have.filter(|have| have.cluster_id[..] == self.origin.cluster_id().to_be_bytes());
        let Some(have) = own else { return self.send_snapshot(current).await };
        if (have.epoch, have.config_version) > (now.epoch, now.config_version) {
            // With our version and staleness, the follower can distinguish a lagging node from a diverged cluster.
            let header = full_snapshot::header(self.origin.cluster_id(), now, 0);
            let staleness_ms = staleness.map(tidegate_platform::freshness::millis_ceil);
            self.send(Message::Header(edge::SnapshotHeader { staleness_ms, ..header })).await?;
            return Err(FollowError::Behind { epoch: now.epoch, here: now.config_version });
        }
        if have.epoch == now.epoch && self.origin.recent(have.config_version).is_some() {
            self.sent = have.config_version;
            self.stops_sent = have.config_version;
            return Ok(());
        }
        // The follower may serve its old catalog until the snapshot is complete.
        self.send_stops(&stops::in_catalog(&current.catalog, now.epoch, now.config_version)).await?;
        self.send_snapshot(current).await
    }

    async fn send_guards(&mut self) -> Result<(), FollowError> {
        let guards = self.origin.guards();
        for update in guards.updates(self.guards_sent.as_ref(), &self.scope) {
            self.send(Message::Trust(update)).await?;
        }
        self.guards_sent = Some(guards);
        Ok(())
    }

    async fn send(&self, message: Message) -> Result<(), FollowError> {
        let is_sent = self.sender.send(edge::FollowResponse { message: Some(message) }).await;
        if is_sent { Ok(()) } else { Err(FollowError::Gone { from: self.sent, floor: self.sent }) }
    }

    /// Sends a full snapshot. Probes prove its freshness later.
    async fn send_snapshot(&mut self, current: &StampedCatalog) -> Result<(), FollowError> {
        for message in FullSnapshot::of(self.origin.cluster_id(), current.clone(), &self.scope) {
            self.send_new_stops().await?;
            self.send(message).await?;
        }
        Ok(())
    }

    /// Sends changes up to at least `until`. If they are large, their stops go first.
    async fn send_changes(&mut self, until: u64) -> Result<(), FollowError> {
        loop {
            let current = self.origin.current_catalog()?;
            if current.stamp.epoch != self.epoch {
                return Err(FollowError::Gone { from: self.sent, floor: current.stamp.config_version });
            }
            if self.sent >= until {
                return Ok(());
            }
            let batches = self.origin.since(self.sent).await?;
            let Some(last) = batches.last() else { return Ok(()) };
            let last = last.config_version;
            self.send_guards().await?;
            let (mut ready, mut bytes, mut base) = (Vec::new(), 0, self.sent);
            let mut rest = batches.iter();
            for batch in rest.by_ref() {
                let delta = self.delta(base, batch, &current);
                base = batch.config_version;
                bytes += delta.encoded_len();
                ready.push(delta);
                if bytes > STOP_AHEAD_BYTES {
                    break;
                }
            }
            if bytes > STOP_AHEAD_BYTES {
                let stops = self.stops_in(&batches)?;
                self.send_stops(&stops).await?;
            }
            self.stops_sent = self.stops_sent.max(last);
            for delta in ready {
                self.send(Message::Delta(delta)).await?;
            }
            for batch in rest {
                self.send_new_stops().await?;
                let delta = self.delta(base, batch, &current);
                self.send(Message::Delta(delta)).await?;
                base = batch.config_version;
            }
            self.sent = last;
        }
    }

    fn delta(&mut self, base: u64, batch: &Batch, current: &StampedCatalog) -> edge::Delta {
        delta(self.origin.cluster_id(), base, batch, current, &self.scope, &mut self.rosters)
    }

    /// Sends new stops in the middle of a long transfer.
    async fn send_new_stops(&mut self) -> Result<(), FollowError> {
        if self.upstream_stops.has_changed().unwrap_or(false) {
            self.forward_stops().await?;
        }
        let (epoch, config_version) = *self.origin.versions().borrow();
        if epoch != self.epoch || config_version <= self.stops_sent {
            return Ok(());
        }
        let Some(batches) = self.origin.recent(self.stops_sent) else { return Ok(()) };
        self.stops_sent = batches.last().map_or(self.stops_sent, |batch| batch.config_version);
        let stops = self.stops_in(&batches)?;
        self.send_stops(&stops).await
    }

    /// The stops in these batches. The catalog is loaded afterwards, so it includes them all.
    fn stops_in(&self, batches: &[Batch]) -> Result<Vec<Stop>, FollowError> {
        Ok(stops::ahead_of(batches, &self.origin.current_catalog()?.catalog, self.epoch))
    }

    async fn forward_stops(&mut self) -> Result<(), FollowError> {
        let upstream_stops = Arc::clone(&self.upstream_stops.borrow_and_update());
        self.send_stops(&upstream_stops).await
    }

    async fn send_stops(&self, stops: &[Stop]) -> Result<(), FollowError> {
        if stops.is_empty() {
            return Ok(());
        }
        let stops = stops.iter().map(Into::into).collect();
        self.send(Message::StopList(edge::StopList { stops })).await
    }

    /// Sends all known changes, then the probe response.
    async fn respond_to_probe(&mut self, probe: edge::FollowProbe) -> Result<(), FollowError> {
        // Read the staleness first, so that it covers the catalog.
        let staleness = self.origin.staleness();
        let known = self.origin.current_catalog()?.stamp;
        self.send_changes(known.config_version).await?;
        self.send_guards().await?;
        let current = self.origin.current_catalog()?;
        let is_current = (current.stamp.epoch, current.stamp.config_version) == (self.epoch, self.sent);
        let response = edge::ProbeAnswer {
            nonce: probe.nonce,
            stamp: Some(encode_stamp(self.origin.cluster_id(), Stamp { epoch: self.epoch, config_version: self.sent, ..known })),
            staleness_ms: staleness.map(tidegate_platform::freshness::millis_ceil),
            decision_time_ms: self.origin.decision_time_ms(),
            roots: is_current.then(|| self.scope.roots(&current.roots)),
        };
        self.registration.iter().for_each(|registration| registration.record_probe(self.sent));
        self.send(Message::ProbeAnswer(response)).await
    }
}

/// Encodes a batch. `current` is the origin's newest catalog.
pub(crate) fn delta(
    cluster_id: u128,
    base: u64,
    batch: &Batch,
    current: &StampedCatalog,
    scope: &Scope,
    rosters: &mut SentRosters,
) -> edge::Delta {
    let changes = scope.changes(batch, &current.catalog).map(|change| rosters.encode(change)).collect();
    let is_current = current.stamp.config_version == batch.config_version;
    let applied_index = if is_current { current.stamp.applied_index } else { 0 };
    let stamp = encode_stamp(cluster_id, Stamp { config_version: batch.config_version, applied_index, ..current.stamp });
    let base = edge::Stamp { config_version: base, applied_index: 0, ..stamp.clone() };
    let roots = match batch.roots() {
        Some(roots) => Some(scope.roots(roots)),
        None => is_current.then(|| scope.roots(&current.roots)),
    };
    edge::Delta { base: Some(base), stamp: Some(stamp), changes, roots }
}

/// The current catalog and its staleness.
fn load_with_staleness<O: Origin>(origin: &O) -> Result<(StampedCatalog, Option<Duration>), FollowError> {
    // Staleness first, so that it covers the catalog.
    let staleness = origin.staleness();
    Ok((origin.current_catalog()?, staleness))
}
