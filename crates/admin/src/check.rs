//! A check on behalf of a device, decided on this node's snapshot: now, or hypothetically at another time.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tidegate_check::{
    BadRequest, BorrowedRequest, CheckRequest, NoDecision, Reason, SnapshotGuard, Stop, Target, decide, explain_query,
};
use tidegate_dialects::ddi::{DdiDevice, action};
use tidegate_dialects::question;
use tidegate_eligibility::Snapshot;
use tidegate_model::{Artifact, DeviceKey, Span, Timestamp, Updater};
use tidegate_platform::Freshness;
use tidegate_platform::freshness::Proof;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1 as device;
use tidegate_replica::{Published, RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::required;

/// A snapshot, with the freshness proof that was read before it.
struct ProvenSnapshot {
    proof: Option<Proof>,
    published: Arc<Published>,
    freshness: Freshness,
    monitoring_age: Option<Duration>,
    /// `None` for a hypothetical check.
    max_staleness: Option<Duration>,
}

impl SnapshotGuard for ProvenSnapshot {
    fn snapshot(&self) -> &Snapshot {
        &self.published.snapshot
    }

    fn stopped(&self, _release: Option<&str>, _bundle: &str) -> Option<Stop> {
        None
    }

    fn max_staleness(&self) -> Option<Duration> {
        self.max_staleness
    }

    fn staleness(&self) -> Option<Duration> {
        self.freshness.staleness(self.proof.as_ref()?)
    }

    fn monitoring_age(&self) -> Option<Duration> {
        self.monitoring_age
    }
}

/// Validates a request. An error quotes the offending value.
pub(super) fn parse_check(request: device::CheckRequest) -> Result<CheckRequest> {
    let sent = request.clone();
    CheckRequest::try_from(request).map_err(|bad| {
        let BadRequest::Field { field, rule } = bad else { return RequestError::field("check", "", bad.to_string()) };
        let value = match field.as_str() {
            "mode" => sent.mode.to_string(),
            "group" => sent.group.unwrap_or_default().to_string(),
            _ => String::new(), // Texts and lists beyond a bound are too long to be repeated.
        };
        RequestError::field(field, value, rule)
    })
}

/// The error for a check without a decision.
pub(super) fn no_decision_error(none: NoDecision, product: &str) -> RequestError {
    match none {
        NoDecision::InvalidRequest => RequestError::field("check", "", "a field of the request is over its limit"),
        NoDecision::UnknownProduct => RequestError::UnknownProduct(product.chars().take(64).collect()),
        NoDecision::NotReady => RequestError::NotReady,
    }
}

impl Admin {
    /// Decides a check on behalf of a device, without recording it.
    pub async fn check_for_update(
        &self,
        caller: &Caller,
        request: admin::CheckForUpdateRequest,
    ) -> Result<admin::CheckForUpdateResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let check = parse_check(required("check", request.check)?)?;
        caller.require(Some(&check.product))?;
        let freshness = node.replica.consensus.freshness().into_owned();
        let max_staleness = request.at_ms.is_none().then_some(node.replica.config.max_staleness);
        if let Some(bound) = max_staleness {
            // The decision checks the resulting staleness.
            let _fresh = freshness.ensure_fresh(bound).await;
            if let Some(proof) = node.events.pending_proof().filter(|_| node.replica.is_fresh()) {
                proof.settled().await;
            }
        }
        // The proof first: a snapshot that is loaded after it covers it.
        let proof = freshness.proof();
        let published = node.replica.read_local()?;
        let now = Timestamp::from_millis(request.at_ms.unwrap_or_else(|| freshness.decision_wall_ms()));
        let held = ProvenSnapshot { proof, published, freshness, monitoring_age: node.events.monitoring_age(), max_staleness };
        let decided = match Updater::parse(&request.protocol) {
            Some(updater) => question::ask(updater, &check, |check, query| {
                let obstacle = |target: &Target<'_>, files: &[Artifact]| {
                    let has_failed = || has_failed_action(node, updater, check, target, now).then_some(Reason::HoldBackoff);
                    question::obstacle(updater, files).or_else(has_failed)
                };
                explain_query(&held, &BorrowedRequest::from(check).as_request(), (query, updater.abilities()), now, obstacle)
            }),
            None if request.protocol.is_empty() => decide(&held, &BorrowedRequest::from(&check).as_request(), now, check.explain),
            None => return Err(RequestError::field("protocol", request.protocol, "must be the name of an updater's protocol")),
        };
        let node = node.replica.config.node.to_string();
        let retry_after_s = |after: Span| after.as_millis().div_ceil(1_000);
        let answer = decided.response(&node, check.nonce.as_deref(), retry_after_s);
        let answer = answer.map_err(|none| no_decision_error(none, &check.product))?;
        let decision = device::CheckResponse::from(&answer);
        Ok(admin::CheckForUpdateResponse {
            decision: Some(device::CheckResponse { trace: if check.explain { decision.trace } else { Vec::new() }, ..decision }),
            hypothetical: request.at_ms.is_some(),
            decided_at_ms: now.as_millis(),
        })
    }
}

/// hawkBit and Mender devices get no new action after one for the same bundle has failed, unless their product has `retry`.
fn has_failed_action(node: &Backends, updater: Updater, check: &CheckRequest, target: &Target<'_>, now: Timestamp) -> bool {
    let (product, published) = (&target.bundle.product, node.replica.snapshots.load());
    let is_retried = published.state.catalog().products().get(product).is_some_and(|stored| stored.body.retry.is_some());
    let key = check.device.as_deref().and_then(|key| DeviceKey::new(key).ok());
    let fleet_state = node.events.evidence();
    let is_last_action = |key: &DeviceKey| {
        let device = fleet_state.register_of(product, key).and_then(|register| DdiDevice::decode(&register.value[..]).ok());
        device.as_ref().and_then(action::failed).is_some_and(|failed| failed.bundle == target.bundle.id.as_str())
    };
    matches!(updater, Updater::Ddi | Updater::Mender)
        && !is_retried
        && target.release.is_some()
        && key.is_some_and(|key| is_last_action(&key) && fleet_state.blocks_retry(product, &key, &target.bundle.id, now))
}
