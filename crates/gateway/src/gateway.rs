//! Dispatches requests and sheds load. It knows nothing about connections.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use prometheus_client::registry::Registry;
use tidegate_dialects::{Endpoint, Route};

use tidegate_platform::limits::WARNING_INTERVAL;
use tidegate_platform::tls::DeviceVerifier;
use tidegate_platform::{Clock, Platform, RateLimit};
use tidegate_proto::device::v1::device_service_server::DeviceServiceServer;
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse};
use tower::Service;

use crate::admission::DeviceToken;
use crate::body::{Body, RequestBody};
use crate::check_counters::Transport;
use crate::check_service::CheckService;
use crate::coding::Coding;
use crate::downloads::Downloads;
use crate::enrol::Enroller;
use crate::event_service::EventService;
use crate::grpc::DeviceApi;
use crate::http_check::{self, CheckResult};
use crate::metrics::Metrics;
use crate::overview::OverviewCache;
use crate::problem::{HttpResult, Refusal};
use crate::protocols::{AppcastCache, CupKeys, ProtocolHandler, ProtocolRequest};
use crate::public_url::PublicUrl;
use crate::request_origin::{FORWARDED_PREFIX, Listener, RequestOrigin, TokenSource};
use crate::response::{JSON, head_only, of_type, respond};
use crate::routes::{self, Page, Target, require_method};
use crate::source::SnapshotSource;
use crate::{check_batch, exposition, install_events, limits, pages};

/// Gateway settings; see [`limits`] for what happens at each limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayOptions {
    /// Concurrent waiting checks.
    pub checks_in_flight_max: usize,
    /// Open connections.
    pub connections_max: usize,
    /// Whether products that list no protocols serve all of them.
    pub serves_all_protocols: bool,
    /// Whether devices reach it by `https`.
    pub has_tls: bool,
    /// The base of all links, instead of what requests say.
    pub public_url: Option<PublicUrl>,
}

impl Default for GatewayOptions {
    fn default() -> Self {
        Self {
            checks_in_flight_max: limits::CHECKS_IN_FLIGHT_MAX,
            connections_max: limits::CONNECTIONS_MAX,
            serves_all_protocols: false,
            has_tls: false,
            public_url: None,
        }
    }
}

/// Which routes a gateway serves. Health probes are in every scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// Devices only.
    Devices,
    /// The dashboard, its data, the metrics and the OpenAPI document only.
    Status,
}

impl Scope {
    fn includes(self, target: Target) -> bool {
        match target {
            Target::Check
            | Target::CheckBatch
            | Target::Events
            | Target::Enrol
            | Target::Metadata
            | Target::Download
            | Target::Protocol(_) => self == Self::Devices,
            Target::Page(Page::Metrics | Page::Status | Page::Dashboard | Page::OpenApi) => self == Self::Status,
            Target::Page(Page::Live | Page::Ready | Page::Snapshot) => true,
        }
    }
}

/// Serves device requests from a [`SnapshotSource`].
pub struct Gateway {
    scope: Scope,
    check_service: Arc<CheckService>,
    event_service: Arc<EventService>,
    grpc: DeviceServiceServer<DeviceApi>,
    /// The same service with a higher message size limit.
    grpc_events: DeviceServiceServer<DeviceApi>,
    overviews: OverviewCache,
    appcasts: AppcastCache,
    downloads: Arc<Downloads>,
    enroller: Arc<Enroller>,
    cup_keys: Arc<CupKeys>,
    pub(crate) device_verifier: Option<Arc<DeviceVerifier>>,
    registry: Arc<Registry>,
    clock: Arc<dyn Clock>,
    pub(crate) options: GatewayOptions,
    listener: Listener,
    in_flight: AtomicUsize,
    /// Limits warnings about TLS handshakes on a plaintext listener.
    tls_warnings: RateLimit,
}

/// Counts a waiting check until dropped.
struct WaitingSlot<'a>(&'a AtomicUsize);

