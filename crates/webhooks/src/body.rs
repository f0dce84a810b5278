//! What a message says: a CloudEvent in JSON, or a line of text.

use tidegate_check::json_writer as json;
use tidegate_model::{Release, Timestamp};
use tidegate_platform::escape;

use crate::file::{DEVICE_EVENTS, Format, Webhook};
use crate::news::RolloutNews;

/// Who says it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Name of the cluster.
    pub cluster: String,
    /// Its epoch: after a restore the same numbers mean something else.
    pub epoch: u64,
}

/// What a device last told of a release that failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastFailure {
    /// The device.
    pub device: String,
    /// Its code.
    pub code: String,
    /// Its words.
    pub message: String,
}

/// A message, ready to be signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The same whenever it is sent, so that a receiver can tell a repetition.
    pub id: String,
    /// What it is about, in a word.
    pub kind: &'static str,
    /// Release or products that it is about.
    pub subject: String,
    /// When it happened.
    pub at: Timestamp,
    /// As it is sent.
    pub body: String,
}

impl Message {
    /// Tells what happened to a rollout with the entry that made `config_version`.
    #[must_use]
    pub fn of_rollout(
        webhook: &Webhook,
        source: &Source,
        news: RolloutNews,
        (release, stage): (&Release, &str),
        (config_version, at): (u64, Timestamp),
        last_failure: Option<&LastFailure>,
    ) -> Self {
        let id = format!("{}-{config_version}-{}", source.epoch, release.id);
        let words = escape::chat_line(&words(news, release, stage, last_failure));
        let body = match webhook.format {
            Format::Text => text(&words),
            Format::CloudEvent => event(source, &id, news.as_str(), release.id.as_str(), at, |out| {
                rollout(out, release, stage, config_version, last_failure);
                json::field(out, "text");
                json::text(out, &words);
            }),
        };
        Self { id, kind: news.as_str(), subject: release.id.to_string(), at, body }
    }

    /// Hands on what devices reported: `events` are JSON objects, the first at `first`, the last at `last`.
    #[must_use]
    pub fn of_devices(webhook: &Webhook, source: &Source, (first, last): (u64, u64), at: Timestamp, events: &[String]) -> Self {
        let id = format!("{}-events-{first}-{last}", source.epoch);
        let body = match webhook.format {
            Format::Text => text(&format!("devices sent {} reports", events.len())),
            Format::CloudEvent => event(source, &id, DEVICE_EVENTS, "devices", at, |out| {
                json::open(out, "events");
                json::list(out, events, |out, event| out.push_str(event));
            }),
        };
        Self { id, kind: DEVICE_EVENTS, subject: "devices".to_owned(), at, body }
    }
}

fn text(words: &str) -> String {
    let mut out = String::new();
    json::open(&mut out, "text");
    json::text(&mut out, words);
    out.push('}');
    out
}

/// A CloudEvent; `data` writes an object without its closing brace.
fn event(source: &Source, id: &str, kind: &str, subject: &str, at: Timestamp, data: impl FnOnce(&mut String)) -> String {
    let mut out = String::new();
    json::open(&mut out, "specversion");
    json::text(&mut out, "1.0");
    let fields = [("id", id), ("source", &format!("tidegate/{}", source.cluster)), ("type", kind), ("subject", subject)];
    for (name, value) in fields {
        json::field(&mut out, name);
        json::text(&mut out, value);
    }
    json::field(&mut out, "time");
    json::instant(&mut out, at);
    json::field(&mut out, "datacontenttype");
    json::text(&mut out, "application/json");
    json::field(&mut out, "data");
    data(&mut out);
    out.push_str("}}");
    out
}

fn rollout(out: &mut String, release: &Release, stage: &str, config_version: u64, last_failure: Option<&LastFailure>) {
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
        json::field(out, name);
        json::text(out, value);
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
    if let Some(LastFailure { device, code, message }) = last_failure {
        json::field(out, "last_failure");
        json::open(out, "device");
        json::text(out, device);
        json::field(out, "code");
        json::text(out, code);
        json::field(out, "message");
        json::text(out, message);
        out.push('}');
    }
}

/// One line for people.
fn words(news: RolloutNews, release: &Release, stage: &str, last_failure: Option<&LastFailure>) -> String {
    let mut words = format!("{} {}: {} {}", release.product, release.cohort, release.id, news.words());
    if !stage.is_empty() && news != RolloutNews::Completed {
        words.push_str(&format!(", stage {stage}"));
    }
    let reason = &release.rollout.reason;
    if !reason.is_empty() {
        words.push_str(&format!(" ({reason})"));
    }
    if let Some(LastFailure { device, code, message }) = last_failure {
        let told: Vec<&str> = [code, message].into_iter().map(String::as_str).filter(|text| !text.is_empty()).collect();
        words
            .push_str(&format!("; {device} said last: {}", if told.is_empty() { "nothing".to_owned() } else { told.join(": ") }));
    }
    words
}
