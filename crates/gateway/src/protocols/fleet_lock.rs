//! FleetLock handlers. The reboot slots of each group are in a replicated register.

use http::{Response, StatusCode};
use prost::Message as _;
use tidegate_dialects::fleet_lock::{self, Client, RebootGroup};
use tidegate_model::Protocol;

use super::{ProtocolHandler, ProtocolRequest, header, respond};
use crate::body::Body;
use crate::memory::{Recall, RegisterWrite};
use crate::problem::Refusal;

const JSON: &str = "application/json";
/// Compare-and-set attempts per request; then 503.
const ATTEMPTS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Reboot,
    Steady,
}

fn refused(status: StatusCode, kind: &str, value: &str) -> Response<Body> {
    respond(status, JSON, fleet_lock::error(kind, value))
}

/// Grants nothing while the register is unavailable.
pub(super) fn cut_off() -> Response<Body> {
    refused(StatusCode::SERVICE_UNAVAILABLE, "no_majority", "it is not known who reboots now")
}

pub(super) async fn answer(
    handler: &ProtocolHandler<'_>,
    wish: Wish,
    http: &ProtocolRequest<'_>,
) -> Result<Response<Body>, Refusal> {
    if header(http.headers, "fleet-lock-protocol") != Some("true") {
        return Ok(refused(StatusCode::BAD_REQUEST, "missing_header", "fleet-lock-protocol must be true"));
    }
    let client = match Client::read(http.body) {
        Ok(client) => client,
        Err(rule) => return Ok(refused(StatusCode::BAD_REQUEST, "invalid_client_params", &rule)),
    };
    // FleetLock is enabled with Cincinnati, whose clients use it.
    let is_spoken = handler.with_snapshot(http, |view| {
        let mut products = view.catalog().products().values();
        handler.speaks_all || products.any(|product| handler.speaks(&product.body, Protocol::Cincinnati))
    });
    if !is_spoken.await? {
        return Err(Refusal::NotFound);
    }
    let now_ms = handler.checks.source().decision_now().as_millis();
    let key = format!("reboot/{}", client.group);
    for _ in 0..ATTEMPTS_MAX {
        let Some(memory) = handler.checks.source().memory(Recall::Exact).await else { return Ok(cut_off()) };
        let (expected_revision, value) = memory.register(&key);
        drop(memory);
        let Ok(before) = RebootGroup::decode(value) else { return Ok(cut_off()) };
        let mut group = before.clone();
        match wish {
            Wish::Steady => fleet_lock::unlock(&mut group, &client.id),
            Wish::Reboot => {
                if let Err(full) = fleet_lock::lock(&mut group, &client.id, now_ms) {
                    return Ok(refused(StatusCode::CONFLICT, "failed_lock_semaphore_full", &full));
                }
            }
        }
        if group == before {
            return Ok(respond(StatusCode::OK, JSON, "{}".to_owned()));
        }
        let write = RegisterWrite { key: key.clone(), expected_revision, value: group.encode_to_vec().into() };
        match handler.checks.source().write_register(write).await {
            Ok(true) => return Ok(respond(StatusCode::OK, JSON, "{}".to_owned())),
            Ok(false) => {}
            // The write may have succeeded. The client's retry is idempotent, so no slot leaks.
            Err(_) => return Ok(cut_off()),
        }
    }
    Ok(refused(StatusCode::SERVICE_UNAVAILABLE, "busy", "too many machines of the group ask at once"))
}
