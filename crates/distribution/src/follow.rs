//! The loop around [`Replica`]: connects, probes, hands over what is new, and comes back after a pause when a stream breaks.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use tidegate_platform::freshness::Question;
use tidegate_platform::{BootTime, Freshness, Platform};
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::follow_response::Message;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::batch::Batch;
use crate::limits::{PROBES_MAX, SILENCE_MAX};
use crate::replica::{Remedy, Replica, ReplicaError, Step, VerifiedCatalog};
use crate::stops::Stop;
use crate::upstream::{StreamError, Upstreams};
use crate::upstream_backoff::{StreamEnd, UpstreamBackoff, lagging_age};

/// Takes what a follower learns. The freshness of it is proven after these calls have returned, not before.
pub trait Sink: Send + 'static {
    /// There is another catalog, unrelated to the one before. May take as long as compiling it takes.
    fn replaced(&mut self, held: &VerifiedCatalog) -> impl Future<Output = ()> + Send;

    /// The catalog went on by these batches.
    fn advanced(&mut self, held: &VerifiedCatalog, batches: Vec<Batch>);

    /// These are not to be offered any more.
    fn stopped(&mut self, stops: Vec<Stop>);

    /// Something happened that is worth a number or a line.
    fn happened(&mut self, event: Event<'_>);
}

/// What happens to a follower.
#[derive(Debug)]
pub enum Event<'a> {
    /// A stream is open.
    Connected {
        /// The upstream, `host:port`.
        upstream: &'a str,
    },
    /// The stream ended, or none came about.
    Disconnected {
        /// The upstream, `host:port`.
        upstream: &'a str,
        /// Why.
        reason: &'a StreamError,
        /// Time until the next attempt.
        pause: Duration,
    },
    /// A probe was answered; whether that proves anything.
    Probed {
        /// It does not if the upstream did not know its own age.
        is_proven: bool,
    },
}

/// A follower of one catalog.
pub struct Following<S> {
    /// Where to follow.
    pub upstreams: Upstreams,
    /// Clock and randomness.
    pub platform: Platform,
    /// What is held, at the start perhaps from an earlier life.
    pub replica: Replica,
    /// What is proven about it.
    pub freshness: Freshness,
    /// Who takes what is new.
    pub sink: S,
    /// Interval of the probes.
    pub probe_interval: Duration,
}

/// What an upstream's answers say about its age, and how long what is held has been held.
struct Ages {
    /// An answer proved something new enough.
    was_proven: bool,
    /// Since when every answer has been too old.
    lagging_since: Option<Instant>,
    /// When something else was held last.
    changed_at: BootTime,
}

/// What a refusal means, if what is held had been held for so long when the stream was opened. An upstream that is younger than that
/// has all that its cluster had then: what it lacks, its cluster never had.
fn judged(refused: ReplicaError, held_for: Duration) -> StreamError {
    match refused {
        ReplicaError::Older { theirs, ours, age, .. } if age.is_none_or(|age| age >= held_for) => {
            StreamError::Behind { theirs, ours }
        }
        refused => StreamError::Refused(refused),
    }
}

/// One open stream.
struct Session {
    questions: mpsc::Sender<edge::FollowRequest>,
    answers: Streaming<edge::FollowResponse>,
    opened: BootTime,
    /// Probes under way, by nonce.
    probes: BTreeMap<u64, Question>,
    heard_at: Instant,
}

