//! The Omaha handler, for XML and JSON.

use std::collections::BTreeMap;

use http::header::ETAG;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use http_body_util::BodyExt as _;
use tidegate_check::{Query, Verdict, limited};
use tidegate_dialects::omaha::{App, AppResponse, CupKey, CupQuery, Form, OmahaRequest};
use tidegate_dialects::version_of;
use tidegate_model::updater::Abilities;
use tidegate_model::{Catalog, Product, Protocol, Updater};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

use super::{ProtocolHandler, ProtocolRequest, event_id};
use crate::body::Body;
use crate::problem::{HttpResult, Refusal};
use crate::response::respond;
use crate::snapshot_view::SnapshotView;

/// Apps per request; more are reported as unknown.
const APPS_MAX: usize = 64;

/// Begins the id of an event whose client named no release. Its release is a guess, which the leader corrects from the device's attempts.
pub const UNNAMED_RELEASE: &str = "omaha-unnamed";

/// Stands for the bundle of an event if there is nothing to guess from.
const UNKNOWN_BUNDLE: &str = "unknown";

/// CUP signing keys, by id.
#[derive(Default)]
pub struct CupKeys(pub BTreeMap<u64, Box<dyn CupKey + Send + Sync>>);

pub(super) async fn handle(handler: &ProtocolHandler<'_>, form: Form, http: &ProtocolRequest<'_>) -> HttpResult {
    if let Some(cup) = CupQuery::of(http.query).filter(|cup| !handler.cup.0.contains_key(&cup.key)) {
        let rule = format!("{} is not a signing key of this node", cup.key);
        return Err(Refusal::InvalidRequest { field: Some("cup2key".to_owned()), rule });
    }
    let (status, retry_after_s, body) = match form.read(http.body) {
        Ok(request) => {
            let (retry_after_s, body) = ingest_and_decide(handler, form, &request, http).await?;
            (StatusCode::OK, retry_after_s, body)
        }
        // A well-formed response makes the client retry later.
        Err(rule) => {
            tracing::debug!(rule, "cannot parse an Omaha request");
            (StatusCode::BAD_REQUEST, handler.checks.retry_soon_s(), form.write(&OmahaRequest::default(), &[]))
        }
    };
    let proof = proof(handler, http, body.as_bytes());
    Ok(with_omaha_headers(respond(status, form.media_type(), body), proof, retry_after_s))
}

/// A signed error response: clients verify the signature before anything else.
pub(super) async fn error_response(
    handler: &ProtocolHandler<'_>,
    http: &ProtocolRequest<'_>,
    refusal: &Refusal,
) -> Response<Body> {
    let (head, body) = refusal.to_http().into_parts();
    let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let proof = proof(handler, http, &body);
    with_omaha_headers(Response::from_parts(head, Body::full(body)), proof, handler.checks.retry_soon_s())
}

/// The signature that the client requested, if this node has its key.
fn proof(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>, body: &[u8]) -> Option<HeaderValue> {
    let cup = CupQuery::of(http.query)?;
    let key = handler.cup.0.get(&cup.key)?;
    HeaderValue::from_str(&cup.proof(key.as_ref(), http.body, body)?).ok()
}

fn with_omaha_headers(mut response: Response<Body>, proof: Option<HeaderValue>, retry_after_s: u64) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert(HeaderName::from_static("x-retry-after"), HeaderValue::from(retry_after_s));
    if let Some(proof) = proof {
        headers.insert(ETAG, proof);
    }
    response
}

