//! OpenFeature flags: whether a device is eligible for a release.

use http::StatusCode;
use tidegate_check::Query;
use tidegate_dialects::openfeature::{self, EvaluationContext, OfrepError};
use tidegate_model::{Protocol, Release, RolloutState};

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::HttpResult;
use crate::response::{JSON, respond, tagged};
use crate::snapshot_view::SnapshotView;

/// Flags per bulk response; more are omitted.
const FLAGS_MAX: usize = 500;

/// Evaluates the flag in the path, or all flags.
pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let one = Some(http.parameters.trim_matches('/')).filter(|flag| !flag.is_empty());
    let refused = |error: OfrepError| {
        let (status, body) = error.response(one);
        respond(StatusCode::from_u16(status).expect("OFREP errors have valid statuses"), JSON, body)
    };
    let subject = match openfeature::parse_context(http.body) {
        Ok(subject) => subject,
        Err(error) => return Ok(refused(error)),
    };
    let of_product = |view: &SnapshotView<'_>, release: &Release| {
        let product = view.catalog().products().get(&release.product);
        product.is_some_and(|product| handler.serves(&product.body, Protocol::Openfeature))
    };
    if let Some(flag) = one {
        let value = handler
            .with_snapshot(http, |view| {
                let release = &view.catalog().releases().get(flag)?.body;
                of_product(view, release).then(|| evaluate(view, &subject, release))
            })
            .await?;
        return Ok(
            value.map_or_else(|| refused(OfrepError::FlagNotFound), |value| respond(StatusCode::OK, JSON, value.to_string()))
        );
    }
    let flags = handler.with_snapshot(http, |view| {
        let out = |release: &&Release| matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed);
        let releases = view.catalog().releases().values().map(|release| &release.body).filter(out);
        releases
            .filter(|release| of_product(view, release))
            .take(FLAGS_MAX)
            .map(|release| evaluate(view, &subject, release))
            .collect()
    });
    Ok(tagged(http.headers, JSON, openfeature::bulk(flags.await?)))
}

/// A flag is on if the subject, coming from the preceding release, may have this one.
fn evaluate(view: &SnapshotView<'_>, subject: &EvaluationContext, release: &Release) -> serde_json::Value {
    let catalog = view.catalog();
    let before = catalog.releases().values().find(|other| other.body.next.as_ref() == Some(&release.id));
    let before = before.map(|other| other.body.id.as_str());
    let Ok(check) = subject.to_check(release.product.as_str(), before) else {
        return openfeature::flag(release.id.as_str(), None, "INVALID_REQUEST");
    };
    let verdict = view.decide(&check, Query::Release(release.id.as_str()));
    openfeature::flag(release.id.as_str(), verdict.offer.as_ref(), verdict.reason.as_str())
}
