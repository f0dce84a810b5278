//! The JSON messages of checks and install events.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Identifies installed or offered software.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Id of the release; none if an override names a bundle only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Id of the bundle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bundle: Option<String>,
    /// Software version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl Target {
    /// The release id, else the bundle id. `None` for software that the cluster does not know.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        self.release.as_deref().or(self.bundle.as_deref())
    }

    /// A name for display.
    #[must_use]
    pub fn name(&self) -> &str {
        self.key().or(self.version.as_deref()).unwrap_or("unknown")
    }
}

/// A file of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Artifact {
    /// Its name; never part of a path.
    pub name: String,
    /// Bytes.
    pub size: u64,
    /// 64 hexadecimal digits.
    pub sha256: String,
    /// For a delta, the SHA-256 of its base file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_sha256: Option<String>,
    /// Download URL, possibly relative to the upstream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The platform that it is built for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
}

impl Artifact {
    /// Whether its URL is that of a file that a cluster hosts.
    #[must_use]
    pub fn is_hosted(&self) -> bool {
        self.url.as_ref().is_some_and(|url| url.ends_with(&self.hosted_path()))
    }

    /// Its path below the URL of an upstream that hosts it.
    #[must_use]
    pub fn hosted_path(&self) -> String {
        format!("{}{}", tidegate_model::PAYLOADS, self.sha256)
    }
}

/// A check request.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CheckRequest {
    /// Id of the product.
    pub product: String,
    /// Device key.
    pub device: String,
    /// What the device runs.
    #[serde(flatten)]
    pub runs: Target,
    /// Attributes of the device.
    pub attributes: BTreeMap<String, String>,
    /// Tags of the device.
    pub tags: Vec<String>,
    /// `background` or `interactive`.
    pub mode: &'static str,
    /// Release that is on disk and about to be installed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending: Option<String>,
    /// The numbers of the running service. Older servers ignore them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub metrics: BTreeMap<&'static str, f64>,
}

/// The fields of a check response that the agent uses. Unknown fields are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct CheckResponse {
    /// Whether the device may install the target.
    pub eligible: bool,
    /// A stable code.
    pub reason: String,
    /// See [`Target::release`].
    pub target_release: Option<String>,
    /// See [`Target::bundle`].
    pub target_bundle: Option<String>,
    /// See [`Target::version`].
    pub version: Option<String>,
    /// Files of the target.
    #[serde(default)]
    pub artifacts: Vec<Artifact>,
    /// `auto`, `ask` or `info`.
    pub install_mode: Option<String>,
    /// Whether the installed version must not run again once the target has started.
    #[serde(default)]
    pub no_rollback: bool,
    /// Seconds until the next check, with jitter.
    #[serde(default)]
    pub retry_after_s: u64,
    /// Earliest time at which the device may become eligible without a configuration change.
    pub next_eligible_at: Option<String>,
    /// What the device may download before its maintenance window opens.
    #[serde(default)]
    pub download: Option<EarlyDownload>,
}

/// Software to download, but not to install.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct EarlyDownload {
    #[serde(flatten)]
    target: Target,
    files: Vec<Artifact>,
}

impl CheckResponse {
    /// The early download as a response that names its software and is not eligible.
    #[must_use]
    pub fn early(&self) -> Option<Self> {
        let EarlyDownload { target: Target { release, bundle, version }, files } = self.download.clone()?;
        Some(Self { eligible: false, target_release: release, target_bundle: bundle, version, artifacts: files, ..self.clone() })
    }

    /// The software that the response names.
    #[must_use]
    pub fn target(&self) -> Option<Target> {
        let target =
            Target { release: self.target_release.clone(), bundle: self.target_bundle.clone(), version: self.version.clone() };
        target.key().is_some().then_some(target)
    }

    /// [`CheckResponse::next_eligible_at`] in milliseconds since the Unix epoch.
    #[must_use]
    pub fn next_eligible_ms(&self) -> Option<i64> {
        self.next_eligible_at.as_ref()?.parse::<jiff::Timestamp>().ok().map(|at| at.as_millisecond())
    }
}

/// The kind of an install event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A download has begun.
    Downloading,
    /// The installation has begun.
    Installing,
    /// The device reboots for it.
    Rebooting,
    /// It runs, and is healthy.
    Succeeded,
    /// The update failed.
    Failed,
    /// The device rolled back to its previous version.
    RolledBackLocally,
    /// The user or the installer postponed the update.
    Deferred,
    /// The heartbeat of older agents, which may still be queued in their state file.
    Running,
    /// The installed version crashed.
    Crashed,
}

/// A queued install event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Stable across restarts, for deduplication.
    pub event_id: String,
    /// What happened.
    pub kind: Kind,
    /// The software concerned.
    #[serde(flatten)]
    pub target: Target,
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// Code of a failure.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub code: String,
    /// Human-readable detail.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Uptime since the previous [`Kind::Running`] event.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub run_minutes: u32,
}

/// The step of an update that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The file did not arrive, or did not fit the disk.
    Download,
    /// The agent has refused the offer or its file.
    Verify,
    /// The installer has failed.
    Install,
    /// The new version did not start.
    Boot,
    /// It started, and then crashed or failed its probes.
    Health,
}

