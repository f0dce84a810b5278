//! Unary calls from an edge to its upstreams: reports, relayed requests and file pieces.

use std::time::Duration;

use tidegate_proto::edge::v1::snapshot_service_client::SnapshotServiceClient;
use tidegate_proto::edge::v1::{
    FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest, FetchPieceResponse, RelayRequest, RelayResponse,
    ReportRequest, ReportResponse,
};
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::limits::{CALL_TIMEOUT, REPORT_CONNECTION_AGE_MAX, UNMONITORED_STAY};
use crate::monitoring_age;
use crate::upstream::{StreamError, Upstreams};

/// The metadata of a `RESOURCE_EXHAUSTED` that names the product whose quota is the cause. Older builds neither send nor read it.
const QUOTA_FULL_KEY: &str = "tidegate-quota-full";

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// An event is invalid, so a retry cannot succeed.
    #[error("{reason}")]
    Invalid {
        /// The upstream's message.
        reason: String,
    },
    /// The file or piece does not exist.
    #[error("not found upstream")]
    NotFound,
    /// The upstream is overloaded.
    #[error("too many events are in flight")]
    Busy,
    /// A product has no room for some of the events.
    #[error("product {product} is near or over its fleet quota")]
    QuotaFull {
        /// Its id.
        product: String,
    },
    /// No upstream responded. The call may have succeeded; retried events are deduplicated.
    #[error("no upstream is available: {reason}")]
    Unreachable {
        /// The last error.
        reason: String,
    },
}

/// Marks the refusal of a report, so that the edge gets [`ReportError::QuotaFull`].
#[must_use]
pub fn with_full_quota(mut status: Status, product: &str) -> Status {
    if let Ok(product) = product.parse() {
        status.metadata_mut().insert(QUOTA_FULL_KEY, product);
    }
    status
}

fn exhausted(status: &Status) -> ReportError {
    let product = status.metadata().get(QUOTA_FULL_KEY).and_then(|product| product.to_str().ok());
    product.map_or(ReportError::Busy, |product| ReportError::QuotaFull { product: product.to_owned() })
}

fn found<T>(result: Result<T, ReportError>) -> Result<Option<T>, ReportError> {
    match result {
        Err(ReportError::NotFound) => Ok(None),
        other => other.map(Some),
    }
}

/// The upstream in use until it fails.
struct Current {
    number: usize,
    /// The connection, and when the name was last resolved.
    client: Option<(SnapshotServiceClient<Channel>, Instant)>,
}

/// Calls one upstream, and fails over to the next.
pub struct Reporter {
    upstreams: Upstreams,
    current: Mutex<Current>,
}

impl Reporter {
    /// Reports to any of `upstreams`.
    #[must_use]
    pub fn new(upstreams: Upstreams) -> Self {
        Self { upstreams, current: Mutex::new(Current { number: 0, client: None }) }
    }

    /// Forwards install events and sightings.
    ///
    /// # Errors
    /// See [`ReportError`].
    pub async fn report(&self, report: &ReportRequest) -> Result<ReportResponse, ReportError> {
        self.call_with_failover(report, |mut client, report| async move { client.report(report).await }).await
    }

    /// Sends an empty report, and returns the age of the upstream's proof of monitoring. If that or the round trip exceeds `age_max`,
    /// later reports go to the next upstream.
    pub async fn probe_monitoring(&self, age_max: Duration) -> Option<Duration> {
        let (number, mut client) = match self.client().await {
            Ok(found) => found,
            Err((number, _)) => {
                self.fail_over(number).await;
                return None;
            }
        };
        let call = client.report(self.upstreams.authorized(ReportRequest::default()));
        let Ok(Ok(response)) = tokio::time::timeout(age_max.min(CALL_TIMEOUT), call).await else {
            self.fail_over(number).await;
            return None;
        };
        let age = monitoring_age::read(&response);
        let has_stayed = self.current.lock().await.client.as_ref().is_some_and(|(_, since)| since.elapsed() >= UNMONITORED_STAY);
        if has_stayed && age.is_none_or(|age| age > age_max) {
            self.fail_over(number).await;
        }
        age
    }

    /// Relays a device request.
    ///
    /// # Errors
    /// See [`ReportError`].
    pub async fn relay(&self, request: &RelayRequest) -> Result<RelayResponse, ReportError> {
        self.call_with_failover(request, |mut client, request| async move { client.relay(request).await }).await
    }

    /// The piece list of a hosted file; `None` if it does not exist.
    ///
    /// # Errors
    /// See [`ReportError`].
    pub async fn piece_list(&self, request: &FetchPieceListRequest) -> Result<Option<FetchPieceListResponse>, ReportError> {
        found(self.call_with_failover(request, |mut client, request| async move { client.fetch_piece_list(request).await }).await)
    }

    /// A byte range of a piece; `None` if it does not exist.
    ///
    /// # Errors
    /// See [`ReportError`].
    pub async fn piece(&self, request: &FetchPieceRequest) -> Result<Option<FetchPieceResponse>, ReportError> {
        found(self.call_with_failover(request, |mut client, request| async move { client.fetch_piece(request).await }).await)
    }

    async fn call_with_failover<Q: Clone, A, F: Future<Output = Result<Response<A>, Status>>>(
        &self,
        request: &Q,
        call: impl Fn(SnapshotServiceClient<Channel>, Request<Q>) -> F,
    ) -> Result<A, ReportError> {
        let tried = async {
            let mut reason = "none is configured".to_owned();
            for _ in 0..self.upstreams.count() {
                let (number, client) = match self.client().await {
                    Ok(found) => found,
                    Err((number, error)) => {
                        reason = error.to_string();
                        self.fail_over(number).await;
                        continue;
                    }
                };
                match call(client, self.upstreams.authorized(request.clone())).await {
                    Ok(response) => return Ok(response.into_inner()),
                    Err(status) if status.code() == Code::InvalidArgument => {
                        return Err(ReportError::Invalid { reason: status.message().to_owned() });
                    }
                    Err(status) if status.code() == Code::NotFound => return Err(ReportError::NotFound),
                    Err(status) if status.code() == Code::ResourceExhausted => return Err(exhausted(&status)),
                    Err(status) => {
                        reason = StreamError::from(status).to_string();
                        self.fail_over(number).await;
                    }
                }
            }
            Err(ReportError::Unreachable { reason })
        };
        let result = tokio::time::timeout(CALL_TIMEOUT, tried).await;
        result.map_err(|_| ReportError::Unreachable { reason: format!("no response within {CALL_TIMEOUT:?}") })?
    }

    async fn client(&self) -> Result<(usize, SnapshotServiceClient<Channel>), (usize, StreamError)> {
        let mut current = self.current.lock().await;
        let number = current.number;
        let client = match &current.client {
            Some((client, resolved_at)) if resolved_at.elapsed() < REPORT_CONNECTION_AGE_MAX => {
                return Ok((number, client.clone()));
            }
            // A DNS outage must not cost a working connection.
            Some((client, _)) => self.upstreams.connect(number).await.unwrap_or_else(|_| client.clone()),
            None => self.upstreams.connect(number).await.map_err(|error| (number, error))?,
        };
        current.client = Some((client.clone(), Instant::now()));
        Ok((number, client))
    }

    /// Switches to the next upstream, unless another call already has.
    async fn fail_over(&self, number: usize) {
        let mut current = self.current.lock().await;
        if current.number == number {
            *current = Current { number: number.wrapping_add(1), client: None };
        }
    }
}
