//! Adapters for the protocols of other updaters. An adapter reads a request, has `tidegate-check` decide it through a
//! [`SnapshotView`], and writes the result with `tidegate-dialects`. It can drop an offer, but cannot create one.

mod ddi;
mod desktop;
mod flags;
mod fleet_lock;
mod graph;
mod lineageos;
mod mender;
mod omaha;
mod register;
mod relay;
mod sparkle;

use http::{HeaderMap, Method, Response};
use siphasher::sip128::{Hasher128, SipHasher13};
use tidegate_dialects::omaha::Form;
use tidegate_dialects::{Endpoint, Route};
use tidegate_model::{Catalog, Product, Updater};

use crate::body::Body;
use crate::check_service::CheckService;
use crate::event_service::EventService;
use crate::problem::{HttpResult, Refusal};
use crate::request_origin::{Listener, RequestOrigin, TokenSource};
use crate::routes::require_method;
use crate::snapshot_view::SnapshotView;

pub use self::omaha::{CupKeys, UNNAMED_RELEASE};
pub(crate) use self::relay::{OLD_EDGE, to_http};
pub(crate) use self::sparkle::AppcastCache;

/// A request in one of the protocols.
#[derive(Clone, Copy)]
pub(crate) struct ProtocolRequest<'r> {
    pub(crate) route: Route,
    pub(crate) endpoint: Option<&'static Endpoint>,
    /// The path from its first parameter on.
    pub(crate) parameters: &'r str,
    pub(crate) method: &'r Method,
    /// The HTTP/2 `:authority`.
    pub(crate) authority: Option<&'r str>,
    pub(crate) path: &'r str,
    pub(crate) query: &'r str,
    pub(crate) headers: &'r HeaderMap,
    pub(crate) token: TokenSource<'r>,
    pub(crate) body: &'r [u8],
}

/// The services and settings that protocol adapters use.
pub(crate) struct ProtocolHandler<'g> {
    pub(crate) checks: &'g CheckService,
    pub(crate) events: &'g EventService,
    pub(crate) appcasts: &'g AppcastCache,
    pub(crate) cup: &'g CupKeys,
    /// Products that list no protocols serve all of them.
    pub(crate) serves_all_protocols: bool,
    pub(crate) listener: &'g Listener,
}

impl ProtocolRequest<'_> {
    fn origin<'a>(&'a self, handler: &ProtocolHandler<'a>) -> RequestOrigin<'a> {
        RequestOrigin { listener: handler.listener, authority: self.authority, headers: self.headers, token: self.token }
    }
}

impl ProtocolHandler<'_> {
    pub(crate) async fn handle(&self, http: &ProtocolRequest<'_>) -> HttpResult {
        require_method(http.endpoint, http.method)?;
        if http.route.is_stateful()
            && let Some(response) = relay::relayed(self, http).await
        {
            let is_lock = matches!(http.route, Route::RebootLock | Route::RebootUnlock);
            return Ok(response.unwrap_or_else(|()| if is_lock { fleet_lock::unavailable() } else { register::BUSY.to_http() }));
        }
        match http.route {
            Route::OmahaXml => omaha::handle(self, Form::Xml, http).await,
            Route::OmahaJson => omaha::handle(self, Form::Json, http).await,
            Route::Cincinnati => graph::handle(self, http).await,
            Route::RebootLock | Route::RebootUnlock => fleet_lock::handle(self, http).await,
            Route::Ddi => ddi::handle(self, http).await,
            Route::Openfeature => flags::handle(self, http).await.map(flags::with_cors),
            Route::Tauri => desktop::tauri(self, http).await,
            Route::Electron => desktop::electron(self, http).await,
            Route::Sparkle => sparkle::handle(self, http).await,
            Route::Lineageos => lineageos::handle(self, http).await,
            Route::Mender => mender::handle(self, http).await,
        }
    }

    async fn with_snapshot<T: Send>(
        &self,
        http: &ProtocolRequest<'_>,
        work: impl FnOnce(&SnapshotView<'_>) -> T + Send,
    ) -> Result<T, Refusal> {
        let (guard, started) = self.checks.pin_snapshot().await?;
        let view = SnapshotView::new(self.checks, guard, http.origin(self), started);
        let result = work(&view);
        Ok(view.admission().map(|()| result)?)
    }

    /// The error response.
    pub(crate) async fn refuse(&self, http: &ProtocolRequest<'_>, refusal: &Refusal) -> Response<Body> {
        match http.route {
            Route::OmahaJson => omaha::error_response(self, http, refusal).await,
            Route::Openfeature => flags::with_cors(refusal.to_http()),
            _ => refusal.to_http(), // The other clients read only the status.
        }
    }

    fn serves(&self, product: &Product, updater: impl Into<Updater>) -> bool {
        product.serves(updater.into()) || self.serves_all_protocols && product.updaters().next().is_none()
    }

    /// Looks up a product case-insensitively, if it serves the protocol.
    fn product<'c>(&self, catalog: &'c Catalog, id: &str, updater: impl Into<Updater>) -> Option<&'c Product> {
        let exact = catalog.products().get(id);
        let found =
            exact.or_else(|| catalog.products().values().find(|product| product.body.id.as_str().eq_ignore_ascii_case(id)));
        found.map(|product| &product.body).filter(|product| self.serves(product, updater))
    }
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
