//! The output of `status`, as text or JSON.

mod condition;

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use serde_json::{Value, json};

pub use self::condition::Condition;
use crate::data_dir::{DataDir, DataDirError};
use crate::download::Progress;
use crate::messages::{Kind, Target};
use crate::process::{Owner, Slot};
use crate::state::{ErrorRecord, Phase, State, Update};
use crate::text::sanitize;

/// What runs, what is pending, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    /// Whether an agent runs.
    pub agent_runs: bool,
    /// Device key.
    pub device: Option<String>,
    /// The last release that was confirmed healthy, which checks name.
    pub runs: Option<Target>,
    /// What is installed, what runs, and whether that is healthy.
    #[serde(flatten)]
    pub condition: Condition,
    /// The update in progress.
    pub pending: Option<Pending>,
    /// An informational release.
    #[serde(rename = "news")]
    pub announcement: Option<Target>,
    /// Reason code of the last response.
    pub reason: Option<String>,
    /// Time of the last response.
    #[serde(rename = "answered_at")]
    pub responded_at: Option<String>,
    /// Time of the next check.
    #[serde(rename = "asks_again_at")]
    pub next_check_at: Option<String>,
    /// Whether nothing is installed until `opt-in`.
    pub is_opted_out: bool,
    /// Until when nothing is installed.
    pub deferred_until: Option<String>,
    /// When an unused `approve` expires.
    pub approved_until: Option<String>,
    /// Number of queued install events.
    pub events_waiting: usize,
    /// The last error.
    pub error: Option<Value>,
    /// Releases that failed here and are blocked until a retry.
    #[serde(rename = "refused")]
    pub blocked: Vec<String>,
    /// Whether the pending update is installed and the machine has yet to reboot.
    pub awaits_reboot: bool,
    /// Why the service's file was not used at the last reload.
    pub invalid_file: Option<String>,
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
    pub fn read(dir: &DataDir, now: i64) -> Result<Self, DataDirError> {
        let state = dir.read_state()?.ok_or_else(|| DataDirError::Empty(dir.path().to_owned()))?;
        let pending = state.update.as_ref().map(|update| {
            let progress = dir.file(&update.artifact.sha256).with_extension("from");
            let bytes = match update.phase {
                Phase::Fetching => dir.read_json::<Progress>(&progress).map_or(0, |progress| progress.durable),
                _ => update.artifact.size, // The download is complete in all later phases.
            };
            Pending { target: update.target.clone(), is: state_name(update, &state), bytes, size: update.artifact.size }
        });
        Ok(Self {
            agent_runs: dir.is_locked(),
            device: state.device.clone(),
            runs: state.installed.as_ref().map(|installed| installed.target.clone()),
            condition: Condition::of(&state, |sha256| is_running(dir, &state, sha256)),
            pending,
            announcement: state.checks.announcement.clone(),
            reason: state.checks.reason.clone(),
            responded_at: state.checks.responded_ms.and_then(instant),
            next_check_at: instant(state.checks.due_ms.max(now)),
            is_opted_out: dir.choices().is_opted_out,
            deferred_until: state.user.deferred_until_ms.and_then(instant),
            approved_until: state.user.approved_until_ms.and_then(instant),
            events_waiting: state.events.len(),
            error: state
                .last_error
                .as_ref()
                .map(|ErrorRecord { code, message, at_ms }| json!({"code": code, "message": message, "at": instant(*at_ms)})),
            blocked: state.blocked.keys().cloned().collect(),
            awaits_reboot: state.update.as_ref().is_some_and(awaits_reboot),
            invalid_file: None,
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

/// The status of each service of an agent that runs several.
#[derive(Debug, Serialize)]
pub struct Overview {
    /// By name.
    pub services: BTreeMap<String, Status>,
    /// One message per service file that was invalid at the last reload.
    pub invalid_files: Vec<String>,
}

impl Overview {
    /// Reads the status of each service that has run in a data directory.
    ///
    /// # Errors
    /// I/O failed.
    pub fn read(dir: &DataDir, now: i64) -> Result<Self, DataDirError> {
        let read = |name: String| match Status::read(&dir.service(&name), now) {
            Err(DataDirError::Empty(_)) => None,
            status => Some(status.map(|status| (name, status))),
        };
        let invalid_files = dir.read_state()?.map(|state| state.invalid_files).unwrap_or_default();
        Ok(Self { invalid_files, services: dir.service_names().into_iter().filter_map(read).collect::<Result<_, _>>()? })
    }

    /// The overview as JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default()
    }
}

impl fmt::Display for Overview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |(name, status): (&String, &Status)| {
            let cells = [
                Some(name.as_str()),
                Some(if status.agent_runs { "running" } else { "not running" }),
                status.runs.as_ref().map(Target::name),
                status.pending.as_ref().map(|pending| pending.target.name()),
                status.reason.as_deref(),
                status.state.last_error.as_ref().map(|error| error.code.as_str()),
                status.condition.installed.as_ref().map(Target::name),
                status.condition.running.as_ref().map(Target::name),
                status.condition.healthy.map(yes_or_no),
            ];
            cells.map(|cell| sanitize(cell.unwrap_or("-")))
        };
        let header = ["SERVICE", "AGENT", "RUNS", "PENDING", "RESPONSE", "LAST ERROR", "INSTALLED", "RUNNING", "HEALTHY"]
            .map(str::to_owned);
        let rows: Vec<_> = std::iter::once(header).chain(self.services.iter().map(row)).collect();
        let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0) + 2;
        rows.iter().try_for_each(|row| {
            let line: String = row.iter().enumerate().map(|(column, cell)| format!("{cell:<0$}", width(column))).collect();
            writeln!(f, "{}", line.trim_end())
        })?;
        self.invalid_files.iter().try_for_each(|error| writeln!(f, "invalid service file {}", sanitize(error)))
    }
}

