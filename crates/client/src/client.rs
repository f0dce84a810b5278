//! The client handle and its retry loop.
//!
//! A call starts at the endpoint that last responded and fails over to the others. Reads are always retried; so are writes,
//! because the cluster deduplicates them by request id. If the outcome of a write stays unknown, the error carries that id.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tidegate_model::RequestId;
use tidegate_platform::{Backoff, Clock, Network, Platform, Random, full_jitter};
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::error::{Attempt, Error, FailureKind, classify, is_from_state_machine};
use crate::limits;
use crate::options::{Options, Token};
use crate::pool::Pool;

/// The `send` argument of [`Client::call`] and [`Client::open`] for one gRPC method.
macro_rules! rpc {
    ($service:ident::$method:ident) => {
        |channel, request| async move {
            $service::new(channel).max_decoding_message_size($crate::limits::MESSAGE_BYTES_MAX).$method(request).await
        }
    };
}
pub(crate) use rpc;

/// A client of one cluster. Any node accepts any call. Clones are cheap and share connections.
///
/// Every call can fail with an [`Error`]; methods list only the refusals that are specific to them.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    /// Replaces the token of the options.
    token: Option<Token>,
}

struct Inner {
    pool: Pool,
    options: Options,
    network: Arc<dyn Network>,
    random: Arc<dyn Random>,
    clock: Arc<dyn Clock>,
}

/// Whether a call may be retried after a lost response.
#[derive(Clone, Copy)]
pub(crate) enum Kind<'a> {
    Read,
    /// A write that is deduplicated by this request id.
    Write(&'a RequestId),
    /// A call without a request id: never retried once it may have arrived.
    Once,
}

/// The failed attempts of one call.
struct Progress<'a> {
    kind: Kind<'a>,
    failures: Vec<Attempt>,
    /// Set once a write may have taken effect without a response.
    unknown_outcome: Option<String>,
}

impl Client {
    /// Creates a client, which connects lazily. For `https` endpoints, `network` must provide TLS.
    #[must_use]
    pub fn new(options: Options, platform: &Platform, network: Arc<dyn Network>) -> Self {
        Self::from_parts(options, network, Arc::clone(&platform.random), Arc::clone(&platform.clock))
    }

    fn from_parts(options: Options, network: Arc<dyn Network>, random: Arc<dyn Random>, clock: Arc<dyn Clock>) -> Self {
        let pool = Pool::new(Arc::clone(&network), &options.endpoints);
        Self { inner: Arc::new(Inner { pool, options, network, random, clock }), token: None }
    }

