//! Message bodies: a CloudEvent in JSON, or a line of text.

use tidegate_check::json_writer as json;
use tidegate_controller::status::{Cause, Status};
use tidegate_model::withdrawal::Withdrawal;
use tidegate_model::{Digest, Timestamp};
use tidegate_platform::escape;
use tidegate_proto::admin::v1::RecordedEvent;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::storage::v1::ReportedFinding;

use crate::event::RolloutEvent;
use crate::file::{AUDIT_HEAD, DEVICE_EVENTS, Format, Webhook};
use crate::findings::Change;

/// The sender of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Name of the cluster.
    pub cluster: String,
    /// Its epoch. Config versions and positions can repeat after a restore.
    pub epoch: u64,
}

/// A message, ready to be signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The same in every retry, so that receivers can deduplicate.
    pub id: String,
    /// The event type.
    pub kind: &'static str,
    /// The release, the product, or `devices`.
    pub subject: String,
    /// When the event happened.
    pub at: Timestamp,
    pub body: String,
}

impl Message {
    /// The number of audit records and the head of their chain.
    pub(crate) fn of_audit(webhook: &Webhook, source: &Source, (count, head): (u64, Digest), at: Timestamp) -> Self {
        let (id, head) = (format!("{}-audit-{count}-{}", source.epoch, at.as_millis()), format!("{count}:{head}"));
        let body = match webhook.format {
            Format::Text => text(&format!("audit head {head}")),
            Format::CloudEvent => cloud_event(source, &id, AUDIT_HEAD, "audit", at, |out| {
                json::open(out, "head");
                json::text(out, &head);
            }),
        };
        Self { id, kind: AUDIT_HEAD, subject: "audit".to_owned(), at, body }
    }

    /// The message for a rollout's change at `config_version`.
    #[must_use]
    pub fn of_rollout(
        webhook: &Webhook,
        source: &Source,
        event: RolloutEvent,
        (status, stage): (&Status<'_>, &str),
        (config_version, at): (u64, Timestamp),
        last_failure: Option<&InstallEvent>,
    ) -> Self {
        let release = status.release;
        let id = format!("{}-{config_version}-{}", source.epoch, release.id);
        let summary = escape::chat_line(&summary(event, status, stage, last_failure));
        let body = match webhook.format {
            Format::Text => text(&summary),
            Format::CloudEvent => cloud_event(source, &id, event.as_str(), release.id.as_str(), at, |out| {
                rollout(out, status, stage, config_version, last_failure);
                json::text_field(out, "text", &summary);
            }),
        };
        Self { id, kind: event.as_str(), subject: release.id.to_string(), at, body }
    }

    /// The message for devices that have begun or ceased to need attention.
    pub(crate) fn of_fleet(webhook: &Webhook, source: &Source, change: &Change<'_>, at: Timestamp) -> Self {
        let (ReportedFinding { product, cohort, environment, cause }, kind) = (&change.subject, change.event().as_str());
        let place = Digest::of("finding", format!("{product} {cohort} {environment} {cause}").as_bytes()).to_string();
        let id = format!("{}-fleet-{}-{place:.12}", source.epoch, at.as_millis());
        let ended = || format!("{}: {cause} has ended", [product.as_str(), cohort, environment].join(" ").trim_end());
        let summary = escape::chat_line(&change.finding.map_or_else(ended, |finding| finding.message.clone()));
        let body = match webhook.format {
            Format::Text => text(&summary),
            Format::CloudEvent => cloud_event(source, &id, kind, product, at, |out| {
                json::open(out, "product");
                json::text(out, product);
                for (name, value) in [("cohort", cohort), ("environment", environment), ("cause", cause), ("text", &summary)] {
                    json::text_field(out, name, value);
                }
                json::field(out, "devices");
                out.push_str(&change.finding.map_or(0, |finding| finding.devices).to_string());
            }),
        };
        Self { id, kind, subject: product.clone(), at, body }
    }

    /// The message for the install events at positions `first` to `last`.
    #[must_use]
    pub fn of_devices(
        webhook: &Webhook,
        source: &Source,
        (first, last): (u64, u64),
        at: Timestamp,
        events: &[RecordedEvent],
    ) -> Self {
        let id = format!("{}-events-{first}-{last}", source.epoch);
        let body = match webhook.format {
            Format::Text => text(&format!("devices sent {} reports", events.len())),
            Format::CloudEvent => cloud_event(source, &id, DEVICE_EVENTS, "devices", at, |out| {
                json::open(out, "events");
                json::list(out, events, tidegate_events::write_event_json);
            }),
        };
        Self { id, kind: DEVICE_EVENTS, subject: "devices".to_owned(), at, body }
    }
}

fn text(summary: &str) -> String {
    let mut out = String::new();
    json::open(&mut out, "text");
    json::text(&mut out, summary);
    out.push('}');
    out
}

/// A CloudEvent; `data` writes an object without its closing brace.
fn cloud_event(source: &Source, id: &str, kind: &str, subject: &str, at: Timestamp, data: impl FnOnce(&mut String)) -> String {
    let mut out = String::new();
    json::open(&mut out, "specversion");
    json::text(&mut out, "1.0");
    let fields = [("id", id), ("source", &format!("tidegate/{}", source.cluster)), ("type", kind), ("subject", subject)];
    for (name, value) in fields {
        json::text_field(&mut out, name, value);
    }
    json::field(&mut out, "time");
    json::instant(&mut out, at);
    json::text_field(&mut out, "datacontenttype", "application/json");
    json::field(&mut out, "data");
    data(&mut out);
    out.push_str("}}");
    out
}

fn rollout(out: &mut String, status: &Status<'_>, stage: &str, config_version: u64, last_failure: Option<&InstallEvent>) {
    let release = status.release;
    json::open(out, "product");
    json::text(out, release.product.as_str());
    let fields = [
        ("cohort", release.cohort.as_str()),
        ("release", release.id.as_str()),
        ("state", release.rollout.state.as_str()),
        ("stage", stage),
        ("reason", release.rollout.reason.as_str()),
    ];
    for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
        json::text_field(out, name, value);
    }
    let counted = release.rollout.evidence.stage;
    let numbers = [
        ("stage_number", u64::from(release.rollout.stage_index) + 1),
        ("attempted", counted.attempted),
        ("succeeded", counted.succeeded),
        ("failed", counted.failed),
        ("config_version", config_version),
    ];
    for (name, value) in numbers {
        json::field(out, name);
        json::number(out, value);
    }
    write_status(out, status);
    if let Some(held) = &status.held {
        json::field(out, "held");
        json::open(out, "cause");
        json::text(out, held.cause.as_str());
        json::text_field(out, "message", &held.message);
        out.push('}');
    }
    if let Some(InstallEvent { device, code, message, .. }) = last_failure {
        json::field(out, "last_failure");
        json::open(out, "device");
        json::text(out, device);
        json::text_field(out, "code", code);
        json::text_field(out, "message", message);
        out.push('}');
    }
}

