//! The LineageOS Updater's list of builds.

use http::StatusCode;
use tidegate_check::{CheckRequest, Query, Reason, RequiredReleases};
use tidegate_dialects::{lineageos, segments};
use tidegate_model::{Bundle, Updater};

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, respond};

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let request = segments::<5>(http.parameters).and_then(|parts| lineageos::parse_request(parts, http.query));
    let request = request.ok_or(Refusal::NotFound)??;
    let body = handler.with_snapshot(http, |view| {
        handler.product(view.catalog(), &request.check.product, Updater::Lineageos)?;
        let can_install = &|bundle: &Bundle| lineageos::packages(&bundle.artifacts).next().is_some();
        let query = Query::UpdateFromAnyVersion { required: RequiredReleases::Install, can_install };
        let decide = |check: &CheckRequest| view.decide(check, query, Updater::Lineageos.abilities());
        let mut verdict = decide(&request.check);
        // The client compares the times of builds itself, so one that was never released here is in no danger of a downgrade.
        if matches!(verdict.reason, Reason::PositionUnknown | Reason::DowngradeBlocked) {
            let mut unplaced = request.check.clone();
            unplaced.attributes.extend(unplaced.version.take().map(|build| ("build".to_owned(), build)));
            verdict = decide(&unplaced);
        }
        view.record(&request.check, &verdict);
        Some(request.response(verdict.offer.map(|offer| view.with_token(&request.check.product, offer)).as_ref()))
    });
    Ok(respond(StatusCode::OK, JSON, body.await?.ok_or(Refusal::UnknownProduct)?))
}