impl Drop for WaitingSlot<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Gateway {
    /// Creates a gateway for devices. [`Self::for_status`] exposes `registry`, in which `metrics` must be registered.
    #[must_use]
    pub fn new(
        source: impl SnapshotSource,
        platform: &Platform,
        metrics: Metrics,
        registry: Arc<Registry>,
        options: GatewayOptions,
    ) -> Self {
        let check_service = Arc::new(CheckService::new(Box::new(source), platform, metrics));
        let event_service = Arc::new(EventService::new(Arc::clone(&check_service)));
        let listener = Listener { has_tls: options.has_tls, public_url: options.public_url.clone() };
        let api = Arc::new(DeviceApi {
            check_service: Arc::clone(&check_service),
            event_service: Arc::clone(&event_service),
            clock: Arc::clone(&platform.clock),
            listener: listener.clone(),
        });
        let grpc = |bytes_max| DeviceServiceServer::from_arc(Arc::clone(&api)).max_decoding_message_size(bytes_max);
        let (grpc, grpc_events) = (grpc(limits::BODY_BYTES_MAX), grpc(limits::EVENTS_BODY_BYTES_MAX));
        Self {
            scope: Scope::Devices,
            check_service,
            event_service,
            grpc,
            grpc_events,
            overviews: OverviewCache::default(),
            appcasts: AppcastCache::default(),
            downloads: Arc::default(),
            enroller: Arc::new(Enroller { random: Arc::clone(&platform.random), turn: Default::default() }),
            cup_keys: Arc::default(),
            device_verifier: None,
            registry,
            clock: Arc::clone(&platform.clock),
            options,
            listener,
            in_flight: AtomicUsize::new(0),
            tls_warnings: RateLimit::new(WARNING_INTERVAL),
        }
    }

    /// Sets the keys that sign Omaha responses.
    #[must_use]
    pub fn with_cup_keys(self, keys: CupKeys) -> Self {
        Self { cup_keys: Arc::new(keys), ..self }
    }

    /// Identifies devices by their client certificates.
    #[must_use]
    pub fn with_device_verifier(self, verifier: Option<DeviceVerifier>) -> Self {
        Self { device_verifier: verifier.map(Arc::new), ..self }
    }

    /// A gateway for the status listener, with the dashboard and metrics.
    #[must_use]
    pub fn for_status(&self) -> Self {
        self.with_scope(Scope::Status)
    }

    /// A gateway for device requests that edges relay.
    #[must_use]
    pub fn for_relays(&self) -> Self {
        // Links must lead back to the edge.
        Self { listener: Listener { public_url: None, ..self.listener }, ..self.with_scope(Scope::Devices) }
    }

    /// Handles a request that an edge relayed. Only stateful routes are served.
    pub async fn handle_relayed(&self, relayed: RelayRequest) -> RelayResponse {
        let mut request = Request::builder().method(relayed.method.as_str()).uri(&relayed.path);
        for (name, value) in &relayed.headers {
            request = request.header(name, value);
        }
        if !relayed.headers.contains_key(FORWARDED_PREFIX) {
            request = request.header(crate::protocols::OLD_EDGE, "true");
        }
        let response = match request.body(Full::new(relayed.body)) {
            Ok(request)
                if routes::ENROL.strip(request.uri().path()).is_some()
                    || Route::of(request.uri().path()).is_some_and(|(route, ..)| route.is_stateful()) =>
            {
                Box::pin(self.handle(request)).await
            }
            Ok(_) | Err(_) => Refusal::NotFound.to_http(),
        };
        let (head, body) = response.into_parts();
        let text = |(name, value): (&HeaderName, &HeaderValue)| Some((name.to_string(), value.to_str().ok()?.to_owned()));
        RelayResponse {
            status: head.status.as_u16().into(),
            headers: head.headers.iter().filter_map(text).collect(),
            body: body.collect().await.map(|body| body.to_bytes()).unwrap_or_default(),
        }
    }

    fn with_scope(&self, scope: Scope) -> Self {
        Self {
            scope,
            check_service: Arc::clone(&self.check_service),
            event_service: Arc::clone(&self.event_service),
            grpc: self.grpc.clone(),
            grpc_events: self.grpc_events.clone(),
            overviews: OverviewCache::default(),
            appcasts: AppcastCache::default(),
            downloads: Arc::clone(&self.downloads),
            enroller: Arc::clone(&self.enroller),
            cup_keys: Arc::clone(&self.cup_keys),
            device_verifier: None,
            registry: Arc::clone(&self.registry),
            clock: Arc::clone(&self.clock),
            options: GatewayOptions { connections_max: limits::STATUS_CONNECTIONS_MAX, ..self.options.clone() },
            listener: self.listener.clone(),
            in_flight: AtomicUsize::new(0),
            tls_warnings: RateLimit::new(WARNING_INTERVAL),
        }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        self.check_service.metrics()
    }

    pub(crate) fn warn_about_tls(&self, peer: SocketAddr) {
        if let Some(left_out) = self.tls_warnings.admit(self.clock.boot()) {
            tracing::warn!(%peer, left_out, "received a TLS handshake on a plaintext listener: use http://");
        }
    }

