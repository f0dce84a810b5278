//! `check`: runs an update check on behalf of a device.

use tidegate_client::Client;
use tidegate_controller::HoldOrigin;
use tidegate_eligibility::Reason;
use tidegate_manifest::print::Value;
use tidegate_model::{Hold, HoldId, ObjectRef, ProductId, Timestamp};
use tidegate_proto::device::v1 as device;

use crate::cli::{Check, Output};
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::names;
use crate::output::{columns, map, note, number, print, print_line, text};
use crate::time::{instant, parse_instant};

/// Prints a node's decision.
pub async fn check(client: &Client, output: Output, arguments: &Check) -> Outcome {
    let at = arguments.at.as_deref().map(|text| parse_instant("at", text)).transpose()?;
    let product = names::product(client, arguments.product.as_deref()).await?;
    let mut request = request(&product, arguments)?;
    let protocol = if has_only_key(&request) { fill_last_check(client, &product, &mut request).await } else { None };
    let checked = client.check_as(protocol.as_deref().unwrap_or_default(), &request, at).await?;
    let decision = &checked.decision;
    let value = map([
        ("eligible", Value::Bool(decision.eligible)),
        ("reason", text(&decision.reason)),
        ("target_release", optional(decision.target_release.as_ref())),
        ("target_bundle", optional(decision.target_bundle.as_ref())),
        ("version", optional(decision.version.as_ref())),
        ("artifacts", Value::List(decision.artifacts.iter().map(artifact).collect())),
        ("urgency", text(&decision.urgency)),
        ("install_mode", text(&decision.install_mode)),
        ("source", text(&decision.source)),
        ("config_version", number(decision.config_version)),
        ("staleness_ms", number(decision.staleness_ms)),
        ("node", text(&decision.node)),
        ("retry_after_s", number(u64::from(decision.retry_after_s))),
        ("next_eligible_at", decision.next_eligible_at_ms.map_or(Value::Null, instant)),
        ("decided_at", instant(checked.decided_at.as_millis())),
        ("hypothetical", Value::Bool(checked.is_hypothetical)),
        ("trace", Value::List(decision.trace.iter().map(step).collect())),
    ]);
    let shown = "eligible, reason, release=target_release, version, \
                 next eligible=next_eligible_at, config_version, node, hypothetical";
    print(output, &value, &columns(shown));
    if output == Output::Table && !decision.trace.is_empty() {
        let steps = Value::List(decision.trace.iter().map(step).collect());
        print(output, &steps, &columns("step, subject, code, detail"));
        let lines = match quota_hold(client, decision).await {
            Some(hold) => explain_quota_hold(&hold),
            None => explanation(decision),
        };
        lines.iter().for_each(print_line);
    }
    // The decision does not consider credentials.
    if let Some(key) = &request.device
        && let Some(at) = lookup::revoked_devices(client, &product).await.get(key)
    {
        note(format!(
            "warning: {key} was revoked at {at}; unless the product is public, only a newer credential gets this response"
        ));
    }
    Ok(())
}

/// The reason for a decision, and what would change it.
pub fn explanation(decision: &device::CheckResponse) -> Vec<String> {
    // A newer node may return a reason that this build does not know.
    let Some(reason) = Reason::parse(&decision.reason) else { return Vec::new() };
    let obstacle = tidegate_planning::obstacle::behind_withdrawal(decision);
    let instead = obstacle.map(|(release, reason)| format!("why not {release}: {}", reason.meaning()));
    let when = match decision.next_eligible_at_ms {
        Some(at) => Some(format!("when: eligible from {}", Timestamp::from_millis(at))),
        None => obstacle.map_or(reason, |(_, reason)| reason).remedy().map(|remedy| format!("when: this changes when {remedy}")),
    };
    [Some(format!("why: {}", reason.meaning())), instead, when].into_iter().flatten().collect()
}

