//! Drives a [`Replica`]: connects, probes, delivers updates, and reconnects with backoff.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use tidegate_model::TrustTable;
use tidegate_platform::freshness::ProbeStart;
use tidegate_platform::{BootTime, Freshness, Platform, unless_stopped};
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::follow_response::Message;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::batch::Batch;
use crate::limits::{PROBES_MAX, READ_TIMEOUT};
use crate::replica::{Replica, ReplicaError, Step, VerifiedCatalog};
use crate::stops::Stop;
use crate::trust::Guards;
use crate::upstream::{StreamError, Upstreams};
use crate::upstream_backoff::{StreamEnd, UpstreamBackoff, lagging_age};

/// Receives a follower's updates. They count as fresh only after the call returns.
pub trait Sink: Send + 'static {
    /// A full snapshot replaced the catalog. The call may take long enough to compile it.
    fn replaced(&mut self, verified: &VerifiedCatalog) -> impl Future<Output = ()> + Send;

    /// These batches were applied to the catalog.
    fn advanced(&mut self, verified: &VerifiedCatalog, batches: Vec<Batch>);

    /// New entries for the stop list.
    fn stopped(&mut self, stops: Vec<Stop>);

    /// Product guards have arrived. They must be in force when the future ends.
    fn guarded(&mut self, _update: Guards) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// An event to log or count.
    fn on_event(&mut self, event: Event<'_>);
}

/// A connection event.
#[derive(Debug)]
pub enum Event<'a> {
    /// A stream is open.
    Connected {
        /// The upstream, `host:port`.
        upstream: &'a str,
    },
    /// The stream ended or could not be opened.
    Disconnected {
        /// The upstream, `host:port`.
        upstream: &'a str,
        /// Why.
        reason: &'a StreamError,
        /// Time until the next attempt.
        delay: Duration,
    },
    /// A probe response arrived.
    Probed {
        /// False if the upstream did not know its own staleness.
        is_proven: bool,
    },
}

/// A follower of one catalog.
pub struct Following<S> {
    /// The name under which upstreams list it.
    pub name: String,
    /// The upstreams to follow.
    pub upstreams: Upstreams,
    /// Clock and randomness.
    pub platform: Platform,
    /// The catalog, possibly loaded from disk.
    pub replica: Replica,
    /// Its proof of freshness.
    pub freshness: Freshness,
    /// Receives updates.
    pub sink: S,
    /// Interval of the probes.
    pub probe_interval: Duration,
}

/// Tracks the upstream's staleness during one stream.
struct StreamAges {
    /// A probe response proved freshness.
    was_proven: bool,
    /// Since when all probe responses have been stale.
    lagging_since: Option<Instant>,
    /// When the local catalog last changed.
    changed_at: BootTime,
}

/// Distinguishes a lagging upstream from a diverged one. `held_for` is the local catalog's age when the stream opened: an
/// upstream that is fresher than this but has an older version belongs to a cluster that never had ours.
fn classify(refused: ReplicaError, held_for: Duration) -> StreamError {
    match refused {
        ReplicaError::Older { theirs, ours, age, .. } if age.is_none_or(|age| age >= held_for) => {
            StreamError::Behind { theirs, ours }
        }
        refused => StreamError::Refused(refused),
    }
}

/// One open stream.
struct Session {
    requests: mpsc::Sender<edge::FollowRequest>,
    responses: Streaming<edge::FollowResponse>,
    opened: BootTime,
    /// Probes in flight, by nonce.
    probes: BTreeMap<u64, ProbeStart>,
    received_at: Instant,
    /// An incomplete update of the guards.
    guards: TrustTable,
}

