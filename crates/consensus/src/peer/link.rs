//! One lazily opened connection to one peer.
//!
//! Replication, heartbeats, snapshots and calls have separate links, so that none delays another. Packet loss can leave a
//! connection half-open, so each call has a timeout, and the link reconnects after several in a row.
//!
//! A healthy connection can also lead to the wrong process, if the peer's name resolved to an address that has changed hands.
//! The link therefore replaces a connection on which a call failed. Every new connection resolves the name again.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidegate_platform::{Network, Spawner};
use tidegate_proto::peer::v1::peer_service_client::PeerServiceClient;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::limits::{
    LINK_MISSES_MAX, LINK_PING, LINK_PING_TIMEOUT, LINK_RECONNECT_INTERVAL, LINK_RESET_STREAM_DURATION, PEER_CONNECT_TIMEOUT,
    PEER_MESSAGE_BYTES_MAX, PEER_STREAMS_MAX, PEER_WINDOW_BYTES,
};

/// A client of the peer protocol over one connection.
pub(crate) type Client = PeerServiceClient<Pipe>;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// No connection: the request was not sent.
    #[error("cannot connect: {0}")]
    NotConnected(std::io::Error),
    /// The peer returned an error.
    #[error("refused: {}", .0.message())]
    Remote(tonic::Status),
    /// The connection broke during the call.
    #[error("connection broke: {}", .0.message())]
    Broken(tonic::Status),
    /// No response within the timeout.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
}

impl CallError {
    fn of(status: tonic::Status) -> Self {
        use std::error::Error as _;
        // An error that came over the wire has no local cause.
        if status.source().is_none() { Self::Remote(status) } else { Self::Broken(status) }
    }
}

/// Starts hyper's tasks through the spawner.
#[derive(Clone)]
pub(crate) struct Tasks(pub(crate) Arc<dyn Spawner>);

impl<F> hyper::rt::Executor<F> for Tasks
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, future: F) {
        self.0.spawn("peer-http2", Box::pin(future));
    }
}

/// A lazily opened connection to one peer, which is replaced when it fails.
pub(crate) struct Link {
    authority: String,
    origin: Uri,
    network: Arc<dyn Network>,
    tasks: Tasks,
    connection: Mutex<Option<Connection>>,
    misses: AtomicU32,
    /// Whether a call has returned an error since the connection was opened.
    has_failed: AtomicBool,
}

struct Connection {
    pipe: Pipe,
    opened_at: Instant,
}

impl Link {
    /// A link to the peer that listens at `authority` (`host:port`). Nothing is connected yet.
    pub(crate) fn new(authority: &str, network: Arc<dyn Network>, spawner: Arc<dyn Spawner>) -> Self {
        let origin = Uri::builder().scheme("http").authority(authority).path_and_query("/").build();
        Self {
            authority: authority.to_owned(),
            // A malformed address fails at connecting, with its own message.
            origin: origin.unwrap_or_else(|_| Uri::from_static("http://invalid.address/")),
            network,
            tasks: Tasks(spawner),
            connection: Mutex::new(None),
            misses: AtomicU32::new(0),
            has_failed: AtomicBool::new(false),
        }
    }

    /// A client on the current connection; connects if necessary.
    pub(crate) async fn client(&self) -> Result<Client, CallError> {
        let mut connection = self.connection.lock().await;
        let pipe = match connection.as_ref().filter(|open| self.is_usable(open)) {
            Some(open) => open.pipe.clone(),
            None => {
                *connection = None;
                self.misses.store(0, Ordering::Relaxed);
                let pipe = self.connect().await.map_err(CallError::NotConnected)?;
                self.has_failed.store(false, Ordering::Relaxed);
                *connection = Some(Connection { pipe: pipe.clone(), opened_at: Instant::now() });
                pipe
            }
        };
        Ok(PeerServiceClient::with_origin(pipe, self.origin.clone())
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX))
    }

    /// Makes one call, with the timeout `limit`.
    pub(crate) async fn call<T, F>(&self, limit: Duration, call: impl FnOnce(Client) -> F) -> Result<T, CallError>
    where
        F: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        let mut client = None;
        let exchange = async {
            let connected = self.client().await?;
            client = Some(Attempt::new(self));
            let response = call(connected).await.inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed));
            response.map(tonic::Response::into_inner).map_err(CallError::of)
        };
        let result = tokio::time::timeout(limit, exchange).await;
        let is_in_flight = client.is_some();
        if let (Some(attempt), Ok(_)) = (client, &result) {
            attempt.complete();
        }
        match result {
            Ok(result) => result,
            Err(_) if is_in_flight => Err(CallError::TimedOut(limit)),
            Err(_) => {
                let error = std::io::Error::new(std::io::ErrorKind::TimedOut, format!("{} within {limit:?}", self.authority));
                Err(CallError::NotConnected(error))
            }
        }
    }

    /// Forces the next call to reconnect.
    pub(crate) fn invalidate(&self) {
        self.misses.store(LINK_MISSES_MAX, Ordering::Relaxed);
    }

    fn is_usable(&self, connection: &Connection) -> bool {
        let is_silent = self.misses.load(Ordering::Relaxed) >= LINK_MISSES_MAX;
        let is_suspect = self.has_failed.load(Ordering::Relaxed) && connection.opened_at.elapsed() >= LINK_RECONNECT_INTERVAL;
        !(connection.pipe.0.is_closed() || is_silent || is_suspect)
    }

    async fn connect(&self) -> std::io::Result<Pipe> {
        let attempt = async {
            let io = self.network.connect(&self.authority).await?;
            let (sender, connection) = http2::Builder::new(self.tasks.clone())
                .timer(TokioTimer::new())
                .keep_alive_interval(LINK_PING)
                .keep_alive_timeout(LINK_PING_TIMEOUT)
                .keep_alive_while_idle(true)
                .initial_stream_window_size(PEER_WINDOW_BYTES)
                .initial_connection_window_size(PEER_WINDOW_BYTES)
                // h2 measures this on the real clock, even in the simulation, so it must outlast any run to keep runs
                // deterministic.
                .reset_stream_duration(LINK_RESET_STREAM_DURATION)
                .max_concurrent_reset_streams(PEER_STREAMS_MAX as usize)
                .handshake(TokioIo::new(io))
                .await
                .map_err(std::io::Error::other)?;
            let drive = async move {
                if let Err(error) = connection.await {
                    tracing::debug!(%error, "peer connection ended");
                }
            };
            self.tasks.0.spawn("peer-connection", Box::pin(drive));
            Ok(Pipe(sender))
        };
        tokio::time::timeout(PEER_CONNECT_TIMEOUT, attempt).await.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
    }
}

/// Counts a miss when dropped without a response.
struct Attempt<'a> {
    link: &'a Link,
    is_complete: bool,
}

impl<'a> Attempt<'a> {
    fn new(link: &'a Link) -> Self {
        Self { link, is_complete: false }
    }

    fn complete(mut self) {
        self.is_complete = true;
        self.link.misses.store(0, Ordering::Relaxed);
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if !self.is_complete {
            self.link.misses.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// The sending half of a connection, as the service that a tonic client wants.
#[derive(Clone)]
pub(crate) struct Pipe(http2::SendRequest<tonic::body::Body>);

impl tower::Service<Request<tonic::body::Body>> for Pipe {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<tonic::body::Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}