/// Why the file of a service was invalid at the last reload.
pub(crate) fn invalid_file(root: &DataDir, service: &str) -> Option<String> {
    let file = format!("/{service}.toml: ").to_lowercase();
    root.read_state().ok()??.invalid_files.into_iter().find(|error| error.to_lowercase().contains(&file))
}

/// Whether a payload has a process. On a full disk it has no record, and is the confirmed version.
fn is_running(dir: &DataDir, state: &State, sha256: &str) -> bool {
    let is_confirmed = state.installed.as_ref().is_some_and(|installed| installed.sha256.as_deref() == Some(sha256));
    let is_any_recorded = dir.slots().values().any(Slot::is_running);
    if is_any_recorded { dir.slot(sha256).is_running() } else { is_confirmed && Owner::new(&state.id).has_processes() }
}

fn awaits_reboot(update: &Update) -> bool {
    matches!(update.phase, Phase::Confirming { has_rebooted: false, .. })
        && update.reported.contains(&format!("{:?}", Kind::Rebooting))
}

/// The state name of an update. Scripts match on it.
fn state_name(update: &Update, state: &State) -> &'static str {
    match &update.phase {
        Phase::Trying { .. } => "being tried",
        Phase::Installing { .. } => "being installed",
        Phase::Confirming { .. } => "waits for confirm",
        Phase::Fetching | Phase::Ready if state.user.applied.is_opted_out => "opted out",
        // Only a check outside the window is told to download ahead, and `approve` bypasses the window.
        Phase::Fetching | Phase::Ready if update.is_early && state.checks.reason.as_deref() == Some("NOT_IN_PHASE") => {
            "waits for its stage to admit this device"
        }
        Phase::Fetching | Phase::Ready if !update.is_offered => "not offered any more",
        Phase::Ready if update.is_early => "downloaded, and waits for the maintenance window",
        Phase::Fetching => "downloading",
        Phase::Ready if state.user.deferred_until_ms.is_some() => "deferred",
        Phase::Ready if update.needs_approval && state.user.approved_until_ms.is_none() => "waits for approve",
        Phase::Ready => "about to be installed",
    }
}

fn yes_or_no(is_so: bool) -> &'static str {
    if is_so { "yes" } else { "no" }
}

fn instant(at_ms: i64) -> Option<String> {
    jiff::Timestamp::from_millisecond(at_ms).ok().map(|at| at.to_string())
}

/// A rounded relative time.
fn relative_time(ms: i64) -> String {
    let secs = ms.abs() / 1_000;
    let (count, unit) = match secs {
        0..120 => (secs, "s"),
        120..7_200 => (secs / 60, "min"),
        7_200..172_800 => (secs / 3_600, "h"),
        _ => (secs / 86_400, "days"), // Devices can be offline for weeks.
    };
    if ms < 0 { format!("{count} {unit} ago") } else { format!("in {count} {unit}") }
}