    /// The options that this client was made with.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.inner.options
    }

    /// A client that shares these connections, and sends `token` instead of that of its options.
    #[must_use]
    pub fn with_token(&self, token: Token) -> Self {
        Self { inner: Arc::clone(&self.inner), token: Some(token) }
    }

    /// A client with other options and its own connections.
    #[must_use]
    pub fn with_options(&self, options: Options) -> Self {
        let Inner { network, random, clock, .. } = &*self.inner;
        Self::from_parts(options, Arc::clone(network), Arc::clone(random), Arc::clone(clock))
    }

    /// A fresh request id: 128 random bits.
    #[must_use]
    pub fn request_id(&self) -> RequestId {
        let text = format!("c{:016x}{:016x}", self.inner.random.u64(), self.inner.random.u64());
        RequestId::new(&text).expect("a letter and hexadecimal digits make an id")
    }

    pub(crate) fn clock(&self) -> &Arc<dyn Clock> {
        &self.inner.clock
    }

    /// Exponential backoff with full jitter.
    fn retry_delay(&self, retries: u32) -> Duration {
        full_jitter(Backoff::new(limits::PAUSE_FIRST, limits::PAUSE_MAX).delay(retries), self.inner.random.u64())
    }

    /// Retries `send` until it succeeds, is definitely refused, or the deadline passes.
    pub(crate) async fn call<Q, A, F, W>(&self, kind: Kind<'_>, message: &Q, send: F) -> Result<A, Error>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> W,
        W: Future<Output = Result<Response<A>, Status>>,
    {
        let deadline = Instant::now() + self.inner.options.deadline;
        let mut progress = Progress { kind, failures: Vec::new(), unknown_outcome: None };
        for round in 0..limits::ROUNDS_MAX {
            let first = self.inner.pool.preferred();
            for step in 0..self.inner.pool.len() {
                let pooled = (first + step) % self.inner.pool.len();
                if Instant::now() >= deadline {
                    return Err(progress.give_up());
                }
                if let Some(done) = self.attempt(pooled, deadline, message, &send, &mut progress).await {
                    return done;
                }
            }
            let wait = self.retry_delay(round);
            if Instant::now() + wait >= deadline {
                break;
            }
            tokio::time::sleep(wait).await;
        }
        Err(progress.give_up())
    }

    /// One attempt at one endpoint. `None`: try the next one.
    async fn attempt<Q, A, F, W>(
        &self,
        pooled: usize,
        deadline: Instant,
        message: &Q,
        send: &F,
        progress: &mut Progress<'_>,
    ) -> Option<Result<A, Error>>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> W,
        W: Future<Output = Result<Response<A>, Status>>,
    {
        let pool = &self.inner.pool;
        let failed = |reason| Attempt { endpoint: pool.endpoint(pooled).to_string(), reason };
        let channel = match tokio::time::timeout_at(deadline, pool.channel(pooled)).await {
            Ok(Ok(channel)) => channel,
            Ok(Err(reason)) => return progress.not_executed(failed(reason)),
            Err(_) => return progress.not_executed(failed("connection timed out".to_owned())),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let wait = match progress.kind {
            Kind::Read | Kind::Write(_) => left.min(limits::ATTEMPT_WAIT_MAX),
            Kind::Once => left,
        };
        let sent = send(channel, self.request(message.clone(), wait));
        let outcome = tokio::time::timeout(wait, sent).await;
        if matches!(&outcome, Ok(Err(status)) if may_be_misdirected(status)) {
            pool.disconnect(pooled);
        }
        match outcome {
            Ok(Ok(response)) => {
                pool.prefer(pooled);
                Some(Ok(response.into_inner()))
            }
            Ok(Err(status)) => match classify(&status) {
                FailureKind::Refused(refusal) if progress.unknown_outcome.is_some() && !is_from_state_machine(&refusal) => {
                    Some(Err(progress.give_up()))
                }
                FailureKind::Refused(mut refusal) => {
                    pool.prefer(pooled);
                    if refusal.code == "UNIMPLEMENTED" {
                        refusal.message = pool.endpoint(pooled).explain_unimplemented();
                    }
                    Some(Err(Error::Refused(refusal)))
                }
                FailureKind::Retryable(reason) => progress.not_executed(failed(reason)),
                FailureKind::Unknown(reason) => {
                    pool.disconnect(pooled);
                    match pool.protocol_mismatch(pooled) {
                        // A server of another protocol cannot have executed the call.
                        Some(reason) => progress.not_executed(failed(reason)),
                        None => progress.lost(failed(reason)),
                    }
                }
            },
            Err(_) => {
                pool.disconnect(pooled);
                progress.lost(failed(format!("no response within {wait:?}")))
            }
        }
    }

    /// Opens a stream, trying each endpoint once. The caller decides when to reconnect.
    pub(crate) async fn open<Q, A, F, W>(&self, message: &Q, send: F) -> Result<A, Error>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> W,
        W: Future<Output = Result<Response<A>, Status>>,
    {
        let deadline = Instant::now() + self.inner.options.deadline;
        let mut progress = Progress { kind: Kind::Read, failures: Vec::new(), unknown_outcome: None };
        // The server must not end the stream at the deadline of the call that opened it.
        let send = |channel, mut request: Request<Q>| {
            request.metadata_mut().remove("grpc-timeout");
            send(channel, request)
        };
        let first = self.inner.pool.preferred();
        for step in 0..self.inner.pool.len() {
            let pooled = (first + step) % self.inner.pool.len();
            if let Some(done) = self.attempt(pooled, deadline, message, &send, &mut progress).await {
                return done;
            }
        }
        Err(progress.give_up())
    }

    /// Records a broken stream, fails over to the next endpoint and backs off. Fails after too many consecutive `failures`.
    pub(crate) async fn fail_over(&self, failures: &mut Vec<Attempt>, stream: &str, reason: String) -> Result<(), Error> {
        let pool = &self.inner.pool;
        let pooled = pool.preferred();
        failures.push(Attempt { endpoint: stream.to_owned(), reason });
        pool.disconnect(pooled);
        pool.prefer((pooled + 1) % pool.len());
        let retries = u32::try_from(failures.len()).unwrap_or(u32::MAX);
        if retries > limits::WATCH_RECONNECTS_MAX {
            return Err(Error::Unreachable(std::mem::take(failures)));
        }
        tokio::time::sleep(self.retry_delay(retries)).await;
        Ok(())
    }

    /// The error for a broken read stream.
    pub(crate) fn broken(&self, status: &Status) -> Error {
        match classify(status) {
            FailureKind::Refused(refusal) => Error::Refused(refusal),
            FailureKind::Retryable(reason) | FailureKind::Unknown(reason) => {
                let endpoint = self.inner.pool.endpoint(self.inner.pool.preferred()).to_string();
                Error::Unreachable(vec![Attempt { endpoint, reason }])
            }
        }
    }

    fn request<Q>(&self, message: Q, wait: Duration) -> Request<Q> {
        let mut request = Request::new(message);
        request.set_timeout(wait);
        if let Some(token) = self.token.as_ref().or(self.inner.options.token.as_ref()) {
            request.metadata_mut().insert("authorization", token.header());
        }
        request
    }
}

impl Progress<'_> {
    /// Records an attempt that had no effect. It is always retried.
    fn not_executed<A>(&mut self, attempt: Attempt) -> Option<Result<A, Error>> {
        self.failures.push(attempt);
        None
    }

    /// Records an attempt with an unknown outcome. `None`: it may be retried.
    fn lost<A>(&mut self, attempt: Attempt) -> Option<Result<A, Error>> {
        if !matches!(self.kind, Kind::Read) {
            self.unknown_outcome = Some(format!("{}: {}", attempt.endpoint, attempt.reason));
        }
        self.failures.push(attempt);
        matches!(self.kind, Kind::Once).then(|| Err(self.give_up()))
    }

    fn give_up(&mut self) -> Error {
        match (self.kind, self.unknown_outcome.take()) {
            (Kind::Write(request_id), Some(detail)) => Error::UnknownOutcome { request_id: Some(request_id.clone()), detail },
            (Kind::Once, Some(detail)) => Error::UnknownOutcome { request_id: None, detail },
            _ => Error::Unreachable(std::mem::take(&mut self.failures)), // A read, or nothing was ever sent.
        }
    }
}

/// Whether a stale DNS record could explain this status: it is what a node outside the cluster, another cluster or another service
/// would return. The next attempt then resolves the name again.
fn may_be_misdirected(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Unauthenticated | Code::Unimplemented)
}