/// Ingests events before deciding, so that a device is not offered what it has just installed.
async fn ingest_and_decide(
    handler: &ProtocolHandler<'_>,
    form: Form,
    request: &OmahaRequest,
    http: &ProtocolRequest<'_>,
) -> Result<(u64, String), Refusal> {
    let apps = || request.apps.iter().take(APPS_MAX);
    let events = if apps().any(App::has_events) {
        handler.with_snapshot(http, |view| apps().flat_map(|app| events(handler, view, app)).collect::<Vec<_>>()).await?
    } else {
        Vec::new()
    };
    if !events.is_empty() {
        let has_failure = events.iter().any(|event| event.kind() == InstallEventKind::Failed);
        match handler.events.record(events, http.origin(handler).device_token()).await {
            // A later check implies a success, but nothing repeats a failure that was acknowledged.
            Err(refusal) if has_failure && !matches!(refusal, Refusal::InvalidRequest { .. } | Refusal::NotFound) => {
                return Err(refusal);
            }
            Err(refusal) => tracing::warn!(%refusal, "cannot ingest Omaha events"),
            Ok(_) => {}
        }
    }
    handler
        .with_snapshot(http, |view| {
            let verdicts: Vec<_> = apps().map(|app| decide(handler, view, app)).collect();
            let (mut responses, mut longest_s) = (vec![AppResponse::Unknown; request.apps.len()], 0);
            for (response, verdict) in responses.iter_mut().zip(&verdicts) {
                let Some(verdict) = verdict else { continue };
                let retry_after_s = limited(handler.checks.retry_after_s(verdict.retry_after), verdict.check_within);
                longest_s = longest_s.max(retry_after_s);
                *response = match &verdict.offer {
                    Some(offer) => AppResponse::Update { offer, retry_after_s },
                    None => AppResponse::NoUpdate { retry_after_s },
                };
            }
            (longest_s, form.write(request, &responses))
        })
        .await
}

fn product<'c>(handler: &ProtocolHandler<'_>, catalog: &'c Catalog, app: &App) -> Option<&'c Product> {
    handler.product(catalog, app.product(), Protocol::Omaha)
}

/// `None` for an unknown app or an invalid request.
fn decide<'v>(handler: &ProtocolHandler<'_>, view: &'v SnapshotView<'_>, app: &App) -> Option<Verdict<'v>> {
    let check = app.to_check(product(handler, view.catalog(), app)?.id.as_str()).ok()?;
    let verdict = view.ask(Updater::Omaha, &check, Abilities { asks_user: app.is_on_demand, ..Abilities::default() });
    if app.has_updatecheck {
        view.record(Updater::Omaha, &check, &verdict);
    }
    Some(verdict)
}

/// Converts an app's events. They probably concern the offered release, or the running one after the update.
fn events(handler: &ProtocolHandler<'_>, view: &SnapshotView<'_>, app: &App) -> Vec<InstallEvent> {
    let updates = app.update_events();
    let known = product(handler, view.catalog(), app).filter(|_| !updates.is_empty() && !app.device.is_empty());
    let Some(product) = known else { return Vec::new() };
    let Ok(check) = app.to_check(product.id.as_str()) else { return Vec::new() };
    // Only an update that the user has started can have events while it needs agreement.
    let abilities = Abilities { asks_user: app.is_on_demand, ..Abilities::default() };
    let offered = view.decide(&check, Query::Update, abilities).offer.and_then(|offer| offer.release());
    let runs = running(view.catalog(), product, &app.version, check.attribute("cohort"));
    let event = |update: tidegate_dialects::omaha::UpdateEvent| {
        let release = if update.is_after_update { Some(runs.clone()?) } else { offered.map(str::to_owned) };
        Some(InstallEvent {
            event_id: event_id(UNNAMED_RELEASE, &[&app.device, &update.id, release.as_deref().unwrap_or_default()]),
            bundle: release.is_none().then(|| UNKNOWN_BUNDLE.to_owned()),
            product: product.id.to_string(),
            device: app.device.clone(),
            release,
            version: Some(app.version.clone()),
            kind: update.kind.into(),
            code: update.code,
            phase: update.phase.into(),
            ..InstallEvent::default()
        })
    };
    updates.into_iter().filter_map(event).collect()
}

/// The newest release of the product that has this version, preferably in the cohort `track`, or else in the default one.
fn running(catalog: &Catalog, product: &Product, version: &str, track: Option<&str>) -> Option<String> {
    // Omaha clients write versions with four parts.
    let is_it = |own| product.scheme().is_same(own, version);
    let releases = catalog.releases().values().filter(|release| release.body.product == product.id && release.body.linked);
    let has_it = releases.filter(|release| version_of(catalog, release.body.id.as_str(), "").is_some_and(is_it));
    has_it
        .max_by_key(|release| {
            (
                Some(release.body.cohort.as_str()) == track,
                Some(&release.body.cohort) == product.default_cohort.as_ref(),
                release.created,
            )
        })
        .map(|release| release.body.id.to_string())
}
