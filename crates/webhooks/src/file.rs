//! The webhook configuration file: TOML, the same on every node. It holds secrets, so it is stored like the node's keys.

use std::path::{Path, PathBuf};

use http::Uri;
use ipnet::IpNet;
use serde::Deserialize;
use tidegate_http::hosts_file::{self, FileError};
use tidegate_http::{Guard, Url};
use tidegate_platform::Vfs;

use crate::event::RolloutEvent;
use crate::findings::FleetEvent;
use crate::signature::Secret;

/// Maximum number of webhooks.
const WEBHOOKS_MAX: usize = 100;
const FLEET_EVENTS: &str = "fleet.*";
/// The event type for batches of install events.
pub(crate) const DEVICE_EVENTS: &str = "device.events";
/// The event with the head of the audit chain.
pub(crate) const AUDIT_HEAD: &str = "audit.head";

/// All webhooks of a node.
#[derive(Clone, Debug, Default)]
pub struct Webhooks {
    /// Non-public networks that webhooks may reach.
    pub allow: Vec<IpNet>,
    /// PEM file of trusted CAs; by default the system's.
    pub ca: Option<PathBuf>,
    /// Their ids are unique.
    pub webhooks: Vec<Webhook>,
}

/// A receiver and its subscriptions.
#[derive(Clone, Debug)]
pub struct Webhook {
    /// Its name; the key of its stored delivery position.
    pub id: String,
    /// Scheme, host and port of the receiver. The rest of its URL may be secret.
    pub origin: Uri,
    /// Subscribed rollout events.
    pub events: Vec<RolloutEvent>,
    /// Subscribed events about devices that need attention.
    pub fleet_events: Vec<FleetEvent>,
    /// Whether it subscribes to install events.
    pub has_device_events: bool,
    /// Whether it receives the head of the audit chain.
    pub has_audit_head: bool,
    /// Restricts events to this product.
    pub product: Option<String>,
    /// The message format.
    pub format: Format,
    pub(crate) endpoint: Url,
    pub(crate) secret: Secret,
}

