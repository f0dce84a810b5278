//! Dispatches requests and sheds load. It knows nothing about connections.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::uri::Authority;
use http::{HeaderMap, Method, Request, Response};
use http_body::Body as HttpBody;
use prometheus_client::registry::Registry;
use tidegate_dialects::Route;
use tidegate_model::PAYLOADS;
use tidegate_platform::limits::TOLD_INTERVAL;
use tidegate_platform::{Clock, Platform, RateLimit};
use tidegate_proto::device::v1::device_service_server::DeviceServiceServer;
use tower::Service;

use crate::admission::DeviceToken;
use crate::body::Body;
use crate::check_counters::Transport;
use crate::check_service::CheckService;
use crate::coding::Coding;
use crate::downloads::Downloads;
use crate::event_service::EventService;
use crate::grpc::DeviceApi;
use crate::http_check::{self, Decided};
use crate::memory::Relayed;
use crate::metrics::Metrics;
use crate::overview::Overviews;
use crate::problem::Refusal;
use crate::protocols::{AppcastCache, CupKeys, ProtocolHandler, ProtocolRequest, relay};
use crate::request_origin::RequestOrigin;
use crate::source::SnapshotSource;
use crate::{exposition, install_events, limits, pages};

/// Gateway settings; see [`limits`] for what happens at each limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Concurrent waiting checks.
    pub checks_in_flight_max: usize,
    /// Open connections.
    pub connections_max: usize,
    /// Whether products that list no protocols serve all of them.
    pub speaks_all: bool,
    /// Whether devices reach it by `https`.
    pub has_tls: bool,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            checks_in_flight_max: limits::CHECKS_IN_FLIGHT_MAX,
            connections_max: limits::CONNECTIONS_MAX,
            speaks_all: false,
            has_tls: false,
        }
    }
}

/// Which routes a gateway serves. Health probes, snapshot info and the OpenAPI document are in every scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Everything,
    /// Devices only.
    Devices,
    /// The dashboard, its data and the metrics only.
    Status,
}

/// Serves device requests from a [`SnapshotSource`].
pub struct Gateway {
    scope: Scope,
    check_service: Arc<CheckService>,
    event_service: Arc<EventService>,
    grpc: DeviceServiceServer<DeviceApi>,
    /// The same service with a higher message size limit.
    grpc_events: DeviceServiceServer<DeviceApi>,
    overviews: Overviews,
    appcasts: AppcastCache,
    downloads: Arc<Downloads>,
    cup_keys: Arc<CupKeys>,
    registry: Arc<Registry>,
    clock: Arc<dyn Clock>,
    bounds: Bounds,
    in_flight: AtomicUsize,
    /// Limits warnings about TLS handshakes on a plaintext listener.
    tls_told: RateLimit,
}

/// Counts a waiting check until dropped.
struct WaitingSlot<'a>(&'a AtomicUsize);

impl Drop for WaitingSlot<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Gateway {
    /// Creates a gateway. `/metrics` exposes `registry`, in which `metrics` must be registered.
    #[must_use]
    pub fn new(
        source: impl SnapshotSource,
        platform: &Platform,
        metrics: Metrics,
        registry: Arc<Registry>,
        bounds: Bounds,
    ) -> Self {
        let check_service = Arc::new(CheckService::new(Box::new(source), platform, metrics));
        let event_service = Arc::new(EventService::new(Arc::clone(&check_service)));
        let api =
            DeviceApi::new(Arc::clone(&check_service), Arc::clone(&event_service), Arc::clone(&platform.clock), bounds.has_tls);
        let api = Arc::new(api);
        let grpc = |bytes_max| DeviceServiceServer::from_arc(Arc::clone(&api)).max_decoding_message_size(bytes_max);
        let (grpc, grpc_events) = (grpc(limits::BODY_BYTES_MAX), grpc(limits::EVENTS_BODY_BYTES_MAX));
        Self {
            scope: Scope::Everything,
            check_service,
            event_service,
            grpc,
            grpc_events,
            overviews: Overviews::default(),
            appcasts: AppcastCache::default(),
            downloads: Arc::default(),
            cup_keys: Arc::default(),
            registry,
            clock: Arc::clone(&platform.clock),
            bounds,
            in_flight: AtomicUsize::new(0),
            tls_told: RateLimit::new(TOLD_INTERVAL),
        }
    }

    /// Sets the keys that sign Omaha responses.
    #[must_use]
    pub fn signing(self, keys: CupKeys) -> Self {
        Self { cup_keys: Arc::new(keys), ..self }
    }

    /// Splits into a gateway for devices and one for a separate status listener, with the dashboard and metrics.
    #[must_use]
    pub fn split(self) -> (Self, Self) {
        let status = self.beside(Scope::Status);
        (Self { scope: Scope::Devices, ..self }, status)
    }