impl<S: Sink> Following<S> {
    /// Follows until `stop` turns true or its sender is gone.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        self.freshness.unreachable();
        // Followers that start together spread over the upstreams.
        let mut number = usize::try_from(self.platform.random.u64() % 64).unwrap_or(0) % self.upstreams.addresses.len();
        let mut backoff = UpstreamBackoff::new(self.upstreams.addresses.len());
        // What comes from an earlier life has been held since then at least.
        let mut changed_at = self.platform.clock.boot();
        loop {
            let mut ages = Ages { was_proven: false, lagging_since: None, changed_at };
            let (stay, taken_in_within) = (backoff.stay(self.platform.random.u64()), backoff.taken_in_within());
            let ended = tokio::select! {
                biased;
                _ = stop.wait_for(|is_stopping| *is_stopping) => return,
                ended = self.session(number, taken_in_within, stay, &mut ages) => ended,
            };
            self.freshness.unreachable();
            changed_at = ages.changed_at;
            let kind = if matches!(ended, StreamError::Lagging { .. }) { StreamEnd::Lagging } else { StreamEnd::Broken };
            let pause = backoff.ended(kind, ages.was_proven, self.platform.random.u64());
            let upstream = self.upstreams.addresses[number].as_str();
            self.sink.happened(Event::Disconnected { upstream, reason: &ended, pause });
            let is_same = matches!(&ended, StreamError::Refused(refused) if refused.remedy() == Remedy::Anew);
            if !is_same {
                number = (number + 1) % self.upstreams.addresses.len();
            }
            tokio::select! {
                biased;
                _ = stop.wait_for(|is_stopping| *is_stopping) => return,
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// One stream, until it breaks, or until the upstream has lagged for `stay`. Even the only upstream is left then: its name
    /// may resolve to a healthy node by now.
    async fn session(&mut self, number: usize, taken_in_within: Duration, stay: Duration, ages: &mut Ages) -> StreamError {
        let mut token_replaced = std::pin::pin!(self.upstreams.authorization.replaced());
        let mut session = match tokio::time::timeout(taken_in_within, self.open(number)).await {
            Ok(Ok(session)) => session,
            Ok(Err(broken)) => return broken,
            Err(_) => return StreamError::Connect { reason: format!("no answer within {taken_in_within:?}") },
        };
        let upstream = self.upstreams.addresses[number].as_str();
        self.sink.happened(Event::Connected { upstream });
        let mut ticks = tokio::time::interval(self.probe_interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let silent_at = session.heard_at + SILENCE_MAX;
            tokio::select! {
                biased;
                // Reports use the new token at once. If it is invalid, the old stream must not keep the catalog fresh.
                () = &mut token_replaced => return StreamError::TokenReplaced,
                message = session.answers.message() => {
                    let message = match message {
                        Ok(Some(message)) => message.message,
                        Ok(None) => return StreamError::StreamEnd,
                        Err(status) => return status.into(),
                    };
                    // A kind of message that this build does not know is none of its business.
                    if let Some(message) = message {
                        if let Err(broken) = self.take(&mut session, message, ages).await {
                            return broken;
                        }
                        if ages.lagging_since.is_some_and(|since| since.elapsed() >= stay) {
                            return StreamError::Lagging { age_max: lagging_age(self.freshness.max_staleness()) };
                        }
                    }
                    // After the message is taken in: compiling a large catalog is no silence.
                    session.heard_at = Instant::now();
                }
                _ = ticks.tick() => self.probe(&mut session),
                () = self.freshness.wanted() => self.probe(&mut session),
                () = tokio::time::sleep_until(silent_at) => return StreamError::Silent,
            }
        }
    }

    async fn open(&mut self, number: usize) -> Result<Session, StreamError> {
        let mut client = self.upstreams.connect(number).await?;
        let opened = self.platform.clock.boot();
        let (questions, receiver) = mpsc::channel(PROBES_MAX + 1);
        let open = edge::FollowRequest { message: Some(edge::follow_request::Message::Open(self.replica.open())) };
        questions.try_send(open).expect("an empty channel has room");
        let answers = client.follow(self.upstreams.dress(ReceiverStream::new(receiver))).await?;
        Ok(Session { questions, answers: answers.into_inner(), opened, probes: BTreeMap::new(), heard_at: Instant::now() })
    }

    /// Sends one probe, unless too many are under way. Each has a nonce of its own: a repeated probe is a new probe.
    fn probe(&self, session: &mut Session) {
        if session.probes.len() >= PROBES_MAX {
            return;
        }
        let nonce = self.platform.random.u64();
        // The clock before the question: everything acknowledged before it is part of the answer.
        let asked = self.freshness.ask();
        let probe = edge::FollowRequest { message: Some(edge::follow_request::Message::Probe(edge::FollowProbe { nonce })) };
        if session.questions.try_send(probe).is_ok() {
            session.probes.insert(nonce, asked);
        }
    }

    /// Takes one message in and hands over what it brought, and notes what an answer says about the upstream's age.
    async fn take(&mut self, session: &mut Session, message: Message, ages: &mut Ages) -> Result<(), StreamError> {
        let step = self.replica.take(message).map_err(|refused| judged(refused, session.opened.since(ages.changed_at)))?;
        let held = self.replica.held();
        let is_other = match &step {
            Step::Replaced | Step::Advanced(_) => true,
            Step::Answered { advanced, .. } => !advanced.is_empty(),
            Step::Nothing | Step::Stopped(_) => false,
        };
        if is_other {
            ages.changed_at = self.platform.clock.boot();
        }
        match (step, held) {
            (Step::Replaced, Some(held)) => self.sink.replaced(held).await,
            (Step::Advanced(batches), Some(held)) => self.sink.advanced(held, batches),
            (Step::Stopped(stops), _) => self.sink.stopped(stops),
            (Step::Answered { nonce, staleness_ms, decision_time_ms, advanced }, Some(held)) => {
                if !advanced.is_empty() {
                    self.sink.advanced(held, advanced);
                }
                // An answer to nothing that was asked on this stream proves nothing.
                let Some(asked) = session.probes.remove(&nonce) else { return Ok(()) };
                let staleness = staleness_ms.map(Duration::from_millis);
                self.freshness.note_time(&asked, decision_time_ms);
                let is_proven = staleness.is_some_and(|age| self.freshness.prove(&asked, age));
                self.freshness.answered();
                self.sink.happened(Event::Probed { is_proven });
                if staleness.is_some_and(|age| age <= lagging_age(self.freshness.max_staleness())) {
                    ages.was_proven |= is_proven;
                    ages.lagging_since = None;
                } else {
                    ages.lagging_since.get_or_insert_with(Instant::now);
                }
            }
            (Step::Nothing | Step::Replaced | Step::Advanced(_) | Step::Answered { .. }, _) => {}
        }
        Ok(())
    }
}
