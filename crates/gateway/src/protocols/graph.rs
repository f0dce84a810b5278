//! Cincinnati's graph.

use http::StatusCode;
use http::header::ACCEPT;
use tidegate_dialects::cincinnati::{self, Form};
use tidegate_eligibility::Reason;
use tidegate_model::{Catalog, CohortId, Product, Protocol, Updater};

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::HttpResult;
use crate::response::{JSON, header, respond};

const OPENSHIFT: &str = "application/vnd.redhat.cincinnati.v1+json";

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let refused = |status, kind: &str, value: &str| Ok(respond(status, JSON, cincinnati::error(kind, value)));
    let media_type = match header(http.headers, ACCEPT.as_str()).unwrap_or("*/*") {
        accept if accept.contains(OPENSHIFT) => OPENSHIFT,
        accept if ["*/*", "application/*", JSON].iter().any(|range| accept.contains(range)) => JSON,
        _ => return refused(StatusCode::NOT_ACCEPTABLE, "invalid_content_type", "the graph is application/json"),
    };
    let request = match cincinnati::parse_request(http.query) {
        Ok(request) => request,
        Err(rule) => return refused(StatusCode::BAD_REQUEST, "missing_params", &rule),
    };
    let graph = handler
        .with_snapshot(http, |view| {
            let product = product(handler, view.catalog(), &request.cohort)?;
            let check = request.to_check(product.id.as_str()).ok()?;
            let mut decided = view.ask(Updater::Cincinnati, &check, Updater::Cincinnati.abilities());
            if decided.offer.take_if(|offer| request.payload_of(offer).is_none()).is_some() {
                decided.reason = Reason::NotAvailable;
            }
            view.record(Updater::Cincinnati, &check, &decided);
            let dead_end = (decided.reason == Reason::DeadEnd).then(|| decided.reason.meaning());
            Some(request.response(decided.offer.as_ref(), dead_end))
        })
        .await?;
    match (graph, request.form) {
        (Some(graph), _) => Ok(respond(StatusCode::OK, media_type, graph)),
        (None, Form::FedoraCoreos) => refused(StatusCode::NOT_FOUND, "unknown_stream", "no product here has this stream"),
        (None, Form::OpenShift) => refused(StatusCode::NOT_FOUND, "does_not_exist", "no product here has this channel"),
    }
}

/// The first Cincinnati product with this cohort. The request cannot name a product.
fn product<'c>(handler: &ProtocolHandler<'_>, catalog: &'c Catalog, cohort: &str) -> Option<&'c Product> {
    let cohort = CohortId::new(cohort).ok()?;
    let has = |product: &Product| catalog.cohorts().contains_key(&(product.id.clone(), cohort.clone()));
    catalog
        .products()
        .values()
        .map(|product| &product.body)
        .find(|product| handler.serves(product, Protocol::Cincinnati) && has(product))
}