    /// A gateway for device requests that edges relay.
    #[must_use]
    pub fn for_relays(&self) -> Self {
        self.beside(Scope::Devices)
    }

    /// Handles a request that an edge relayed. Only stateful routes are served.
    pub async fn answer_relayed(&self, request: Relayed) -> Relayed {
        relay::answer(self, request).await
    }

    fn beside(&self, scope: Scope) -> Self {
        Self {
            scope,
            check_service: Arc::clone(&self.check_service),
            event_service: Arc::clone(&self.event_service),
            grpc: self.grpc.clone(),
            grpc_events: self.grpc_events.clone(),
            overviews: Overviews::default(),
            appcasts: AppcastCache::default(),
            downloads: Arc::clone(&self.downloads),
            cup_keys: Arc::clone(&self.cup_keys),
            registry: Arc::clone(&self.registry),
            clock: Arc::clone(&self.clock),
            bounds: Bounds { connections_max: limits::STATUS_CONNECTIONS_MAX, ..self.bounds },
            in_flight: AtomicUsize::new(0),
            tls_told: RateLimit::new(TOLD_INTERVAL),
        }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        self.check_service.metrics()
    }

    pub(crate) fn connections_max(&self) -> usize {
        self.bounds.connections_max
    }

    pub(crate) fn tell_of_tls(&self, peer: SocketAddr) {
        if let Some(left_out) = self.tls_told.admit(self.clock.boot()) {
            tracing::warn!(%peer, left_out, "TLS came to a listener without TLS: it takes http:// only");
        }
    }

    /// Handles one request. The future is moved several times, so large or rare branches are boxed to keep it small.
    pub fn handle<B>(&self, mut request: Request<B>) -> impl Future<Output = Response<Body>> + Send + use<'_, B>
    where
        B: HttpBody<Data = Bytes> + Unpin + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
    {
        let content_type = request.headers().get(CONTENT_TYPE);
        let is_grpc = content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
        async move {
            if is_grpc {
                return Box::pin(self.call(request)).await;
            }
            match request.uri().path() {
                "/v1/check" if self.scope != Scope::Status => self.check(&mut request).await,
                "/v1/events" if self.scope != Scope::Status => {
                    Box::pin(self.events(&mut request)).await.unwrap_or_else(|refusal| refusal.to_http())
                }
                path if self.scope != Scope::Status && path.starts_with(PAYLOADS) => {
                    let sha256 = &path[PAYLOADS.len()..];
                    let sent = self.downloads.answer(&self.check_service, sha256, request.method(), request.headers());
                    Box::pin(sent).await.unwrap_or_else(|refusal| refusal.to_http())
                }
                path if self.scope != Scope::Status && Route::of(path).is_some() => {
                    Box::pin(self.speak(&mut request)).await.unwrap_or_else(|refusal| refusal.to_http())
                }
                path => self.page(path, request.method(), request.headers()).unwrap_or_else(|refusal| refusal.to_http()),
            }
        }
    }

