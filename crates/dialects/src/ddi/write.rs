//! DDI response bodies. They are deterministic, so that all nodes produce the same ETag.

use std::fmt::Write as _;

use serde_json::{Value, json};
use tidegate_check::{json_writer, path_segment};
use tidegate_model::platform::parameter;
use tidegate_model::{Artifact, PAYLOADS, Protocol};

use super::action::open;
use super::{DdiAction, DdiActionState as State, DdiDevice, Deployment, ZEPHYR_DOWNLOAD};
use crate::usable;

/// Range of the poll interval, in seconds.
const SLEEP_S: std::ops::RangeInclusive<u64> = tidegate_model::Product::DDI_SLEEP_MIN.as_millis() / 1_000..=86_399;
/// Enough for a poll with one link.
const POLL_BYTES: usize = 256;

/// Builds the URLs of a device's resources.
#[derive(Clone, Copy, Debug)]
pub struct Links<'a> {
    /// Scheme, host and the device's own path.
    pub base: &'a str,
    /// Whether that host serves files only at `/v1/payloads/SHA256`.
    pub is_old_edge: bool,
}

impl Links<'_> {
    /// The URL of a file.
    #[must_use]
    pub fn download(self, file: &Artifact) -> String {
        let unnamed = self.host_of(file).filter(|_| self.is_old_edge).map(|host| format!("{host}{PAYLOADS}{}", file.sha256));
        unnamed.or_else(|| file.url.clone()).unwrap_or_default()
    }

    /// The link for clients without TLS, and for Zephyr. That reads no other link, keeps only its path in a short buffer, and follows
    /// no redirect.
    fn download_http(self, file: &Artifact) -> Option<String> {
        let starts_with = |text: &str, start: &str| text.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start));
        let Some(host) = self.host_of(file) else { return file.url.clone().filter(|url| starts_with(url, "http://")) };
        let is_default = !self.is_old_edge && starts_with(&self.base[host.len()..], "/default/");
        let path = if is_default { ZEPHYR_DOWNLOAD.path.trim_end_matches("{sha256}") } else { PAYLOADS };
        Some(format!("{host}{path}{}", file.sha256))
    }

    /// The base URL of a file that this server hosts.
    fn host_of(self, file: &Artifact) -> Option<&str> {
        let (host, _) = file.url.as_deref()?.split_once(&format!("{PAYLOADS}{}", file.sha256))?;
        self.base.starts_with(host).then_some(host)
    }

    fn to(self, rest: &str) -> Value {
        json!({"href": format!("{}/{rest}", self.base)})
    }
}

/// The part of an action's URL after the name of the resource.
fn action_path(action: &DdiAction) -> String {
    format!("/{}?c={}", action.id, cache_buster(action))
}

/// Cache buster: an FNV-1a hash of the action's content.
fn cache_buster(action: &DdiAction) -> i32 {
    let bytes = [action.release.as_bytes(), &[0], action.bundle.as_bytes()].concat();
    let hash = bytes.iter().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
    hash.cast_signed()
}

/// The response to a poll.
#[must_use]
pub fn poll(device: &DdiDevice, links: Links<'_>, sleep_s: u64) -> String {
    // Polls are most requests, and a tree of JSON values costs more than the decision.
    let mut body = String::with_capacity(POLL_BYTES);
    let sleep = sleep_s.clamp(*SLEEP_S.start(), *SLEEP_S.end());
    write!(body, r#"{{"config":{{"polling":{{"sleep":"{:02}:{:02}:{:02}"}}}}"#, sleep / 3_600, sleep / 60 % 60, sleep % 60)
        .expect("writing to a string cannot fail");
    let mut has_links = false;
    let mut link = |name: &'static str, below: &str| {
        if std::mem::replace(&mut has_links, true) {
            json_writer::field(&mut body, name);
        } else {
            json_writer::field(&mut body, "_links");
            json_writer::open(&mut body, name);
        }
        json_writer::open(&mut body, "href");
        json_writer::text(&mut body, &[links.base, "/", name, below].concat());
        body.push('}');
    };
    if let Some(action) = open(device) {
        match action.state() {
            State::Canceling => link("cancelAction", &format!("/{}", action.id)),
            State::Unconfirmed => link("confirmationBase", &action_path(action)),
            _ => link("deploymentBase", &action_path(action)),
        }
    }
    if !device.has_told {
        link("configData", "");
    }
    if let Some(installed) = device.installed.as_ref().filter(|action| !action.bundle.is_empty()) {
        link("installedBase", &format!("/{}", installed.id));
    }
    body.push_str(if has_links { "}}" } else { "}" });
    body
}

