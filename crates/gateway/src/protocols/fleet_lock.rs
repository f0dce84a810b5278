//! FleetLock handlers. The reboot slots of each group are in a replicated register.

use http::{Response, StatusCode};
use prost::Message as _;
use tidegate_dialects::Route;
use tidegate_dialects::fleet_lock::{self, Client, RebootGroup};
use tidegate_model::Protocol;

use super::{ProtocolHandler, ProtocolRequest};
use crate::body::Body;
use crate::device_state::{ReadConsistency, RegisterWrite};
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, header, respond};
use crate::source::EventLogError;

/// Compare-and-set attempts per request; then 503.
const ATTEMPTS_MAX: usize = 16;

fn refused(status: StatusCode, kind: &str, value: &str) -> Response<Body> {
    respond(status, JSON, fleet_lock::error(kind, value))
}

/// Grants nothing while the register is unavailable.
pub(super) fn unavailable() -> Response<Body> {
    refused(StatusCode::SERVICE_UNAVAILABLE, "no_majority", "reboot slots are unavailable without a quorum")
}

fn too_many_groups(group: &str) -> Response<Body> {
    let cause = format!("the limit of reboot groups is reached; an operator can add this one: tidegate reboot slots {group} 1");
    refused(StatusCode::SERVICE_UNAVAILABLE, "too_many_groups", &cause)
}

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    if header(http.headers, "fleet-lock-protocol") != Some("true") {
        return Ok(refused(StatusCode::BAD_REQUEST, "missing_header", "fleet-lock-protocol must be true"));
    }
    let client = match Client::read(http.body) {
        Ok(client) => client,
        Err(rule) => return Ok(refused(StatusCode::BAD_REQUEST, "invalid_client_params", &rule)),
    };
    // FleetLock is enabled with Cincinnati, whose clients use it. A request names no product, so any of those may admit it.
    let is_enabled = handler.with_snapshot(http, |view| {
        let products = view.catalog().products().values().map(|stored| &stored.body);
        let mut served = products.filter(|product| handler.serves(product, Protocol::Cincinnati));
        served.any(|product| view.admits(product.id.as_str(), None)) || handler.serves_all_protocols
    });
    if !is_enabled.await? {
        return Err(Refusal::NotFound);
    }
    let now_ms = handler.checks.source().decision_now().as_millis();
    let key = format!("{}{}", fleet_lock::KEY_PREFIX, client.group);
    for _ in 0..ATTEMPTS_MAX {
        let state = handler.checks.source().device_state(ReadConsistency::Linearizable).await;
        let Some((expected_revision, value)) = state.and_then(|state| state.register(&key)) else { return Ok(unavailable()) };
        let Ok(before) = RebootGroup::decode(value) else { return Ok(unavailable()) };
        let mut group = before.clone();
        if http.route == Route::RebootUnlock {
            fleet_lock::unlock(&mut group, &client.id);
        } else if let Err(full) = fleet_lock::lock(&mut group, &client.id, now_ms) {
            return Ok(refused(StatusCode::CONFLICT, "failed_lock_semaphore_full", &full));
        }
        if group == before {
            return Ok(respond(StatusCode::OK, JSON, "{}".to_owned()));
        }
        let write = RegisterWrite { key: key.clone(), expected_revision, value: group.encode_to_vec().into() };
        match handler.checks.source().write_register(write).await {
            Ok(true) => return Ok(respond(StatusCode::OK, JSON, "{}".to_owned())),
            Ok(false) => {}
            Err(EventLogError::QuotaFull { .. }) => return Ok(too_many_groups(&client.group)),
            Err(EventLogError::Busy) => {
                return Ok(refused(
                    StatusCode::SERVICE_UNAVAILABLE,
                    "busy",
                    "the node is overloaded, or its disk is nearly full",
                ));
            }
            // The write may have succeeded. The client's retry is idempotent, so no slot leaks.
            Err(_) => return Ok(unavailable()),
        }
    }
    Ok(refused(StatusCode::SERVICE_UNAVAILABLE, "busy", "too many concurrent requests for this group"))
}