    async fn check<B>(&self, request: &mut Request<B>) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Unpin + Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let begun = self.clock.boot();
        let answered = self.admitted(pin!(self.answer(request))).await.unwrap_or_else(Err);
        let took = self.clock.boot().since(begun);
        match &answered {
            Ok((reason, _)) => self.metrics().check_decided(Transport::Http, *reason, took),
            Err(refusal) => self.metrics().check_refused(Transport::Http, refusal.code(), took),
        }
        answered.map_or_else(|refusal| refusal.to_http(), |(_, response)| response)
    }

    async fn answer<B>(&self, request: &mut Request<B>) -> Result<Decided, Refusal>
    where
        B: HttpBody<Data = Bytes> + Unpin + Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let checking = match *request.method() {
            Method::POST => {
                let coding = Coding::of(request.headers())?;
                let max = limits::BODY_BYTES_MAX;
                let body = http_check::read_body(request.body_mut(), max).await?;
                http_check::post(
                    &self.check_service,
                    &coding.decoded(body, max)?,
                    RequestOrigin::of(request, self.bounds.has_tls),
                )?
            }
            Method::GET | Method::HEAD => {
                let origin = RequestOrigin::of(request, self.bounds.has_tls);
                http_check::get(&self.check_service, request.uri().query().unwrap_or_default(), origin)?
            }
            _ => return Err(Refusal::MethodNotAllowed { allow: "GET, HEAD, POST" }),
        };
        checking.await
    }

    /// Handles a request in the protocol of another updater.
    async fn speak<B>(&self, request: &mut Request<B>) -> Result<Response<Body>, Refusal>
    where
        B: HttpBody<Data = Bytes> + Unpin + Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let coding = Coding::of(request.headers())?;
        let max = limits::BODY_BYTES_MAX;
        let body = http_check::read_body(request.body_mut(), max).await?;
        let body = coding.decoded(body, max)?;
        let handler = ProtocolHandler {
            checks: &self.check_service,
            events: &self.event_service,
            appcasts: &self.appcasts,
            cup: &self.cup_keys,
            speaks_all: self.bounds.speaks_all,
            has_tls: self.bounds.has_tls,
        };
        let http = ProtocolRequest {
            method: request.method(),
            authority: request.uri().authority().map(Authority::as_str),
            path: request.uri().path(),
            query: request.uri().query().unwrap_or_default(),
            headers: request.headers(),
            body: &body,
        };
        match self.admitted(pin!(handler.answer(&http))).await.unwrap_or_else(Err) {
            Ok(response) => Ok(response),
            Err(refusal) => Ok(handler.refuse(&http, &refusal).await),
        }
    }

    async fn events<B>(&self, request: &mut Request<B>) -> Result<Response<Body>, Refusal>
    where
        B: HttpBody<Data = Bytes> + Unpin + Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        if *request.method() != Method::POST {
            return Err(Refusal::MethodNotAllowed { allow: "POST" });
        }
        let coding = Coding::of(request.headers())?;
        let _place = self.event_service.place()?;
        let max = limits::EVENTS_BODY_BYTES_MAX;
        let body = http_check::read_body(request.body_mut(), max).await?;
        let events = install_events::from_json(&coding.decoded(body, max)?)?;
        let token = DeviceToken::from_headers(request.headers());
        self.event_service.record(events, token).await.map(install_events::accepted)
    }

    /// A gRPC call. Its checks are counted by [`DeviceApi`]; what is shed here has not been read.
    async fn call<B>(&self, mut request: Request<B>) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
    {
        if self.scope == Scope::Status {
            return Refusal::NotFound.to_grpc().into_http();
        }
        if let Some(authority) = request.uri().authority().cloned() {
            request.extensions_mut().insert(authority);
        }
        if request.uri().path().ends_with("/RecordInstallEvent") {
            let response = self.grpc_events.clone().call(request).await;
            return response.unwrap_or_else(|never| match never {}).map(Body::Grpc);
        }
        let mut grpc = self.grpc.clone();
        match self.admitted(pin!(grpc.call(request))).await {
            Ok(response) => response.unwrap_or_else(|never| match never {}).map(Body::Grpc),
            Err(refusal) => {
                self.metrics().check_refused(Transport::Grpc, refusal.code(), Duration::ZERO);
                refusal.to_grpc().into_http()
            }
        }
    }

    /// Runs `work` unless too many checks are waiting. Work that completes on its first poll is not counted: the number of
    /// threads limits it already, and the shared counter is costly.
    async fn admitted<T>(&self, mut work: Pin<&mut impl Future<Output = T>>) -> Result<T, Refusal> {
        if self.in_flight.load(Ordering::Relaxed) >= self.bounds.checks_in_flight_max {
            return Err(self.shed());
        }
        if let Poll::Ready(done) = poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx))).await {
            return Ok(done);
        }
        let running = self.in_flight.fetch_add(1, Ordering::Relaxed);
        let _place = WaitingSlot(&self.in_flight);
        if running >= self.bounds.checks_in_flight_max {
            return Err(self.shed());
        }
        Ok(work.await)
    }

    fn shed(&self) -> Refusal {
        self.metrics().check_shed();
        Refusal::Overloaded { in_flight_max: self.bounds.checks_in_flight_max, retry_after_s: self.check_service.retry_soon_s() }
    }

    /// Everything that is not a check: small, read-only, answered at once.
    fn page(&self, path: &str, method: &Method, headers: &HeaderMap) -> Result<Response<Body>, Refusal> {
        let is_shown = self.scope != Scope::Devices;
        let page: fn(&Self, &HeaderMap) -> Result<Response<Body>, Refusal> = match path {
            "/livez" => |_, _| Ok(pages::live()),
            "/readyz" => |this, _| pages::ready(&this.check_service),
            "/v1/snapshot" => |this, _| pages::snapshot(&this.check_service),
            "/openapi.json" => |_, _| Ok(pages::open_api()),
            "/metrics" if is_shown => |this, headers| Ok(exposition::page(&this.registry, headers)),
            "/v1/status" if is_shown => |this, _| {
                let overview = this.overviews.current(this.check_service.source(), this.clock.boot());
                Ok(pages::json(overview))
            },
            "/" if is_shown => |_, _| Ok(pages::dashboard()),
            _ => return Err(Refusal::NotFound),
        };
        match *method {
            Method::GET => page(self, headers),
            Method::HEAD => page(self, headers).map(pages::head_only),
            _ => Err(Refusal::MethodNotAllowed { allow: "GET, HEAD" }),
        }
    }
}
