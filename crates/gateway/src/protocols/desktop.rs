//! Desktop updaters that fetch a description of one release: Tauri, cargo-packager and electron-updater.

use http::StatusCode;
use tidegate_dialects::{electron, segments, tauri};
use tidegate_model::{CohortId, Protocol, Updater};

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, header, respond, tagged};

const DEVICE_ID: &str = "x-device-id";

pub(super) async fn tauri(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let parts = segments::<4>(http.parameters).ok_or(Refusal::NotFound)?;
    let request = tauri::parse_request(parts, header(http.headers, DEVICE_ID))?;
    let update = handler.with_snapshot(http, |view| {
        handler.product(view.catalog(), &request.product, Protocol::Tauri)?;
        let verdict = view.check(Updater::Tauri, &request);
        Some(verdict.offer.and_then(|offer| tauri::response(&request, &offer)))
    });
    Ok(match update.await?.ok_or(Refusal::UnknownProduct)? {
        Some(update) => respond(StatusCode::OK, JSON, update),
        None => respond(StatusCode::NO_CONTENT, JSON, String::new()),
    })
}

pub(super) async fn electron(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let device = header(http.headers, "x-user-staging-id").or_else(|| header(http.headers, DEVICE_ID));
    let parts = segments::<3>(http.parameters).ok_or(Refusal::NotFound)?;
    let channel = electron::channel(&parts[2]).and_then(|channel| CohortId::new(channel).ok());
    let request =
        electron::parse_request(parts, device, header(http.headers, "x-app-version"), header(http.headers, "x-app-arch"));
    let request = request.ok_or(Refusal::NotFound)??;
    let file = handler.with_snapshot(http, |view| {
        let product = handler.product(view.catalog(), &request.product, Protocol::Electron)?;
        // A mistyped cohort in the URL must not fall back to the default cohort.
        let find = |cohort: CohortId| view.catalog().cohorts().get(&(product.id.clone(), cohort)).map(|stored| &stored.body.id);
        let named = find(CohortId::new(request.attribute("cohort")?).ok()?)?;
        // An app has one feed URL, and asks there for the file of its channel. The URL of another cohort pins it to that one.
        let mut request = request.clone();
        if let Some(own) = channel.clone().filter(|_| product.default_cohort.as_ref() == Some(named)).and_then(find) {
            request.attributes.iter_mut().filter(|(name, _)| name == "cohort").for_each(|(_, value)| *value = own.to_string());
        }
        let verdict = view.check(Updater::Electron, &request);
        Some(electron::response(verdict.offer.as_ref()))
    });
    Ok(tagged(http.headers, "text/yaml; charset=utf-8", file.await?.ok_or(Refusal::NotFound)?))
}
