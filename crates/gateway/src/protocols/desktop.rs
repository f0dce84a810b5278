//! Desktop updaters that fetch a description of one release: Tauri, cargo-packager and electron-updater.

use http::{Response, StatusCode};
use tidegate_check::{Query, RequiredReleases};
use tidegate_dialects::{electron, segments, tauri};
use tidegate_model::{Bundle, CohortId, Protocol};

use super::{ProtocolHandler, ProtocolRequest, header, respond, tagged, well_formed};
use crate::body::Body;
use crate::problem::Refusal;

const DEVICE_ID: &str = "x-device-id";

pub(super) async fn tauri(
    handler: &ProtocolHandler<'_>,
    rest: &str,
    http: &ProtocolRequest<'_>,
) -> Result<Response<Body>, Refusal> {
    let parts = segments::<4>(rest).ok_or(Refusal::NotFound)?;
    let request = well_formed(tauri::ask(parts, header(http.headers, DEVICE_ID)))?;
    let update = handler.with_snapshot(http, |view| {
        handler.product(view.catalog(), &request.product, Protocol::Tauri)?;
        Some(view.check(&request, Query::Update).offer.and_then(|offer| tauri::answer(&request, &offer)))
    });
    Ok(match update.await?.ok_or(Refusal::UnknownProduct)? {
        Some(update) => respond(StatusCode::OK, "application/json", update),
        None => respond(StatusCode::NO_CONTENT, "application/json", String::new()),
    })
}

pub(super) async fn electron(
    handler: &ProtocolHandler<'_>,
    rest: &str,
    http: &ProtocolRequest<'_>,
) -> Result<Response<Body>, Refusal> {
    let device = header(http.headers, "x-user-staging-id").or_else(|| header(http.headers, DEVICE_ID));
    let request = segments::<3>(rest).and_then(|parts| electron::ask(parts, device, header(http.headers, "x-app-version")));
    let request = well_formed(request.ok_or(Refusal::NotFound)?)?;
    let file = handler.with_snapshot(http, |view| {
        let product = handler.product(view.catalog(), &request.product, Protocol::Electron)?;
        // A mistyped cohort in the URL must not fall back to the default cohort.
        view.catalog().cohorts().get(&(product.id.clone(), CohortId::new(request.attribute("cohort")?).ok()?))?;
        let can_install = &|bundle: &Bundle| electron::artifact(&request, &bundle.artifacts).is_some();
        let verdict = view.decide(&request, Query::UpdateFromAnyVersion { required: RequiredReleases::Pass, can_install });
        // An app without a version never shows that it has updated: a gate would wait for it for ever.
        if request.version.is_some() {
            view.record(&request, &verdict);
        }
        Some(electron::answer(&request, verdict.offer.as_ref()))
    });
    Ok(tagged(http.headers, "text/yaml; charset=utf-8", file.await?.ok_or(Refusal::NotFound)?))
}