fn write_status(out: &mut String, status: &Status<'_>) {
    json::field(out, "status");
    json::open(out, "state");
    json::text(out, status.state().as_str());
    json::text_field(out, "cause", status.cause().as_str());
    json::field(out, "offered");
    out.push_str(if status.is_offered() { "true" } else { "false" });
    if let Some((action, command)) = status.action().zip(status.command()) {
        json::text_field(out, "action", action.as_str());
        json::text_field(out, "command", &command);
    }
    json::text_field(out, "message", &status.to_string());
    out.push('}');
}

/// One human-readable line.
fn summary(event: RolloutEvent, status: &Status<'_>, stage: &str, last_failure: Option<&InstallEvent>) -> String {
    let release = status.release;
    let mut summary = format!("{} {}: {} {}", release.product, release.cohort, release.id, event.summary());
    if !stage.is_empty() && event != RolloutEvent::Completed {
        summary.push_str(&format!(", stage {stage}"));
    }
    let reason = &release.rollout.reason;
    if !reason.is_empty() {
        summary.push_str(&format!(" ({reason})"));
    }
    if let (RolloutEvent::Failed, Some(Withdrawal::Rollback { is_halted, .. })) = (event, Withdrawal::of(&release.rollout)) {
        summary.push_str(if is_halted { "; its rollback has halted" } else { "; its devices are being rolled back" });
    }
    if event == RolloutEvent::Failed && status.has(Cause::SliceStopped) && !release.rollout.gate_failed {
        summary.push_str(&format!(", for one slice only. {status}"));
    }
    if let Some(held) = &status.held {
        summary.push_str(&format!("; {held}"));
    }
    if let Some(InstallEvent { device, code, message, .. }) = last_failure {
        let details: Vec<&str> = [code, message].into_iter().map(String::as_str).filter(|text| !text.is_empty()).collect();
        summary.push_str(&format!(
            "; {device} said last: {}",
            if details.is_empty() { "nothing".to_owned() } else { details.join(": ") }
        ));
    }
    summary
}

#[cfg(test)]
mod tests {
    use tidegate_model::{Rollout, RolloutState};

    use super::*;
    use crate::fixtures::{release, statuses};

    #[test]
    fn a_message_about_a_held_rollout_has_the_cause() {
        let held = Some(tidegate_model::Held::new(tidegate_model::HeldCause::NoOffers, "0 of 3 were offered it"));
        let release = release(Rollout { state: RolloutState::Active, held, ..Rollout::draft() });
        let statuses = statuses();
        let status = statuses.of(&release, None);
        let mut data = String::new();
        rollout(&mut data, &status, "canary", 7, None);
        assert!(data.ends_with(r#","held":{"cause":"NO_OFFERS","message":"0 of 3 were offered it"}"#), "{data}");
        assert!(data.contains(r#""status":{"state":"BLOCKED","cause":"NOT_UPLOADED","offered":false,"#), "{data}");
        let text = summary(RolloutEvent::Held, &status, "canary", None);
        assert!(text.ends_with(", stage canary; NO_OFFERS: 0 of 3 were offered it"), "{text}");
    }

    #[test]
    fn a_message_about_a_failure_says_whether_devices_are_rolled_back() {
        for (is_halted, end) in [(false, "; its devices are being rolled back"), (true, "; its rollback has halted")] {
            let mut rollout = Rollout { state: RolloutState::RolledBack, gate_failed: true, ..Rollout::draft() };
            Withdrawal::Rollback { since: Timestamp::from_millis(1), is_halted }.write(&mut rollout);
            let text = summary(RolloutEvent::Failed, &statuses().of(&release(rollout), None), "canary", None);
            assert!(text.ends_with(end), "{text}");
        }
    }
}
