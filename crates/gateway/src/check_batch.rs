//! `POST /v1/checks`: the checks of a machine with many services, in one request. Each is decided and counted like a single one.

use std::collections::HashMap;

use futures_util::future::join_all;
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use tidegate_check::CheckResponse;
use tidegate_platform::BootTime;

use crate::admission::DeviceToken;
use crate::check_counters::Transport;
use crate::check_service::CheckService;
use crate::http_check::require_shallow;
use crate::limits::BATCH_CHECKS_MAX;
use crate::problem::{HttpResult, Refusal};
use crate::request_origin::RequestOrigin;
use crate::response::{JSON, respond};

#[derive(Deserialize)]
struct Batch {
    checks: Vec<Value>,
    /// Device tokens by product, which replace the `Authorization` header.
    #[serde(default)]
    tokens: HashMap<String, String>,
}

/// Responds with one result per check, in order. A refused check does not affect the others.
pub(crate) async fn post(service: &CheckService, body: &[u8], origin: RequestOrigin<'_>, started: BootTime) -> HttpResult {
    let Batch { checks, tokens } = parse(body)?;
    let jitter = service.draw_jitter();
    let decide = async |check: &Value| {
        let request = tidegate_check::request_from_json(check.to_string().as_bytes())?;
        if request.explain {
            // Traces would multiply the size of the response.
            return Err(Refusal::field("explain", "is not supported in a batch"));
        }
        let own = tokens.get(&request.product).map(|secret| DeviceToken::new(&format!("Bearer {secret}")));
        let encode = move |check: &CheckResponse<'_>| (check.reason, origin.with_absolute_urls(check, |check| check.to_json()));
        service.check_with_jitter(request, own.unwrap_or_else(|| origin.device_token()), jitter, encode).await
    };
    let decided = join_all(checks.iter().map(decide)).await;
    let (metrics, latency) = (service.metrics(), service.elapsed_since(started));
    let results =
        decided.into_iter().inspect(|result| metrics.check_ended(Transport::Http, result, latency)).map(|result| match result {
            Ok((_, json)) => format!(r#"{{"response":{json}}}"#),
            Err(refusal) => format!(r#"{{"error":{}}}"#, refusal.to_json()),
        });
    Ok(respond(StatusCode::OK, JSON, format!(r#"{{"results":[{}]}}"#, results.collect::<Vec<_>>().join(","))))
}

fn parse(body: &[u8]) -> Result<Batch, Refusal> {
    require_shallow(body)?;
    let batch: Batch = serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body))
        .map_err(|error| Refusal::malformed(format!("body must be a batch of checks: {error}")))?;
    if !(1..=BATCH_CHECKS_MAX).contains(&batch.checks.len()) {
        let rule = format!("must have 1 to {BATCH_CHECKS_MAX} entries, has {}", batch.checks.len());
        return Err(Refusal::field("checks", rule));
    }
    Ok(batch)
}
