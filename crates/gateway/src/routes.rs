//! The route table of the device and status ports: Tidegate's own routes, followed by those of other updaters ([`Route`]).
//!
//! Every HTTP request is dispatched through it, and a test compares [`endpoints`] with the OpenAPI document.

use http::Method;
use tidegate_dialects::{Endpoint, Route, ddi, mender};
use tidegate_proto::edge::v1::RelayRequest;

use crate::problem::Refusal;

/// The handler of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Check,
    CheckBatch,
    Events,
    Download,
    Enrol,
    Metadata,
    Page(Page),
    Protocol(Route),
}

/// A small read-only response that needs no I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Page {
    /// The process runs.
    Live,
    /// 200 only while checks are decided, that is, while the snapshot is within its bound.
    Ready,
    /// The same data, whether ready or not.
    Snapshot,
    OpenApi,
    Metrics,
    Status,
    Dashboard,
}

/// The hot path, which the gateway matches before it searches the table.
pub(crate) const CHECK: Endpoint = Endpoint::new("GET, HEAD, POST", "/v1/check");
pub(crate) const ENROL: Endpoint = Endpoint::new("POST", "/v1/enrol/{product}");

const NATIVE: &[(Endpoint, Target)] = &[
    (CHECK, Target::Check),
    (Endpoint::new("POST", "/v1/checks"), Target::CheckBatch),
    (Endpoint::new("POST", "/v1/events"), Target::Events),
    (Endpoint::new("GET, HEAD", "/v1/payloads/{sha256}"), Target::Download),
    (Endpoint::new("GET, HEAD", "/v1/payloads/{sha256}/pieces"), Target::Download),
    (Endpoint::new("GET, HEAD", "/v1/payloads/{sha256}/{name}"), Target::Download),
    (ENROL, Target::Enrol),
    (Endpoint::new("GET", "/v1/tuf/{product}/{file}"), Target::Metadata),
    (ddi::ZEPHYR_DOWNLOAD, Target::Download),
    (Endpoint::new("GET, HEAD", "/livez"), Target::Page(Page::Live)),
    (Endpoint::new("GET, HEAD", "/readyz"), Target::Page(Page::Ready)),
    (Endpoint::new("GET, HEAD", "/v1/snapshot"), Target::Page(Page::Snapshot)),
    (Endpoint::new("GET, HEAD", "/openapi.json"), Target::Page(Page::OpenApi)),
    (Endpoint::new("GET, HEAD", "/metrics"), Target::Page(Page::Metrics)),
    (Endpoint::new("GET, HEAD", "/v1/status"), Target::Page(Page::Status)),
    (Endpoint::new("GET, HEAD", "/"), Target::Page(Page::Dashboard)),
];

/// All HTTP endpoints of the device and status ports.
pub fn endpoints() -> impl Iterator<Item = &'static Endpoint> {
    NATIVE.iter().map(|(endpoint, _)| endpoint).chain(Route::ALL.into_iter().flat_map(Route::endpoints))
}

/// The handler and endpoint of a path, and the path's parameters; see [`Route::of`].
pub(crate) fn resolve(path: &str) -> Option<(Target, Option<&'static Endpoint>, &str)> {
    let native = NATIVE.iter().find_map(|(endpoint, target)| Some((*target, Some(endpoint), endpoint.strip(path)?)));
    native.or_else(|| Route::of(path).map(|(route, endpoint, parameters)| (Target::Protocol(route), endpoint, parameters)))
}

pub(crate) fn require_method(endpoint: Option<&Endpoint>, method: &Method) -> Result<(), Refusal> {
    match endpoint {
        Some(endpoint) if !endpoint.allows(method.as_str()) => Err(Refusal::MethodNotAllowed { allow: endpoint.allow }),
        _ => Ok(()),
    }
}

/// The product of a request that an edge relays; `None` for reboot locks, which belong to the cluster.
#[must_use]
pub fn relayed_product(request: &RelayRequest) -> Option<String> {
    let path = request.path.split('?').next()?;
    match mender::resource(path) {
        Some((_, mender::Resource::Authentication)) => return Some(mender::Authentication::read(&request.body).ok()?.product),
        // Header names are not case-sensitive, and the node must read the same value.
        Some(_) if request.headers.keys().filter(|name| name.eq_ignore_ascii_case("authorization")).count() > 1 => return None,
        Some(_) => return Some(mender::Session::parse(request.headers.get("authorization")?)?.product),
        None => {}
    }
    ENROL.strip(path).map(str::to_owned).or_else(|| Some(ddi::address(path)?.product.to_string()))
}