impl Event {
    /// The phase of a failure. The queue on disk has only the code, so the phase follows from that.
    pub fn phase(&self) -> Option<Phase> {
        matches!(self.kind, Kind::Failed | Kind::RolledBackLocally).then(|| match self.code.as_str() {
            "DOWNLOAD_FAILED" | "DISK_FULL" | "DISK_FAILED" => Phase::Download,
            "INSTALL_FAILED" | "INSTALL_TIMEOUT" | "INTERRUPTED" => Phase::Install,
            "EXEC_FAILED" | "NOT_CONFIRMED" => Phase::Boot,
            "CRASHED" | "UNHEALTHY" | "SUPERSEDED" => Phase::Health,
            _ => Phase::Verify,
        })
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_zero(minutes: &u32) -> bool {
    *minutes == 0
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_server_parses_our_check_request() {
        let request = CheckRequest {
            product: "os".to_owned(),
            device: "dev-1".to_owned(),
            runs: Target { release: Some("r1".to_owned()), bundle: Some("b1".to_owned()), version: Some("1.0".to_owned()) },
            attributes: [("model".to_owned(), "kelp".to_owned())].into(),
            tags: vec!["canary".to_owned()],
            mode: "interactive",
            pending: Some("r2".to_owned()),
            metrics: [("load", 0.5)].into(),
        };
        let read = tidegate_check::request_from_json(&serde_json::to_vec(&request).unwrap()).unwrap();
        assert_eq!((read.product, read.device, read.tags), (request.product, Some(request.device), request.tags));
        assert_eq!((read.release, read.bundle, read.version), (request.runs.release, request.runs.bundle, request.runs.version));
        assert_eq!((read.mode, read.pending), (tidegate_check::Mode::Interactive, request.pending));
        assert_eq!(read.attributes[..1], request.attributes.into_iter().collect::<Vec<_>>());
        let attributes = read.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        assert_eq!(Vec::from_iter(tidegate_model::metrics::read(attributes)), [("load", 500_000)]);
    }

    #[test]
    fn we_parse_the_servers_check_response() {
        let artifacts = [tidegate_model::Artifact {
            name: "app".to_owned(),
            size: 3,
            sha256: "00".repeat(32),
            base_sha256: None,
            url: Some("/app".to_owned()),
            digests: Default::default(),
            signature: None,
            platform: None,
        }];
        let sent = tidegate_check::CheckResponse {
            eligible: true,
            reason: tidegate_eligibility::Reason::OfferLatest,
            target_release: Some("r2"),
            target_bundle: Some("b2"),
            version: Some("2.0"),
            artifacts: &artifacts,
            urgency: Some("normal"),
            install_mode: Some("auto"),
            source: Some("release"),
            notes: "",
            deadline: None,
            no_rollback: true,
            download: None,
            config_version: 7,
            epoch: 1,
            staleness_ms: Some(3),
            node: "1",
            retry_after_s: 300,
            next_eligible_at: Some(tidegate_model::Timestamp::from_millis(1_000)),
            expires_at: None,
            nonce: None,
            hypothetical: false,
            trace: Vec::new(),
        };
        let response: CheckResponse = serde_json::from_str(&sent.to_json()).unwrap();
        let [release, bundle, version] = ["r2", "b2", "2.0"].map(|text| Some(text.to_owned()));
        assert_eq!(response.target(), Some(Target { release, bundle, version }));
        assert_eq!(
            (response.eligible, response.reason.as_str(), response.install_mode.as_deref()),
            (true, "OFFER_LATEST", Some("auto"))
        );
        assert_eq!((response.next_eligible_ms(), response.retry_after_s, response.no_rollback), (Some(1_000), 300, true));
        assert_eq!((response.artifacts[0].size, response.artifacts[0].url.as_deref()), (3, Some("/app")));
        let nothing =
            tidegate_check::CheckResponse { target_release: None, target_bundle: None, version: None, artifacts: &[], ..sent };
        assert_eq!(serde_json::from_str::<CheckResponse>(&nothing.to_json()).unwrap().target(), None);
    }

    #[test]
    fn only_a_failure_has_a_phase() {
        let phase = |kind, code: &str| {
            let (event_id, code, message) = (String::new(), code.to_owned(), String::new());
            Event { event_id, kind, target: Target::default(), at_ms: 0, code, message, run_minutes: 0 }.phase()
        };
        assert_eq!(phase(Kind::Failed, "DISK_FULL"), Some(Phase::Download));
        assert_eq!(phase(Kind::Failed, "WRONG_DIGEST"), Some(Phase::Verify));
        assert_eq!(phase(Kind::Failed, "INSTALL_TIMEOUT"), Some(Phase::Install));
        assert_eq!(phase(Kind::RolledBackLocally, "NOT_CONFIRMED"), Some(Phase::Boot));
        assert_eq!(phase(Kind::RolledBackLocally, "CRASHED"), Some(Phase::Health));
        assert_eq!(phase(Kind::Deferred, "OPTED_OUT"), None);
    }

    #[test]
    fn an_event_is_written_as_the_cluster_reads_it() {
        let target = Target { release: Some("r2".to_owned()), ..Target::default() };
        let (code, message) = ("X".to_owned(), String::new());
        let event =
            Event { event_id: "a-1".to_owned(), kind: Kind::RolledBackLocally, target, at_ms: 5, code, message, run_minutes: 0 };
        let text = r#"{"event_id":"a-1","kind":"rolled_back_locally","release":"r2","at_ms":5,"code":"X"}"#;
        assert_eq!(serde_json::to_string(&event).unwrap(), text);
        assert_eq!(serde_json::from_str::<Event>(text).unwrap(), event);
    }
}