fn label(target: &Target) -> String {
    // Without an id, the name is the version.
    let version = target.key().and(target.version.as_ref()).map(|version| format!(" (version {version})")).unwrap_or_default();
    sanitize(&format!("{}{version}", target.name()))
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |name: &str, text: String| writeln!(f, "{name:<12}{text}");
        line("agent", if self.agent_runs { "running" } else { "not running" }.to_owned())?;
        if let Some(device) = &self.device {
            line("device", sanitize(device))?;
        }
        let Condition { installed, running, healthy } = &self.condition;
        let confirmed = self.runs.as_ref().map_or_else(|| "nothing that the agent installed".to_owned(), label);
        if self.runs == *installed && self.runs == *running {
            line("runs", confirmed)?;
        } else {
            line("runs", format!("{confirmed}, as last confirmed"))?;
            line("installed", installed.as_ref().map_or_else(|| "nothing by this agent".to_owned(), label))?;
            line("running", running.as_ref().map_or_else(|| "nothing known".to_owned(), label))?;
        }
        line("healthy", healthy.map_or("not known", yes_or_no).to_owned())?;
        match &self.pending {
            Some(Pending { target, is, bytes, size }) if bytes < size => {
                let percent = u128::from(*bytes) * 100 / u128::from(*size);
                line("pending", format!("{}, {is}, {percent} % of {size} bytes", label(target)))?;
            }
            Some(Pending { target, is, .. }) => line("pending", format!("{}, {is}", label(target)))?,
            None => line("pending", "nothing".to_owned())?,
        }
        if self.awaits_reboot {
            line("reboot", "required to finish the update".to_owned())?;
        }
        if let Some(error) = &self.invalid_file {
            line("invalid", sanitize(error))?;
        }
        if let Some(announcement) = &self.announcement {
            line("news", format!("{}, for information only", label(announcement)))?;
        }
        let checks = &self.state.checks;
        if let (Some(reason), Some(result)) = (&self.reason, checks.responded_ms) {
            // The code reads as if it were about the installed version.
            let subject =
                if reason == "WITHDRAWN" { " (no update, because the server's latest release is withdrawn)" } else { "" };
            line("answer", format!("{}{subject}, {}", sanitize(reason), relative_time(result.min(self.now - 1) - self.now)))?;
        }
        line("asks again", relative_time((checks.due_ms - self.now).max(0)))?;
        if self.is_opted_out {
            line("updates", "opted out".to_owned())?;
        }
        if let Some(until) = self.state.user.deferred_until_ms {
            line("deferred", format!("ends {}", relative_time((until - self.now).max(0))))?;
        }
        if let Some(until) = self.state.user.approved_until_ms {
            line("approved", format!("installs once it is offered; expires {}", relative_time((until - self.now).max(0))))?;
        }
        if self.events_waiting > 0 {
            let cause = self.state.report_error.as_ref().map(|error| format!(": {}", sanitize(error))).unwrap_or_default();
            line("events", format!("{} not delivered yet{cause}", self.events_waiting))?;
        }
        if !self.blocked.is_empty() {
            line("failed here", sanitize(&self.blocked.join(", ")))?;
        }
        if let Some(ErrorRecord { code, message, at_ms }) = &self.state.last_error {
            line(
                "last error",
                format!("{}: {}, {}", sanitize(code), sanitize(message), relative_time((*at_ms).min(self.now - 1) - self.now)),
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
    use crate::messages::Artifact;
    use crate::state::{CheckSchedule, Installed, Instruction, Run};

    #[test]
    fn status_is_printed_as_text_and_json() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::new(Arc::new(StdVfs), temp.path().to_owned());
        assert!(matches!(Status::read(&dir, 0), Err(DataDirError::Empty(_))));
        let _lock = dir.lock().unwrap();
        let target = |release: &str, version: &str| Target {
            release: Some(release.to_owned()),
            bundle: None,
            version: Some(version.to_owned()),
        };
        let artifact =
            Artifact { name: "app".to_owned(), size: 200, sha256: "ab".to_owned(), base_sha256: None, url: None, platform: None };
        let update = Update {
            no_rollback: false,
            target: target("os-2", "2\u{1b}[2J"),
            instruction: Instruction::Rollout,
            artifact,
            delta: None,
            is_offered: true,
            is_early: false,
            needs_approval: false,
            offered_ms: 0,
            phase: Phase::Fetching,
            fetch_failures: 1,
            fetch_due_ms: 0,
            reported: Vec::new(),
        };
        let now = 10_000_000;
        let checks = CheckSchedule {
            due_ms: now + 240_000,
            responded_ms: Some(now - 61_000),
            reason: Some("OFFER_LATEST".to_owned()),
            ..CheckSchedule::default()
        };
        let mut state = State {
            device: Some("dev-1".to_owned()),
            installed: Some(Installed { target: target("os-1", "1"), sha256: None, run: Run::default() }),
            update: Some(update),
            checks,
            last_error: Some(ErrorRecord {
                code: "DOWNLOAD_FAILED".to_owned(),
                message: "cut".to_owned(),
                at_ms: now - 9_000_000,
            }),
            ..State::new("id".to_owned())
        };
        dir.save(&state).unwrap();
        dir.write_json(&dir.file("ab").with_extension("from"), &Progress { durable: 50, validator: None }).unwrap();
        let status = Status::read(&dir, now).unwrap();
        let text = "\
agent       running
device      dev-1
runs        os-1 (version 1)
healthy     yes
pending     os-2 (version 2\u{fffd}[2J), downloading, 25 % of 200 bytes
answer      OFFER_LATEST, 61 s ago
asks again  in 4 min
last error  DOWNLOAD_FAILED: cut, 2 h ago
";
        assert_eq!(status.to_string(), text);
        let json: Value = serde_json::from_str(&status.to_json()).unwrap();
        assert_eq!((json["pending"]["release"].as_str(), json["pending"]["bytes"].as_u64()), (Some("os-2"), Some(50)));
        assert_eq!(json["asks_again_at"], "1970-01-01T02:50:40Z");

        state.update.iter_mut().for_each(|update| (update.is_early, update.is_offered) = (true, false));
        (state.checks.reason, state.user.approved_until_ms) = (Some("NOT_IN_PHASE".to_owned()), Some(now + 7_200_000));
        dir.save(&state).unwrap();
        let text = Status::read(&dir, now).unwrap().to_string();
        assert!(text.contains("waits for its stage to admit this device") && text.contains("offered; expires in 2 h"), "{text}");
    }
}