/// Describes an action, with up to `messages` of the device's feedback messages.
#[must_use]
pub fn action_body(deployment: &Deployment, links: Links<'_>, messages: usize) -> String {
    let action = &deployment.action;
    let chunks = chunks(deployment, links);
    let deployment = match deployment.may_install {
        true => json!({"download": "forced", "update": "forced", "chunks": chunks}),
        false => json!({"download": "forced", "update": "skip", "maintenanceWindow": "unavailable", "chunks": chunks}),
    };
    let kind = if action.state() == State::Unconfirmed { "confirmation" } else { "deployment" };
    let mut body = json!({"id": action.id.to_string(), kind: deployment});
    if messages > 0 {
        let newest: Vec<&String> = action.messages.iter().rev().take(messages).collect();
        body["actionHistory"] = json!({"status": status(action), "messages": newest});
    }
    body.to_string()
}

/// hawkBit's name for the action's state.
fn status(action: &DdiAction) -> &'static str {
    match action.state() {
        State::Unconfirmed => "WAIT_FOR_CONFIRMATION",
        State::Retrieved => "RETRIEVED",
        State::Downloading => "DOWNLOAD",
        State::Downloaded => "DOWNLOADED",
        State::Canceling => "CANCELING",
        State::Finished => "FINISHED",
        State::Failed => "ERROR",
        State::Canceled => "CANCELED",
        State::Offered | State::Installing | State::Unspecified => "RUNNING",
    }
}

/// One chunk per imported software module; otherwise one for all files.
fn chunks(deployment: &Deployment, links: Links<'_>) -> Value {
    let action = &deployment.action;
    let name = if action.release.is_empty() { &action.bundle } else { &action.release };
    // Zephyr's client accepts no other part.
    let default = ["bApp", name, &deployment.version];
    let mut modules: Vec<([&str; 3], Vec<Value>)> = Vec::new();
    for file in usable(deployment.artifacts(), Protocol::Ddi) {
        let own = [parameter::PART, parameter::MODULE, parameter::MODULE_VERSION].map(|name| file.parameter(name));
        let (module, file) = (std::array::from_fn(|at| own[at].unwrap_or(default[at])), artifact_json(file, links, deployment));
        match modules.iter_mut().find(|(other, _)| *other == module) {
            Some((_, files)) => files.push(file),
            None => modules.push((module, vec![file])),
        }
    }
    if modules.is_empty() {
        modules.push((default, Vec::new()));
    }
    modules
        .iter()
        .map(|([part, name, version], files)| json!({"part": part, "version": version, "name": name, "artifacts": files}))
        .collect()
}

/// The files that DDI clients can install, which excludes deltas.
#[must_use]
pub fn artifacts(deployment: &Deployment, links: Links<'_>) -> Value {
    usable(deployment.artifacts(), Protocol::Ddi).map(|artifact| artifact_json(artifact, links, deployment)).collect()
}

fn artifact_json(artifact: &Artifact, links: Links<'_>, deployment: &Deployment) -> Value {
    let action = deployment.action.id;
    let mut hrefs = json!({"download": {"href": links.download(artifact)}});
    // Zephyr's client ignores `update: skip`, and cannot install without this link.
    if let Some(url) = links.download_http(artifact).filter(|_| deployment.may_install) {
        hrefs["download-http"] = json!({"href": url});
    }
    hrefs["md5sum"] = links.to(&format!("softwaremodules/{action}/artifacts/{}.MD5SUM", path_segment(&artifact.name)));
    let digests = &artifact.digests;
    json!({
        "filename": artifact.file_name(),
        "size": artifact.size,
        "hashes": {"sha1": digests.sha1, "md5": digests.md5, "sha256": artifact.sha256},
        "_links": hrefs,
    })
}

/// The body of `cancelAction`.
#[must_use]
pub fn cancel(id: u32) -> String {
    json!({"id": id.to_string(), "cancelAction": {"stopId": id.to_string()}}).to_string()
}

