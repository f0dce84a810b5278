//! The output of `status`, as text or JSON.

use std::fmt;

use serde::Serialize;
use serde_json::{Value, json};

use crate::answer::Target;
use crate::download::Progress;
use crate::folder::{Folder, FolderError};
use crate::state::{Phase, State, Trouble, Update};
use crate::text::harmless;

/// What runs, what is pending, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    /// Whether an agent runs.
    pub agent_runs: bool,
    /// Device key.
    pub device: Option<String>,
    /// What the device runs, if the agent has installed it.
    pub runs: Option<Target>,
    /// The update in progress.
    pub pending: Option<Pending>,
    /// An informational release.
    pub news: Option<Target>,
    /// Reason code of the last response.
    pub reason: Option<String>,
    /// Time of the last response.
    pub answered_at: Option<String>,
    /// Time of the next check.
    pub asks_again_at: Option<String>,
    /// Whether nothing is installed until `opt-in`.
    pub is_opted_out: bool,
    /// Until when nothing is installed.
    pub deferred_until: Option<String>,
    /// Number of queued install events.
    pub events_waiting: usize,
    /// The last error.
    pub error: Option<Value>,
    /// Releases that failed here and are blocked until `approve`.
    pub refused: Vec<String>,
    #[serde(skip)]
    now: i64,
    #[serde(skip)]
    state: Box<State>,
}

/// An update in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Pending {
    /// Its release.
    #[serde(flatten)]
    pub target: Target,
    /// Its state.
    pub is: &'static str,
    /// Bytes downloaded.
    pub bytes: u64,
    /// Bytes of its file.
    pub size: u64,
}

impl Status {
    /// Reads the status from a data directory.
    ///
    /// # Errors
    /// No agent has run there, or I/O failed.
    pub fn read(folder: &Folder, now: i64) -> Result<Self, FolderError> {
        let state = folder.known()?.ok_or_else(|| FolderError::Empty(folder.path().to_owned()))?;
        let pending = state.update.as_ref().map(|update| {
            let progress = folder.file(&update.artifact.sha256).with_extension("from");
            let bytes = match update.phase {
                Phase::Fetching => folder.read_json::<Progress>(&progress).map_or(0, |progress| progress.durable),
                _ => update.artifact.size, // The file is whole in all that follows.
            };
            Pending { target: update.target.clone(), is: word(update, &state), bytes, size: update.artifact.size }
        });
        Ok(Self {
            agent_runs: folder.holder().is_some(),
            device: state.device.clone(),
            runs: state.installed.as_ref().map(|installed| installed.target.clone()),
            pending,
            news: state.asking.news.clone(),
            reason: state.asking.reason.clone(),
            answered_at: state.asking.answered_ms.and_then(instant),
            asks_again_at: instant(state.asking.due_ms.max(now)),
            is_opted_out: folder.wishes().is_opted_out,
            deferred_until: state.person.deferred_until_ms.and_then(instant),
            events_waiting: state.events.len(),
            error: state
                .trouble
                .as_ref()
                .map(|Trouble { code, message, at_ms }| json!({"code": code, "message": message, "at": instant(*at_ms)})),
            refused: state.refused.keys().cloned().collect(),
            now,
            state: Box::new(state),
        })
    }

    /// The status as JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default()
    }
}

/// The state name of an update. Scripts match on it.
fn word(update: &Update, state: &State) -> &'static str {
    match &update.phase {
        Phase::Trying { .. } => "being tried",
        Phase::Installing { .. } => "being installed",
        Phase::Confirming { .. } => "waits for confirm",
        Phase::Fetching | Phase::Ready if state.person.heeded.is_opted_out => "opted out",
        Phase::Fetching | Phase::Ready if !update.is_offered => "not offered any more",
        Phase::Fetching => "downloading",
        Phase::Ready if state.person.deferred_until_ms.is_some() => "deferred",
        Phase::Ready if update.needs_approval && state.person.approved_until_ms.is_none() => "waits for approve",
        Phase::Ready => "about to be installed",
    }
}

fn instant(at_ms: i64) -> Option<String> {
    jiff::Timestamp::from_millisecond(at_ms).ok().map(|at| at.to_string())
}

/// A rounded relative time.
fn roughly(ms: i64) -> String {
    let secs = ms.abs() / 1_000;
    let (count, unit) = match secs {
        0..120 => (secs, "s"),
        120..7_200 => (secs / 60, "min"),
        7_200..172_800 => (secs / 3_600, "h"),
        _ => (secs / 86_400, "days"), // Weeks without a network are ordinary.
    };
    if ms < 0 { format!("{count} {unit} ago") } else { format!("in {count} {unit}") }
}

