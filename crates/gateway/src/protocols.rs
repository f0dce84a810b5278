//! Adapters for the protocols of other updaters. An adapter reads a request, has `tidegate-check` decide it through a
//! [`SnapshotView`], and writes the result with `tidegate-dialects`. It can drop an offer, but cannot create one.

mod ddi;
mod desktop;
mod flags;
mod fleet_lock;
mod graph;
mod omaha;
pub(crate) mod relay;
mod sparkle;

use http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use siphasher::sip128::{Hasher128, SipHasher13};
use tidegate_dialects::omaha::Form;
use tidegate_dialects::{BadRequest, CheckRequest, Route};
use tidegate_model::{Catalog, Product, Protocol};

use crate::body::Body;
use crate::check_service::CheckService;
use crate::event_service::EventService;
use crate::http_check;
use crate::problem::Refusal;
use crate::request_origin::RequestOrigin;
use crate::snapshot_view::SnapshotView;

pub use self::omaha::CupKeys;
pub(crate) use self::sparkle::AppcastCache;

/// A request in one of the protocols.
pub(crate) struct ProtocolRequest<'r> {
    pub(crate) method: &'r Method,
    /// The HTTP/2 `:authority`.
    pub(crate) authority: Option<&'r str>,
    pub(crate) path: &'r str,
    pub(crate) query: &'r str,
    pub(crate) headers: &'r HeaderMap,
    pub(crate) body: &'r [u8],
}

/// The services and settings that protocol adapters use.
pub(crate) struct ProtocolHandler<'g> {
    pub(crate) checks: &'g CheckService,
    pub(crate) events: &'g EventService,
    pub(crate) appcasts: &'g AppcastCache,
    pub(crate) cup: &'g CupKeys,
    /// Products that list no protocols serve all of them.
    pub(crate) speaks_all: bool,
    /// Whether devices reach this process by `https`.
    pub(crate) has_tls: bool,
}

impl ProtocolRequest<'_> {
    fn origin(&self, handler: &ProtocolHandler<'_>) -> RequestOrigin<'_> {
        let is_omaha = matches!(Route::of(self.path), Some((Route::OmahaXml | Route::OmahaJson, _)));
        let omaha_query = if is_omaha { self.query } else { "" };
        RequestOrigin { has_tls: handler.has_tls, authority: self.authority, headers: self.headers, omaha_query }
    }
}

impl ProtocolHandler<'_> {
    pub(crate) async fn answer(&self, http: &ProtocolRequest<'_>) -> Result<Response<Body>, Refusal> {
        let (route, rest) = Route::of(http.path).ok_or(Refusal::NotFound)?;
        if let Some(allow) = route.method().filter(|allow| http.method != *allow) {
            return Err(Refusal::MethodNotAllowed { allow });
        }
        match route {
            Route::OmahaXml => omaha::answer(self, Form::Xml, http).await,
            Route::OmahaJson => omaha::answer(self, Form::Json, http).await,
            Route::Cincinnati => graph::answer(self, http).await,
            Route::RebootLock => self.reboot(fleet_lock::Wish::Reboot, http).await,
            Route::RebootUnlock => self.reboot(fleet_lock::Wish::Steady, http).await,
            Route::Ddi => match relay::relayed(self, http).await {
                None => ddi::answer(self, http).await,
                Some(answer) => Ok(answer.unwrap_or_else(|()| ddi::cut_off(self, http))),
            },
            Route::Openfeature => flags::answer(self, rest, http).await,
            Route::Tauri => desktop::tauri(self, rest, http).await,
            Route::Electron => desktop::electron(self, rest, http).await,
            Route::Sparkle => sparkle::answer(self, rest, http).await,
        }
    }

    async fn with_snapshot<T: Send>(
        &self,
        http: &ProtocolRequest<'_>,
        work: impl Fn(&SnapshotView<'_>) -> T + Send + Sync,
    ) -> Result<T, Refusal> {
        self.checks.with_snapshot(http.origin(self), work).await
    }

    /// The error response.
    pub(crate) async fn refuse(&self, http: &ProtocolRequest<'_>, refusal: &Refusal) -> Response<Body> {
        if matches!(Route::of(http.path), Some((Route::OmahaJson, _))) {
            omaha::refused(self, http, refusal).await
        } else {
            refusal.to_http()
        }
    }

    async fn reboot(&self, wish: fleet_lock::Wish, http: &ProtocolRequest<'_>) -> Result<Response<Body>, Refusal> {
        match relay::relayed(self, http).await {
            None => fleet_lock::answer(self, wish, http).await,
            Some(answer) => Ok(answer.unwrap_or_else(|()| fleet_lock::cut_off())),
        }
    }

    fn speaks(&self, product: &Product, protocol: Protocol) -> bool {
        product.protocols.contains(&protocol) || self.speaks_all && product.protocols.is_empty()
    }

    /// Looks up a product case-insensitively, if it serves the protocol.
    fn product<'c>(&self, catalog: &'c Catalog, id: &str, protocol: Protocol) -> Option<&'c Product> {
        let exact = catalog.products().get(id);
        let found =
            exact.or_else(|| catalog.products().values().find(|product| product.body.id.as_str().eq_ignore_ascii_case(id)));
        found.map(|product| &product.body).filter(|product| self.speaks(product, protocol))
    }
}

fn well_formed(request: Result<CheckRequest, BadRequest>) -> Result<CheckRequest, Refusal> {
    request.map_err(http_check::refusal)
}

/// Derives an id for an event without one. It is stable across retries and nodes.
fn event_id(protocol: &str, parts: &[&str]) -> String {
    let mut hasher = SipHasher13::new();
    for part in parts {
        std::hash::Hasher::write(&mut hasher, &(part.len() as u64).to_le_bytes());
        std::hash::Hasher::write(&mut hasher, part.as_bytes());
    }
    format!("{protocol}-{:032x}", hasher.finish128().as_u128())
}

/// An answer that nobody keeps: the next one may differ.
fn respond(status: StatusCode, media_type: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(Body::whole(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// An answer that is the same for many, with a tag that every node agrees on; 304 for whoever has it.
fn tagged(headers: &HeaderMap, media_type: &'static str, body: String) -> Response<Body> {
    let mut hasher = SipHasher13::new();
    std::hash::Hasher::write(&mut hasher, body.as_bytes());
    let tag = format!("\"{:032x}\"", hasher.finish128().as_u128());
    let known = headers.get_all(IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
    let is_known = known.flat_map(|value| value.split(',')).any(|value| value.trim().trim_start_matches("W/") == tag);
    let mut response = if is_known {
        respond(StatusCode::NOT_MODIFIED, media_type, String::new())
    } else {
        respond(StatusCode::OK, media_type, body)
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response.headers_mut().insert(ETAG, HeaderValue::from_str(&tag).expect("a tag is plain ASCII"));
    response
}

/// The text of a header.
fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim).filter(|text| !text.is_empty())
}