/// The auto-confirmation status, with a link to any unconfirmed action.
#[must_use]
pub fn auto_confirm(device: &DdiDevice, links: Links<'_>) -> String {
    let mut body = match &device.auto_confirm {
        Some(auto) => json!({
            "autoConfirm": {"active": true, "initiator": auto.initiator, "remark": auto.remark, "activatedAt": auto.since_ms},
            "_links": {"deactivateAutoConfirm": links.to("confirmationBase/deactivateAutoConfirm")},
        }),
        None => json!({
            "autoConfirm": {"active": false},
            "_links": {"activateAutoConfirm": links.to("confirmationBase/activateAutoConfirm")},
        }),
    };
    if let Some(action) = open(device).filter(|action| action.state() == State::Unconfirmed) {
        body["_links"]["confirmationBase"] = links.to(&format!("confirmationBase{}", action_path(action)));
    }
    body.to_string()
}

/// An error body.
#[must_use]
pub fn error(code: &str, message: &str) -> String {
    json!({"exceptionClass": "tidegate", "errorCode": format!("hawkbit.server.error.{code}"), "message": message, "info": {}})
        .to_string()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::super::action::{CurrentOffer, decide};
    use super::*;
    use crate::artifact::testing::{artifact, offer};

    const LINKS: Links<'_> = Links { base: "http://h/p/controller/v1/d", is_old_edge: false };

    fn offered() -> DdiDevice {
        let wanted = CurrentOffer { offer: &offer(&[]), needs_consent: false, has_failed: false, is_retried: false };
        let mut device = DdiDevice::default();
        decide(&mut device, Some(&wanted));
        DdiDevice { has_told: true, ..device }
    }

    fn read(text: &str) -> Value {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn a_poll_links_to_one_thing_to_do() {
        let nothing = read(&poll(&DdiDevice { has_told: true, ..DdiDevice::default() }, LINKS, 5));
        assert_eq!(nothing, json!({"config": {"polling": {"sleep": "00:00:30"}}}));
        let new = read(&poll(&DdiDevice::default(), LINKS, 3_725));
        assert_eq!(
            (&new["config"]["polling"]["sleep"], &new["_links"]["configData"]["href"]),
            (&json!("01:02:05"), &json!("http://h/p/controller/v1/d/configData"))
        );
        let mut device = offered();
        let href = read(&poll(&device, LINKS, 300))["_links"]["deploymentBase"]["href"].as_str().unwrap().to_owned();
        assert!(href.starts_with("http://h/p/controller/v1/d/deploymentBase/1?c="), "{href}");
        device.action.as_mut().unwrap().set_state(State::Canceling);
        let links = read(&poll(&device, LINKS, 300))["_links"].clone();
        assert_eq!(links, json!({"cancelAction": {"href": "http://h/p/controller/v1/d/cancelAction/1"}}));
    }

    #[test]
    fn a_poll_keeps_its_bytes_and_so_its_etag() {
        let installed = Some(DdiAction { id: 7, bundle: "b1".to_owned(), ..DdiAction::default() });
        let body = poll(&DdiDevice { installed, ..DdiDevice::default() }, Links { base: "http://\"h", is_old_edge: false }, 300);
        let links =
            json!({"configData": {"href": "http://\"h/configData"}, "installedBase": {"href": "http://\"h/installedBase/7"}});
        assert_eq!(body, json!({"config": {"polling": {"sleep": "00:05:00"}}, "_links": links}).to_string());
    }

    #[test]
    fn a_deployment_has_what_clients_insist_on() {
        let mut file = artifact();
        file.digests.md5 = Some("900150983cd24fb0d6963f7d28e17f72".to_owned());
        file.url = Some("http://dl.example/a.swu".to_owned());
        let (device, files) = (offered(), [file, artifact()]);
        let body = read(&action_body(&Deployment::offered(device.action.as_ref().unwrap(), &offer(&files)).unwrap(), LINKS, 0));
        assert_eq!((&body["id"], &body["deployment"]["update"]), (&json!("1"), &json!("forced")));
        let chunk = &body["deployment"]["chunks"][0];
        assert_eq!((&chunk["part"], &chunk["version"], &chunk["name"]), (&json!("bApp"), &json!("2.0.0"), &json!("r2")));
        assert_eq!(chunk["artifacts"].as_array().unwrap().len(), 1, "the other has no MD5");
        let file = &chunk["artifacts"][0];
        assert_eq!(file["_links"]["download-http"], json!({"href": "http://dl.example/a.swu"}));
        assert_eq!((&file["size"], &file["hashes"]["md5"]), (&json!(3), &json!("900150983cd24fb0d6963f7d28e17f72")));
    }
}
