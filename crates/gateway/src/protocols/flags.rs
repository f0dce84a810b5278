//! OpenFeature flags: whether a device is eligible for a release.

use std::collections::BTreeMap;

use http::{HeaderValue, Method, Response, StatusCode, header};
use tidegate_check::Query;
use tidegate_dialects::openfeature::{self, EvaluationContext, OfrepError};
use tidegate_model::{Protocol, Release, ReleaseId};

use super::{ProtocolHandler, ProtocolRequest};
use crate::body::Body;
use crate::limits::FLAGS_MAX;
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, respond, tagged};
use crate::snapshot_view::SnapshotView;

/// Lets pages of any origin read a response. Evaluation needs no cookie and changes nothing.
pub(super) fn with_cors(mut response: Response<Body>) -> Response<Body> {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::ACCESS_CONTROL_ALLOW_METHODS, "POST"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "authorization, content-type, if-none-match, *"),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, "etag, retry-after"),
        (header::ACCESS_CONTROL_MAX_AGE, "7200"),
    ];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

/// Evaluates the flag in the path, or all flags.
pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    if http.method == Method::OPTIONS {
        return Ok(respond(StatusCode::NO_CONTENT, JSON, ""));
    }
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
            && view.admits(
                release.product.as_str(),
                subject.to_check(release.product.as_str(), None).ok().and_then(|it| it.device).as_deref(),
            )
    };
    if let Some(flag) = one {
        let value = handler
            .with_snapshot(http, |view| {
                let release = &view.catalog().releases().get(flag)?.body;
                let before = links(view).find(|(next, _)| **next == release.id).map(|(_, before)| before);
                of_product(view, release).then(|| evaluate(view, &subject, release, before))
            })
            .await?;
        return Ok(
            value.map_or_else(|| refused(OfrepError::FlagNotFound), |value| respond(StatusCode::OK, JSON, value.to_string()))
        );
    }
    let flags = handler.with_snapshot(http, |view| {
        // A flag that is left out is an error to the provider, and the app would use its own default instead of "off".
        let releases = view.catalog().releases().values().map(|release| &release.body);
        let releases: Vec<_> = releases.filter(|release| release.linked && of_product(view, release)).collect();
        if releases.len() > FLAGS_MAX {
            let rule = format!("there are more than {FLAGS_MAX} flags: delete old releases, or evaluate flags one by one");
            return Err(Refusal::InvalidRequest { field: None, rule });
        }
        let before: BTreeMap<_, _> = links(view).rev().collect();
        Ok(releases.into_iter().map(|release| evaluate(view, &subject, release, before.get(&release.id).copied())).collect())
    });
    Ok(tagged(http.headers, JSON, openfeature::bulk(flags.await??)))
}

/// Pairs of a release and one that precedes it.
fn links<'v>(view: &'v SnapshotView<'_>) -> impl DoubleEndedIterator<Item = (&'v ReleaseId, &'v str)> {
    view.catalog().releases().values().filter_map(|release| Some((release.body.next.as_ref()?, release.body.id.as_str())))
}

/// A flag is on if the subject, coming from the release `before`, may have this one.
fn evaluate(view: &SnapshotView<'_>, subject: &EvaluationContext, release: &Release, before: Option<&str>) -> serde_json::Value {
    let Ok(check) = subject.to_check(release.product.as_str(), before) else {
        return openfeature::flag(release.id.as_str(), None, "INVALID_REQUEST");
    };
    let verdict = view.decide(&check, Query::Release(release.id.as_str()), Default::default());
    openfeature::flag(release.id.as_str(), verdict.offer.as_ref(), verdict.reason.as_str())
}