/// The hold that blocks the device because reports are refused, if any.
async fn quota_hold(client: &Client, decision: &device::CheckResponse) -> Option<Hold> {
    let blocking = decision.trace.iter().filter(|step| step.step == "hold" && step.code == decision.reason);
    for id in blocking.filter_map(|step| HoldId::new(&step.subject).ok()) {
        // The hold may be gone by now, which does not invalidate the decision.
        if let Ok(hold) = lookup::get::<Hold>(client, &ObjectRef::Hold(id)).await
            && HoldOrigin::of(&hold) == HoldOrigin::RefusedReports
        {
            return Some(hold);
        }
    }
    None
}

/// Like [`explanation`], for a hold that the controller manages.
fn explain_quota_hold(Hold { reason, .. }: &Hold) -> Vec<String> {
    vec![
        format!("why: {reason}"),
        "when: this changes when there is room again; the controller then removes the hold, so do not delete it".to_owned(),
    ]
}

/// Whether the request has a device key but no device state.
fn has_only_key(request: &device::CheckRequest) -> bool {
    let has_installed = request.release.is_some() || request.bundle.is_some() || request.version.is_some();
    request.device.is_some() && !has_installed && request.attributes.is_empty() && request.tags.is_empty()
}

/// Fills in the device's last check, if it has one, and returns its protocol.
async fn fill_last_check(client: &Client, product: &ProductId, request: &mut device::CheckRequest) -> Option<String> {
    let key = request.device.clone()?;
    let views = lookup::optional(client.describe_device(&key, Some(product.as_str()), 0).await).ok()?.unwrap_or_default();
    let Some(view) = views.into_iter().find(|view| view.device.as_ref().is_some_and(|device| device.key == key)) else {
        note(format!("device {key} is not known in product {product}; check its key, or describe it with --version and --attr"));
        return None;
    };
    let last = view.last_check.filter(|_| view.device.is_some_and(|device| device.seen_at_ms.is_some()))?;
    let runs = [&last.release, &last.version, &last.bundle].into_iter().find_map(Option::as_deref).unwrap_or("no version");
    note(
        last.attributes
            .iter()
            .fold(format!("last report of {key}: {runs}"), |line, (name, value)| format!("{line}, {name}={value}")),
    );
    let security_epoch = request.security_epoch.or(last.security_epoch);
    *request = device::CheckRequest { mode: request.mode, explain: request.explain, security_epoch, ..last };
    Some(view.protocol)
}

fn request(product: &ProductId, arguments: &Check) -> Outcome<device::CheckRequest> {
    let mut request = device::CheckRequest {
        product: product.to_string(),
        device: arguments.device.clone(),
        release: arguments.release.clone(),
        bundle: arguments.bundle.clone(),
        version: arguments.version.clone(),
        tags: arguments.tags.clone(),
        security_epoch: arguments.security_epoch,
        explain: arguments.explain,
        ..device::CheckRequest::default()
    };
    if arguments.interactive {
        request.set_mode(device::Mode::Interactive);
    }
    for pair in &arguments.attributes {
        let Some((key, value)) = pair.split_once('=').filter(|(key, _)| !key.is_empty()) else {
            return Err(Failure::usage(format!("--attr: {pair:?} must be KEY=VALUE")));
        };
        if request.attributes.insert(key.to_owned(), value.to_owned()).is_some() {
            return Err(Failure::usage(format!("--attr: {key:?} must be given once")));
        }
    }
    Ok(request)
}

fn optional(value: Option<&String>) -> Value {
    value.map_or(Value::Null, Value::text)
}

fn artifact(artifact: &device::Artifact) -> Value {
    map([
        ("name", text(&artifact.name)),
        ("size", number(artifact.size)),
        ("sha256", text(&artifact.sha256)),
        ("url", optional(artifact.url.as_ref())),
    ])
}

fn step(step: &device::TraceStep) -> Value {
    map([
        ("step", text(&step.step)),
        ("subject", text(&step.subject)),
        ("code", text(&step.code)),
        ("detail", text(&step.detail)),
    ])
}
