//! Cincinnati's graph.

use http::header::ACCEPT;
use http::{Response, StatusCode};
use tidegate_check::Query;
use tidegate_dialects::cincinnati::{self, Form};
use tidegate_eligibility::Reason;
use tidegate_model::{Catalog, CohortId, Product, Protocol};

use super::{ProtocolHandler, ProtocolRequest, header, respond};
use crate::body::Body;
use crate::problem::Refusal;

const JSON: &str = "application/json";
const OPENSHIFT: &str = "application/vnd.redhat.cincinnati.v1+json";

pub(super) async fn answer(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> Result<Response<Body>, Refusal> {
    let refused = |status, kind: &str, value: &str| Ok(respond(status, JSON, cincinnati::error(kind, value)));
    let media_type = match header(http.headers, ACCEPT.as_str()).unwrap_or("*/*") {
        accept if accept.contains(OPENSHIFT) => OPENSHIFT,
        accept if ["*/*", "application/*", JSON].iter().any(|range| accept.contains(range)) => JSON,
        _ => return refused(StatusCode::NOT_ACCEPTABLE, "invalid_content_type", "the graph is application/json"),
    };
    let question = match cincinnati::ask(http.query) {
        Ok(question) => question,
        Err(rule) => return refused(StatusCode::BAD_REQUEST, "missing_params", &rule),
    };
    let graph = handler
        .with_snapshot(http, |view| {
            let product = product(handler, view.catalog(), &question.cohort)?;
            let decided = view.check(&question.to_check(product.id.as_str()).ok()?, Query::Update);
            let dead_end = (decided.reason == Reason::DeadEnd).then(|| decided.reason.meaning());
            Some(question.answer(decided.offer.as_ref(), dead_end))
        })
        .await?;
    match (graph, question.form) {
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
        .find(|product| handler.speaks(product, Protocol::Cincinnati) && has(product))
}