fn named(target: &Target) -> String {
    let version = target.version.as_ref().map(|version| format!(" (version {version})")).unwrap_or_default();
    harmless(&format!("{}{version}", target.name()))
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |name: &str, text: String| writeln!(f, "{name:<12}{text}");
        line("agent", if self.agent_runs { "running" } else { "not running" }.to_owned())?;
        if let Some(device) = &self.device {
            line("device", harmless(device))?;
        }
        line("runs", self.runs.as_ref().map_or_else(|| "nothing that the agent installed".to_owned(), named))?;
        match &self.pending {
            Some(Pending { target, is, bytes, size }) if bytes < size => {
                let percent = u128::from(*bytes) * 100 / u128::from(*size);
                line("pending", format!("{}, {is}, {percent} % of {size} bytes", named(target)))?;
            }
            Some(Pending { target, is, .. }) => line("pending", format!("{}, {is}", named(target)))?,
            None => line("pending", "nothing".to_owned())?,
        }
        if let Some(news) = &self.news {
            line("news", format!("{}, for information only", named(news)))?;
        }
        let asking = &self.state.asking;
        if let (Some(reason), Some(answered)) = (&self.reason, asking.answered_ms) {
            line("answer", format!("{}, {}", harmless(reason), roughly(answered.min(self.now - 1) - self.now)))?;
        }
        line("asks again", roughly((asking.due_ms - self.now).max(0)))?;
        if self.is_opted_out {
            line("updates", "opted out".to_owned())?;
        }
        if let Some(until) = self.state.person.deferred_until_ms {
            line("deferred", format!("ends {}", roughly((until - self.now).max(0))))?;
        }
        if self.events_waiting > 0 {
            line("events", format!("{} wait for an upstream", self.events_waiting))?;
        }
        if !self.refused.is_empty() {
            line("failed here", harmless(&self.refused.join(", ")))?;
        }
        if let Some(Trouble { code, message, at_ms }) = &self.state.trouble {
            line(
                "last error",
                format!("{}: {}, {}", harmless(code), harmless(message), roughly((*at_ms).min(self.now - 1) - self.now)),
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tidegate_platform::StdVfs;

    use super::*;
    use crate::answer::Artifact;
    use crate::state::{Asking, Installed, Run};

    #[test]
    fn people_read_what_runs_and_what_is_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(Arc::new(StdVfs), dir.path().to_owned());
        assert!(matches!(Status::read(&folder, 0), Err(FolderError::Empty(_))));
        let _lock = folder.take().unwrap();
        let target = |release: &str, version: &str| Target {
            release: Some(release.to_owned()),
            bundle: None,
            version: Some(version.to_owned()),
        };
        let artifact = Artifact { name: "app".to_owned(), size: 200, sha256: "ab".to_owned(), base_sha256: None, url: None };
        let update = Update {
            target: target("os-2", "2\u{1b}[2J"),
            artifact,
            delta: None,
            is_offered: true,
            needs_approval: false,
            offered_ms: 0,
            phase: Phase::Fetching,
            fetch_failures: 1,
            fetch_due_ms: 0,
            told: Vec::new(),
        };
        let now = 10_000_000;
        let asking = Asking {
            due_ms: now + 240_000,
            answered_ms: Some(now - 61_000),
            reason: Some("OFFER_LATEST".to_owned()),
            ..Asking::default()
        };
        let state = State {
            device: Some("dev-1".to_owned()),
            installed: Some(Installed { target: target("os-1", "1"), sha256: None, run: Run::default() }),
            update: Some(update),
            asking,
            trouble: Some(Trouble { code: "DOWNLOAD_FAILED".to_owned(), message: "cut".to_owned(), at_ms: now - 9_000_000 }),
            ..State::new("id".to_owned())
        };
        folder.save(&state).unwrap();
        folder.write_json(&folder.file("ab").with_extension("from"), &Progress { durable: 50, validator: None }).unwrap();
        let status = Status::read(&folder, now).unwrap();
        let text = "\
agent       running
device      dev-1
runs        os-1 (version 1)
pending     os-2 (version 2\u{fffd}[2J), downloading, 25 % of 200 bytes
answer      OFFER_LATEST, 61 s ago
asks again  in 4 min
last error  DOWNLOAD_FAILED: cut, 2 h ago
";
        assert_eq!(status.to_string(), text);
        let json: Value = serde_json::from_str(&status.to_json()).unwrap();
        assert_eq!((json["pending"]["release"].as_str(), json["pending"]["bytes"].as_u64()), (Some("os-2"), Some(50)));
        assert_eq!(json["asks_again_at"], "1970-01-01T02:50:40Z");
    }
}