    /// Handles one request. The future is moved several times, so large or rare branches are boxed to keep it small.
    pub fn handle<B: RequestBody>(&self, mut request: Request<B>) -> impl Future<Output = Response<Body>> + Send + use<'_, B> {
        let content_type = request.headers().get(CONTENT_TYPE);
        let is_grpc = content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
        async move {
            if is_grpc {
                return Box::pin(self.call(request)).await;
            }
            if request.uri().path() == routes::CHECK.path && self.scope.includes(Target::Check) {
                return self.check(&mut request).await;
            }
            Box::pin(self.dispatch(&mut request)).await.unwrap_or_else(|refusal| refusal.to_http())
        }
    }

    async fn dispatch<B: RequestBody>(&self, request: &mut Request<B>) -> HttpResult {
        if let Some(uri) = self.listener.public_url.as_ref().and_then(|url| url.strip_prefix(request.uri())) {
            *request.uri_mut() = uri;
        }
        let resolved = routes::resolve(request.uri().path()).filter(|(target, ..)| self.scope.includes(*target));
        let (target, endpoint, parameters) = resolved.ok_or(Refusal::NotFound)?;
        // Protocol handlers check the method themselves, because some must sign their errors.
        if !matches!(target, Target::Protocol(_)) {
            require_method(endpoint, request.method())?;
        }
        match target {
            Target::Check => Ok(self.check(request).await),
            Target::CheckBatch => self.with_load_shedding(pin!(self.check_batch(request))).await.unwrap_or_else(Err),
            Target::Enrol => {
                let query = request.uri().query().unwrap_or_default();
                self.enrol(parameters, query, DeviceToken::from_headers(request.headers())).await
            }
            Target::Metadata => self.downloads.metadata(&self.check_service, parameters, request.headers()),
            Target::Events => self.events(request).await,
            Target::Download => {
                let token = TokenSource::Query(request.uri().query().unwrap_or_default());
                let token = RequestOrigin { token, ..RequestOrigin::of(request, &self.listener) }.device_token();
                self.downloads.handle(&self.check_service, parameters, request.method(), request.headers(), &token).await
            }
            Target::Page(page) if request.method() == Method::HEAD => self.page(page, request.headers()).map(head_only),
            Target::Page(page) => self.page(page, request.headers()),
            Target::Protocol(route) => {
                self.handle_protocol(route, endpoint, request.uri().path().len() - parameters.len(), request).await
            }
        }
    }

    async fn check<B: RequestBody>(&self, request: &mut Request<B>) -> Response<Body> {
        let started = self.clock.boot();
        let result = self.with_load_shedding(pin!(self.decide(request))).await.unwrap_or_else(Err);
        self.metrics().check_ended(Transport::Http, &result, self.check_service.elapsed_since(started));
        result.map_or_else(|refusal| refusal.to_http(), |(_, response)| response)
    }

    async fn decide<B: RequestBody>(&self, request: &mut Request<B>) -> Result<CheckResult, Refusal> {
        let checking = match *request.method() {
            Method::POST => {
                let coding = Coding::of(request.headers())?;
                let body = http_check::read_body(request.body_mut(), coding, limits::BODY_BYTES_MAX).await?;
                http_check::post(&self.check_service, &body, RequestOrigin::of(request, &self.listener))?
            }
            Method::GET | Method::HEAD => {
                let origin = RequestOrigin::of(request, &self.listener);
                http_check::get(&self.check_service, request.uri().query().unwrap_or_default(), origin)?
            }
            _ => return Err(Refusal::MethodNotAllowed { allow: routes::CHECK.allow }),
        };
        checking.await
    }

    async fn check_batch<B: RequestBody>(&self, request: &mut Request<B>) -> HttpResult {
        let coding = Coding::of(request.headers())?;
        let body = http_check::read_body(request.body_mut(), coding, limits::BATCH_BODY_BYTES_MAX).await?;
        let origin = RequestOrigin::of(request, &self.listener);
        check_batch::post(&self.check_service, &body, origin, self.clock.boot()).await
    }

    /// Handles a request in the protocol of another updater.
    async fn handle_protocol<B: RequestBody>(
        &self,
        route: Route,
        endpoint: Option<&'static Endpoint>,
        parameters_at: usize,
        request: &mut Request<B>,
    ) -> HttpResult {
        let coding = Coding::of(request.headers())?;
        let is_log = route == Route::Mender && request.uri().path().ends_with("/log");
        let _permit = is_log.then(|| self.event_service.permit()).transpose()?;
        let max = if is_log { limits::EVENTS_BODY_BYTES_MAX } else { limits::BODY_BYTES_MAX };
        let body = http_check::read_body(request.body_mut(), coding, max).await?;
        let handler = ProtocolHandler {
            checks: &self.check_service,
            events: &self.event_service,
            appcasts: &self.appcasts,
            cup: &self.cup_keys,
            serves_all_protocols: self.options.serves_all_protocols,
            listener: &self.listener,
        };
        let query = request.uri().query().unwrap_or_default();
        // These clients cannot set headers.
        let is_in_query = matches!(route, Route::OmahaXml | Route::OmahaJson | Route::Lineageos);
        let http = ProtocolRequest {
            route,
            endpoint,
            parameters: &request.uri().path()[parameters_at..],
            method: request.method(),
            authority: request.uri().authority().map(Authority::as_str),
            path: request.uri().path(),
            query,
            headers: request.headers(),
            token: if is_in_query { TokenSource::Query(query) } else { TokenSource::Header },
            body: &body,
        };
        match self.with_load_shedding(pin!(handler.handle(&http))).await.unwrap_or_else(Err) {
            Ok(response) => Ok(response),
            Err(refusal) => Ok(handler.refuse(&http, &refusal).await),
        }
    }

    async fn enrol(&self, product: &str, query: &str, token: DeviceToken) -> HttpResult {
        let (checks, _permit) = (&self.check_service, self.event_service.permit()?);
        let relayed = checks.source().relay(&|| {
            let headers = [("authorization".to_owned(), token.expose().to_owned())].into();
            let path = format!("/v1/enrol/{product}{}{query}", if query.is_empty() { "" } else { "?" });
            RelayRequest { method: "POST".to_owned(), path, headers, ..RelayRequest::default() }
        });
        match relayed {
            Some(response) => response
                .await
                .map(crate::protocols::to_http)
                .map_err(|_| Refusal::EventsUnavailable { retry_after_s: checks.retry_soon_s() }),
            None => self.enroller.handle(checks, product, query, &token).await,
        }
    }

    async fn events<B: RequestBody>(&self, request: &mut Request<B>) -> HttpResult {
        let coding = Coding::of(request.headers())?;
        let _permit = self.event_service.permit()?;
        let body = http_check::read_body(request.body_mut(), coding, limits::EVENTS_BODY_BYTES_MAX).await?;
        let events = install_events::from_json(&body)?;
        let token = DeviceToken::from_headers(request.headers());
        self.event_service.record(events, token).await.map(install_events::accepted)
    }

    /// A gRPC call. Its checks are counted by [`DeviceApi`]; what is shed here has not been read.
    async fn call<B: RequestBody>(&self, mut request: Request<B>) -> Response<Body> {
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
        match self.with_load_shedding(pin!(grpc.call(request))).await {
            Ok(response) => response.unwrap_or_else(|never| match never {}).map(Body::Grpc),
            Err(refusal) => {
                self.metrics().checks.refused(Transport::Grpc, refusal.code(), Duration::ZERO);
                refusal.to_grpc().into_http()
            }
        }
    }

    /// Runs `work` unless too many checks are waiting. Work that completes on its first poll is not counted: the number of
    /// threads limits it already, and the shared counter is costly.
    async fn with_load_shedding<T>(&self, mut work: Pin<&mut impl Future<Output = T>>) -> Result<T, Refusal> {
        if self.in_flight.load(Ordering::Relaxed) >= self.options.checks_in_flight_max {
            return Err(self.shed());
        }
        if let Poll::Ready(done) = poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx))).await {
            return Ok(done);
        }
        let running = self.in_flight.fetch_add(1, Ordering::Relaxed);
        let _permit = WaitingSlot(&self.in_flight);
        if running >= self.options.checks_in_flight_max {
            return Err(self.shed());
        }
        Ok(work.await)
    }

    fn shed(&self) -> Refusal {
        self.metrics().shed.inc();
        Refusal::Overloaded { in_flight_max: self.options.checks_in_flight_max, retry_after_s: self.check_service.retry_soon_s() }
    }

    fn page(&self, page: Page, headers: &HeaderMap) -> HttpResult {
        match page {
            Page::Live => Ok(of_type("text/plain; charset=utf-8", "ok\n")),
            Page::Ready => pages::snapshot(&self.check_service, StatusCode::SERVICE_UNAVAILABLE),
            Page::Snapshot => pages::snapshot(&self.check_service, StatusCode::OK),
            Page::OpenApi => Ok(of_type(JSON, pages::OPEN_API)),
            Page::Metrics => Ok(exposition::page(&self.registry, headers)),
            Page::Status => {
                Ok(respond(StatusCode::OK, JSON, self.overviews.current(self.check_service.source(), self.clock.boot())))
            }
            Page::Dashboard => Ok(pages::dashboard()),
        }
    }
}