/// The format of a message body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// A CloudEvent.
    #[default]
    CloudEvent,
    /// A line of text for chat systems.
    Text,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawFile {
    #[serde(default)]
    allow: Vec<String>,
    ca: Option<PathBuf>,
    #[serde(default, rename = "webhook")]
    webhooks: Vec<RawWebhook>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawWebhook {
    id: String,
    url: String,
    secret: String,
    events: Option<Vec<String>>,
    product: Option<String>,
    #[serde(default)]
    format: Format,
}

impl Webhooks {
    /// Reads a file.
    ///
    /// # Errors
    /// It is unreadable or invalid.
    pub fn read(vfs: &dyn Vfs, path: &Path) -> Result<Self, FileError> {
        Self::parse(&path.display().to_string(), &hosts_file::read(vfs, path)?)
    }

    /// Parses a file; `name` appears in errors.
    ///
    /// # Errors
    /// It is invalid.
    pub fn parse(name: &str, text: &str) -> Result<Self, FileError> {
        let raw: RawFile = hosts_file::parse(name, text)?;
        let failed = |rule: String| FileError { place: name.to_owned(), rule };
        let allow = Guard::parse(&raw.allow).map_err(failed)?.allowed;
        if raw.webhooks.len() > WEBHOOKS_MAX {
            return Err(failed(format!("{} webhooks must be <= {WEBHOOKS_MAX}", raw.webhooks.len())));
        }
        let mut webhooks: Vec<Webhook> = Vec::new();
        for one in raw.webhooks {
            let place = format!("{name}: webhook {:?}", one.id);
            let webhook = webhook(one).map_err(|rule| FileError { place: place.clone(), rule })?;
            if webhooks.iter().any(|other| other.id == webhook.id) {
                return Err(FileError { place, rule: "id: must be unique".to_owned() });
            }
            webhooks.push(webhook);
        }
        Ok(Self { allow, ca: raw.ca, webhooks })
    }
}

fn webhook(raw: RawWebhook) -> Result<Webhook, String> {
    let RawWebhook { id, url, secret, events, product, format } = raw;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if id.is_empty() || id.len() > 64 || !id.chars().all(is_plain) {
        return Err("id: must have 1 to 64 letters, digits, dots, dashes and underscores".to_owned());
    }
    let invalid = "url: must be like https://hooks.example.com/tidegate";
    let endpoint: Url = url.trim().parse().map_err(|_| invalid)?;
    let origin = endpoint.origin().parse().map_err(|_| invalid)?;
    let secret = Secret::parse(&secret)
        .ok_or("secret: must be whsec_ and 24 to 64 bytes in base64, as in: echo whsec_$(openssl rand -base64 32)")?;
    let has = |wanted: &str| events.iter().flatten().any(|name| name == wanted);
    let (has_audit_head, has_device_events) = (has(AUDIT_HEAD), has(DEVICE_EVENTS));
    let is_subscribed = |event: &FleetEvent| events.is_none() || has(FLEET_EVENTS) || has(event.as_str());
    let fleet_events = FleetEvent::ALL.into_iter().filter(is_subscribed).collect();
    let events = subscriptions(events.as_deref())?;
    Ok(Webhook { id, origin, endpoint, events, fleet_events, has_audit_head, has_device_events, product, format, secret })
}

/// The subscribed events; by default all rollout events.
fn subscriptions(names: Option<&[String]>) -> Result<Vec<RolloutEvent>, String> {
    let Some(names) = names else { return Ok(RolloutEvent::ALL.into()) };
    let mut events = Vec::new();
    for name in names {
        match name.as_str() {
            "rollout.*" => events.extend(RolloutEvent::ALL),
            AUDIT_HEAD | DEVICE_EVENTS | FLEET_EVENTS => {}
            name if FleetEvent::parse(name).is_some() => {}
            name => match RolloutEvent::parse(name) {
                Some(found) => events.push(found),
                None => {
                    let known = RolloutEvent::ALL.map(RolloutEvent::as_str).join(", ");
                    let fleet = FleetEvent::ALL.map(FleetEvent::as_str).join(", ");
                    return Err(format!(
                        "events: {name:?} must be one of rollout.*, {known}, {FLEET_EVENTS}, {fleet}, {DEVICE_EVENTS}, {AUDIT_HEAD}"
                    ));
                }
            },
        }
    }
    if names.is_empty() {
        return Err("events: must name at least one".to_owned());
    }
    Ok(events)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

    fn refused(text: &str) -> String {
        Webhooks::parse("hooks.toml", &text.replace("SECRET", SECRET)).unwrap_err().to_string()
    }

    #[test]
    fn bom_crlf_and_padding_are_accepted() {
        let text = format!(
            "\u{feff}allow = [\"10.1.0.0/16\", \"::1\"]\r\n\r\n[[webhook]]\r\nid = \"ops\"\r\nurl = \" https://me:hunter2@hooks.example.com/x \"\r\nsecret = \"{SECRET}\"\r\n[[webhook]]\r\nid = \"chat\"\r\nurl = \"http://10.1.2.3:8080\"\r\nsecret = \"{SECRET}\"\r\nevents = [\"rollout.failed\", \"device.events\"]\r\nformat = \"text\"\r\n"
        );
        let read = Webhooks::parse("hooks.toml", &text).unwrap();
        assert!(!format!("{read:?}").contains("hunter2"));
        assert_eq!(read.allow.len(), 2);
        let [ops, chat] = &read.webhooks[..] else { panic!("two webhooks") };
        assert_eq!((ops.origin.host(), ops.events.len(), ops.has_device_events), (Some("hooks.example.com"), 10, false));
        assert_eq!((&chat.events[..], chat.has_device_events, chat.format), (&[RolloutEvent::Failed][..], true, Format::Text));
        assert!(Webhooks::parse("hooks.toml", "").unwrap().webhooks.is_empty());
    }

    #[test]
    fn errors_name_the_line_or_webhook() {
        let hook = "[[webhook]]\nid = \"a\"\nurl = \"https://h.example\"\nsecret = \"SECRET\"\n";
        for (text, message) in [
            (
                "allow = [\"10.0.0.0/33\"]",
                "hooks.toml: allow: \"10.0.0.0/33\" must be an address or a network such as 10.1.0.0/16",
            ),
            (&format!("{hook}{hook}")[..], "hooks.toml: webhook \"a\": id: must be unique"),
            (&hook.replace("https://", "ftp://")[..], "hooks.toml: webhook \"a\": url: must be like "),
            (&hook.replace("https://", "https://me:pw/@")[..], "hooks.toml: webhook \"a\": url: "),
            (&hook.replace("SECRET", "hunter2")[..], "hooks.toml: webhook \"a\": secret: must be whsec_ and "),
            (
                &format!("{hook}events = [\"rollout.fail\"]")[..],
                "hooks.toml: webhook \"a\": events: \"rollout.fail\" must be one of ",
            ),
            (&format!("{hook}evnts = []")[..], "hooks.toml:5: unknown field `evnts`"),
            ("\n[[webhook]\n", "hooks.toml:2: "),
        ] {
            let refused = refused(text);
            assert!(refused.starts_with(message), "{refused}");
        }
        assert!(!refused(&hook.replace("SECRET", "hunter2")).contains("hunter2"), "a secret is never shown");
    }
}
