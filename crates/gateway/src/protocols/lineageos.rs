//! The LineageOS Updater's list of builds.

use http::StatusCode;
use tidegate_dialects::{lineageos, segments};
use tidegate_model::Updater;

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, respond};

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let request = segments::<5>(http.parameters).and_then(|parts| lineageos::parse_request(parts, http.query));
    let request = request.ok_or(Refusal::NotFound)??;
    let body = handler.with_snapshot(http, |view| {
        handler.product(view.catalog(), &request.check.product, Updater::Lineageos)?;
        let verdict = view.check(Updater::Lineageos, &request.check);
        Some(request.response(verdict.offer.map(|offer| view.with_token(&request.check.product, offer)).as_ref()))
    });
    Ok(respond(StatusCode::OK, JSON, body.await?.ok_or(Refusal::UnknownProduct)?))
}
