//! Readiness, snapshot info, the OpenAPI document and the dashboard.

use bytes::Bytes;
use http::header::{CONTENT_SECURITY_POLICY, HeaderName};
use http::{HeaderValue, Response, StatusCode};

use serde::Serialize;
use tidegate_check::ceil_ms;

use crate::body::Body;
use crate::check_service::CheckService;
use crate::problem::HttpResult;
use crate::response::{JSON, of_type, respond};

pub(crate) const OPEN_API: &str = include_str!("../assets/openapi.json");
const DASHBOARD: &str = include_str!("../assets/dashboard.html");

/// Describes the current snapshot.
#[derive(Serialize)]
struct SnapshotPage<'a> {
    config_version: u64,
    epoch: u64,
    applied_index: u64,
    digest: String,
    /// `None` is unknown, which counts as stale.
    staleness_ms: Option<u64>,
    max_staleness_ms: u64,
    ready: bool,
    /// Why the process is not ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    node: &'a str,
}

pub(crate) fn snapshot(check_service: &CheckService, if_unready: StatusCode) -> HttpResult {
    let info = check_service.snapshot_info().ok_or_else(|| check_service.not_ready())?;
    let page = to_json(&SnapshotPage {
        config_version: info.stamp.config_version,
        epoch: info.stamp.epoch,
        applied_index: info.stamp.applied_index,
        digest: info.digest.to_string(),
        staleness_ms: info.staleness.map(ceil_ms),
        max_staleness_ms: ceil_ms(info.max_staleness),
        ready: info.is_ready,
        why: if info.is_ready { None } else { check_service.source().unready_reason() },
        node: check_service.source().node(),
    });
    Ok(respond(if info.is_ready { StatusCode::OK } else { if_unready }, JSON, page))
}

/// `/`: a self-contained page. Its script inserts data only as text, and may connect only to this node.
pub(crate) fn dashboard() -> Response<Body> {
    let mut response = of_type("text/html; charset=utf-8", DASHBOARD);
    let policy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; \
                  base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    headers.insert(HeaderName::from_static("x-content-type-options"), HeaderValue::from_static("nosniff"));
    response
}

pub(crate) fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("plain structs with text keys always serialize").into()
}