impl<S: Sink> Following<S> {
    /// Follows until `stop` turns true or its sender is dropped.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        self.freshness.unreachable();
        // Followers that start together spread over the upstreams.
        let mut number = usize::try_from(self.platform.random.u64() % 64).unwrap_or(0) % self.upstreams.count();
        let mut backoff = UpstreamBackoff::new(self.upstreams.count());
        // A catalog from disk is at least this old.
        let mut changed_at = self.platform.clock.boot();
        loop {
            let mut ages = StreamAges { was_proven: false, lagging_since: None, changed_at };
            let (stay, open_timeout) = (backoff.stay(self.platform.random.u64()), backoff.open_timeout());
            let Some(ended) = unless_stopped(&mut stop, self.session(number, open_timeout, stay, &mut ages)).await else {
                return;
            };
            self.freshness.unreachable();
            changed_at = ages.changed_at;
            backoff.resize(self.upstreams.count());
            let kind = if matches!(ended, StreamError::Lagging { .. }) { StreamEnd::Lagging } else { StreamEnd::Broken };
            let delay = backoff.ended(kind, ages.was_proven, self.platform.random.u64());
            let upstream = &self.upstreams.address(number);
            self.sink.on_event(Event::Disconnected { upstream, reason: &ended, delay });
            let is_same = matches!(&ended, StreamError::Refused(refused) if refused.needs_full_snapshot());
            if !is_same {
                number = (number + 1) % self.upstreams.count();
            }
            if unless_stopped(&mut stop, tokio::time::sleep(delay)).await.is_none() {
                return;
            }
        }
    }

    /// One stream, until it breaks, or until the upstream has lagged for `stay`. Even the only upstream is left then: its name
    /// may resolve to a healthy node by now.
    async fn session(&mut self, number: usize, open_timeout: Duration, stay: Duration, ages: &mut StreamAges) -> StreamError {
        let mut token_replaced = std::pin::pin!(self.upstreams.authorization.replaced());
        let mut session = match tokio::time::timeout(open_timeout, self.open(number)).await {
            Ok(Ok(session)) => session,
            Ok(Err(error)) => return error,
            Err(_) => return StreamError::Connect { reason: format!("no response within {open_timeout:?}") },
        };
        let upstream = &self.upstreams.address(number);
        self.sink.on_event(Event::Connected { upstream });
        let mut ticks = tokio::time::interval(self.probe_interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let silent_at = session.received_at + READ_TIMEOUT;
            tokio::select! {
                biased;
                // Reports use the new token at once. If it is invalid, the old stream must not keep the catalog fresh.
                () = &mut token_replaced => return StreamError::TokenReplaced,
                message = session.responses.message() => {
                    let message = match message {
                        Ok(Some(message)) => message.message,
                        Ok(None) => return StreamError::StreamEnd,
                        Err(status) => return status.into(),
                    };
                    // Ignore message types of newer builds.
                    if let Some(message) = message {
                        if let Err(error) = self.receive(&mut session, message, ages).await {
                            return error;
                        }
                        if ages.lagging_since.is_some_and(|since| since.elapsed() >= stay) {
                            return StreamError::Lagging { age_max: lagging_age(self.freshness.max_staleness()) };
                        }
                    }
                    // Set after processing, so that compile time does not count as silence.
                    session.received_at = Instant::now();
                }
                _ = ticks.tick() => self.probe(&mut session),
                () = self.freshness.probe_requested() => self.probe(&mut session),
                () = tokio::time::sleep_until(silent_at) => return StreamError::Silent,
            }
        }
    }

    async fn open(&mut self, number: usize) -> Result<Session, StreamError> {
        let mut client = self.upstreams.connect(number).await?;
        let opened = self.platform.clock.boot();
        let (requests, receiver) = mpsc::channel(PROBES_MAX + 1);
        let open = edge::FollowOpen { name: self.name.clone(), ..self.replica.open() };
        let open = edge::FollowRequest { message: Some(edge::follow_request::Message::Open(open)) };
        requests.try_send(open).expect("an empty channel has capacity");
        let mut request = self.upstreams.authorized(ReceiverStream::new(receiver));
        // An upstream that is not upgraded yet would otherwise send whole rosters.
        request.metadata_mut().insert(crate::roster_deltas::HEADER, tonic::metadata::MetadataValue::from_static("1"));
        let responses = client.follow(request).await?;
        Ok(Session {
            requests,
            responses: responses.into_inner(),
            opened,
            probes: BTreeMap::new(),
            guards: TrustTable::new(),
            received_at: Instant::now(),
        })
    }

    /// Sends a probe with a new nonce, unless too many are in flight.
    fn probe(&self, session: &mut Session) {
        if session.probes.len() >= PROBES_MAX {
            return;
        }
        let nonce = self.platform.random.u64();
        // Read the clock first: the response covers everything acknowledged before then.
        let sent = self.freshness.start_probe();
        let probe = edge::FollowRequest { message: Some(edge::follow_request::Message::Probe(edge::FollowProbe { nonce })) };
        if session.requests.try_send(probe).is_ok() {
            session.probes.insert(nonce, sent);
        }
    }

    /// Applies a message, notifies the sink, and updates freshness.
    async fn receive(&mut self, session: &mut Session, message: Message, ages: &mut StreamAges) -> Result<(), StreamError> {
        if let Message::Trust(update) = message {
            let update = Guards::collect(&mut session.guards, update);
            let update = update.map_err(|error| StreamError::Refused(ReplicaError::Malformed { what: error.to_string() }))?;
            // The catalog of another cluster is about to be refused.
            if let Some(update) =
                update.filter(|update| self.replica.verified().is_none_or(|own| own.cluster_id == update.cluster_id))
            {
                self.sink.guarded(update).await;
            }
            return Ok(());
        }
        let step = self.replica.apply(message).map_err(|refused| classify(refused, session.opened.since(ages.changed_at)))?;
        let verified = self.replica.verified();
        let has_changed = match &step {
            Step::Replaced | Step::Advanced(_) => true,
            Step::ProbeResponse { advanced, .. } => !advanced.is_empty(),
            Step::Nothing | Step::Stopped(_) => false,
        };
        if has_changed {
            ages.changed_at = self.platform.clock.boot();
        }
        match (step, verified) {
            (Step::Replaced, Some(verified)) => self.sink.replaced(verified).await,
            (Step::Advanced(batches), Some(verified)) => self.sink.advanced(verified, batches),
            (Step::Stopped(stops), _) => self.sink.stopped(stops),
            (Step::ProbeResponse { nonce, staleness_ms, decision_time_ms, advanced }, Some(verified)) => {
                if !advanced.is_empty() {
                    self.sink.advanced(verified, advanced);
                }
                // A response with an unknown nonce proves nothing.
                let Some(sent) = session.probes.remove(&nonce) else { return Ok(()) };
                let staleness = staleness_ms.map(Duration::from_millis);
                self.freshness.note_time(&sent, decision_time_ms);
                let is_proven = staleness.is_some_and(|age| self.freshness.prove(&sent, age));
                self.freshness.probe_succeeded();
                self.sink.on_event(Event::Probed { is_proven });
                if staleness.is_some_and(|age| age <= lagging_age(self.freshness.max_staleness())) {
                    ages.was_proven |= is_proven;
                    ages.lagging_since = None;
                } else {
                    ages.lagging_since.get_or_insert_with(Instant::now);
                }
            }
            (Step::Nothing | Step::Replaced | Step::Advanced(_) | Step::ProbeResponse { .. }, _) => {}
        }
        Ok(())
    }
}
