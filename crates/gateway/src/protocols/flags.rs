//! OpenFeature flags: whether a device is eligible for a release.

use http::{Response, StatusCode};
use tidegate_check::Query;
use tidegate_dialects::openfeature::{self, Fault, Subject};
use tidegate_model::{Protocol, Release, RolloutState};

use super::{ProtocolHandler, ProtocolRequest, respond, tagged};
use crate::body::Body;
use crate::problem::Refusal;
use crate::snapshot_view::SnapshotView;

const JSON: &str = "application/json";
/// Flags per bulk response; more are omitted.
const FLAGS_MAX: usize = 500;

/// `flag` is empty for a bulk evaluation.
pub(super) async fn answer(
    handler: &ProtocolHandler<'_>,
    flag: &str,
    http: &ProtocolRequest<'_>,
) -> Result<Response<Body>, Refusal> {
    let one = Some(flag).filter(|flag| !flag.is_empty());
    let refused = |fault: Fault| {
        let (status, body) = fault.answer(one);
        respond(StatusCode::from_u16(status).expect("a fault has a status of its own"), JSON, body)
    };
    let subject = match openfeature::subject(http.body) {
        Ok(subject) => subject,
        Err(fault) => return Ok(refused(fault)),
    };
    let of_product = |view: &SnapshotView<'_>, release: &Release| {
        let product = view.catalog().products().get(&release.product);
        product.is_some_and(|product| handler.speaks(&product.body, Protocol::Openfeature))
    };
    if let Some(flag) = one {
        let value = handler
            .with_snapshot(http, |view| {
                let release = &view.catalog().releases().get(flag)?.body;
                of_product(view, release).then(|| evaluated(view, &subject, release))
            })
            .await?;
        return Ok(value.map_or_else(|| refused(Fault::FlagNotFound), |value| respond(StatusCode::OK, JSON, value.to_string())));
    }
    let flags = handler.with_snapshot(http, |view| {
        let out = |release: &&Release| matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed);
        let releases = view.catalog().releases().values().map(|release| &release.body).filter(out);
        releases
            .filter(|release| of_product(view, release))
            .take(FLAGS_MAX)
            .map(|release| evaluated(view, &subject, release))
            .collect()
    });
    Ok(tagged(http.headers, JSON, openfeature::bulk(flags.await?)))
}

/// A flag is on if the subject, coming from the preceding release, may have this one.
fn evaluated(view: &SnapshotView<'_>, subject: &Subject, release: &Release) -> serde_json::Value {
    let catalog = view.catalog();
    let before = catalog.releases().values().find(|other| other.body.next.as_ref() == Some(&release.id));
    let before = before.map(|other| other.body.id.as_str());
    let Ok(check) = subject.ask(release.product.as_str(), before) else {
        return openfeature::flag(release.id.as_str(), None, "INVALID_REQUEST");
    };
    let verdict = view.decide(&check, Query::Release(release.id.as_str()));
    openfeature::flag(release.id.as_str(), verdict.offer.as_ref(), verdict.reason.as_str())
}
