//! Checks, offers and downloads.

use tidegate_delta::Format;

use tidegate_model::platform::Platform;

use super::{Machine, backoff_ms};
use crate::limits::{
    ADMISSION_WAIT_MS, APPROVAL_MS, CHECK_INTERVAL_MS_MAX, FETCH_FAILURES_QUIET_MAX, UNKNOWN_PRODUCT_FAILURES_MAX,
};
use crate::messages::{Artifact, CheckResponse, Kind, Target};
use crate::state::{CheckSchedule, Hold, Instruction, Phase, State, Update};

/// Reason codes that decide nothing: a download continues, and nothing is installed.
const UNDECIDED: [&str; 2] = ["SNAPSHOT_STALE", "REPLICA_BEHIND"];
/// The error code of a failed check; cleared by the next response.
const NO_ANSWER: &str = "NO_ANSWER";
/// The error code of a check that names a product which does not exist.
const UNKNOWN_PRODUCT: &str = "UNKNOWN_PRODUCT";
/// The error code of a refused credential or enrolment token.
const UNAUTHENTICATED: &str = "UNAUTHENTICATED";
/// The version of a device that has none. It is valid in every version scheme.
const OLDEST: &str = "0";

/// The part of a check request that depends on the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckContext {
    /// The last release that was confirmed healthy, if the agent installed one.
    pub runs: Option<Target>,
    /// The release on the device that is known not to be healthy.
    pub unhealthy: Option<String>,
    /// The version to report if the device knows of none.
    pub assumed_version: Option<&'static str>,
    /// Whether the user initiated the check.
    pub is_interactive: bool,
    /// A downloaded release that awaits this check.
    pub pending: Option<String>,
}

/// Why a download failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct FetchFailure {
    /// A stable code.
    pub code: &'static str,
    /// Human-readable detail.
    pub message: String,
    /// Whether to report and retry.
    pub kind: FailureKind,
    /// Whether this attempt stored any new bytes.
    pub has_progressed: bool,
}

/// How a failed download is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// Retried, and reported only after several in a row; for example a dropped connection.
    Transient,
    /// Reported at once, and retried.
    Retryable,
    /// Reported and not retried: the file itself is invalid.
    Permanent,
}

impl Machine {
    /// The check that is due.
    #[must_use]
    pub fn due_check(&self, now: i64) -> Option<CheckContext> {
        (self.state.checks.due_ms <= now).then(|| self.check_context())
    }

    /// The next check, and from when it may be sent with those of other services: halfway through its delay.
    #[must_use]
    pub fn early_check(&self) -> (CheckContext, i64) {
        (self.check_context(), self.checked_ms.map_or(i64::MIN, |checked_ms| checked_ms.midpoint(self.state.checks.due_ms)))
    }

    fn check_context(&self) -> CheckContext {
        let state = &self.state;
        let ready = state.update.as_ref().filter(|update| update.phase == Phase::Ready);
        CheckContext {
            runs: state.installed.as_ref().map(|installed| installed.target.clone()),
            unhealthy: state.unhealthy.as_ref().and_then(|unhealthy| unhealthy.target.key().map(str::to_owned)),
            assumed_version: self.reports_oldest.then_some(OLDEST),
            is_interactive: state.user.approved_until_ms.is_some(),
            pending: ready.and_then(|update| update.target.key().map(str::to_owned)),
        }
    }

    /// The upstream does not know the product. The first deployment creates it, so the backoff stays short.
    pub fn product_unknown(&mut self, message: &str, now: i64, random: u64) {
        self.state.checks.failures = self.state.checks.failures.min(UNKNOWN_PRODUCT_FAILURES_MAX - 1);
        self.check_failed(message, None, now, random);
        self.record_error(UNKNOWN_PRODUCT, message, now);
    }

    /// The upstream has refused the credential. An operator can fix that at any time, so the backoff stays short too.
    pub fn unauthenticated(&mut self, message: &str, now: i64, random: u64) {
        self.product_unknown(message, now, random);
        self.record_error(UNAUTHENTICATED, message, now);
    }

    /// The agent works without a credential, because it cannot enrol. The next check clears this, and any other error comes first.
    pub fn enrolment_failed(&mut self, message: &str, now: i64) {
        if self.state.last_error.is_none() {
            self.record_error(UNAUTHENTICATED, message, now);
        }
    }

    /// Sets the device key. The delays of an earlier key do not apply to it.
    pub fn set_device(&mut self, key: &str, now: i64) {
        if self.state.device.replace(key.to_owned()).is_some_and(|earlier| earlier != key) {
            self.state.checks = CheckSchedule { due_ms: now, ..CheckSchedule::default() };
            self.state.report_due_ms = now;
        }
    }

    /// A response has failed its verification: it counts as one without an offer. The failure is reported once per release, code and installed version.
    pub fn check_untrusted(&mut self, context: &CheckContext, response: &CheckResponse, error: &tidegate_tuf::Error, now: i64) {
        let (reason, retry_after_s) = (response.reason.clone(), response.retry_after_s);
        self.check_succeeded(context, &CheckResponse { reason, retry_after_s, ..CheckResponse::default() }, now);
        let target = response.target().filter(|_| error.code != tidegate_tuf::Error::UNAVAILABLE);
        let refusal = (target.clone().or_else(|| self.untrusted.clone()?.0), error.code, context.runs.clone());
        if self.untrusted.replace(refusal.clone()) != Some(refusal)
            && let Some(target) = target
        {
            self.report(Kind::Failed, &target, error.code, &error.message, now);
        }
        self.record_error(error.code, &error.message, now);
    }

    /// A response has passed its verification.
    pub fn check_trusted(&mut self) {
        self.state.last_error.take_if(|error| tidegate_tuf::Error::METADATA_CODES.contains(&error.code.as_str()));
    }

    /// No upstream responded to a check: backs off.
    pub fn check_failed(&mut self, message: &str, retry_after_ms: Option<i64>, now: i64, random: u64) {
        let failures = self.state.checks.failures.saturating_add(1);
        let delay = backoff_ms(self.rules.retry_ms, self.rules.retry_ms_max, failures, random);
        self.checked_ms = Some(now);
        self.state.checks.failures = failures;
        self.state.checks.due_ms = now + delay.max(retry_after_ms.unwrap_or(0));
        self.record_error(NO_ANSWER, message, now);
    }

    /// Handles a check response.
    pub fn check_succeeded(&mut self, context: &CheckContext, response: &CheckResponse, now: i64) {
        // A rollout can admit a device only after its first check.
        let is_new = self.state.checks.reason.as_deref().is_none_or(|reason| reason == "POSITION_UNKNOWN");
        let delay_max = if is_new && response.reason == "NOT_IN_PHASE" { ADMISSION_WAIT_MS } else { i64::MAX };
        self.state.checks = CheckSchedule {
            due_ms: now + next_check_ms(response, now).min(delay_max),
            failures: 0,
            responded_ms: Some(now),
            reason: Some(response.reason.clone()),
            announcement: None,
        };
        self.state.last_error.take_if(|error| [NO_ANSWER, UNKNOWN_PRODUCT, UNAUTHENTICATED].contains(&&*error.code));
        self.checked_ms = Some(now);
        // Not from the start: a cohort's `entry_release` takes precedence for a device without a version.
        if response.reason == "POSITION_UNKNOWN" && context.runs.is_none() && !std::mem::replace(&mut self.reports_oldest, true) {
            self.state.checks.due_ms = now;
        }
        if UNDECIDED.contains(&response.reason.as_str()) {
            return;
        }
        // An approval must not take a later release past its question or its maintenance window. So it is for the release that was
        // pending, or else for the one that its own check returns.
        let pending = |state: &State| state.update.as_ref().map(|update| update.target.key().map(str::to_owned));
        let before = pending(&self.state);
        self.follow_response(context, response, now);
        let is_replaced = before.is_some() && before != pending(&self.state);
        let is_unused = response.reason == "UP_TO_DATE" || self.state.update.is_none() && self.state.checks.due_ms > now;
        if is_replaced || context.is_interactive && is_unused {
            self.state.user.approved_until_ms = None;
        } else if before.is_none() && self.state.update.is_some() {
            self.state.user.approved_until_ms = self.state.user.approved_until_ms.map(|_| now + APPROVAL_MS);
        }
    }

    /// Starts, continues or suspends the update that a decided response names.
    fn follow_response(&mut self, context: &CheckContext, response: &CheckResponse, now: i64) {
        self.track_retries(response, now);
        if self.is_superseded(response, now) {
            self.supersede(response, now);
        }
        let begun = self.state.update.as_ref().filter(|update| update.phase.is_begun());
        self.is_attempt_outdated = begun.is_some_and(|it| response.target().is_none_or(|target| target.key() != it.target.key()));
        if begun.is_some() {
            return;
        }
        let early = response.early();
        let response = early.as_ref().unwrap_or(response);
        match response.target() {
            Some(target) if response.install_mode.as_deref() == Some("info") => {
                self.not_offered();
                self.state.checks.announcement = Some(target);
            }
            Some(target) if self.is_wanted(&target) => self.offered(context, response, target, now),
            Some(_) | None => self.not_offered(),
        }
    }

    /// Whether an offer is neither on the machine nor known to fail here. A failed installation has displaced the confirmed release.
    fn is_wanted(&self, target: &Target) -> bool {
        let installed = self.state.installed.as_ref().filter(|_| self.state.leftover().is_none());
        target.key() != installed.and_then(|installed| installed.target.key())
            && target.key().is_some_and(|key| !self.state.blocked.contains_key(key))
    }

    /// The download is retained for a while, but not installed.
    fn not_offered(&mut self) {
        if let Some(update) = &mut self.state.update {
            update.is_offered = false;
        }
    }

    fn offered(&mut self, context: &CheckContext, response: &CheckResponse, target: Target, now: i64) {
        let (instruction, is_early) = (Instruction::of(response), response.download.is_some());
        let artifact = match choose(&response.artifacts, self.rules.artifact.as_deref(), Platform::parse(&self.rules.platform)) {
            Ok(artifact) => artifact.clone(),
            Err(_) if is_early => return self.not_offered(),
            Err((code, message)) => {
                self.state.update = None;
                self.report(Kind::Failed, &target, code, &message, now);
                self.record_error(code, &message, now);
                return self.block(&target, (instruction, Hold::Unknown), code, &message, now);
            }
        };
        let is_same = |update: &Update| update.target.key() == target.key() && update.artifact.sha256 == artifact.sha256;
        let known = self.state.update.take().filter(is_same);
        let is_recheck = context.pending.is_some() && context.pending.as_deref() == target.key();
        let fresh = Update {
            target,
            instruction,
            delta: self.delta(&response.artifacts, &artifact),
            artifact,
            is_offered: true,
            is_early,
            // Without an agent nothing could install a fix, so the launcher always goes back.
            no_rollback: response.no_rollback && self.rules.built_in.is_none(),
            needs_approval: !response.eligible || response.install_mode.as_deref() == Some("ask"),
            offered_ms: now,
            phase: Phase::Fetching,
            fetch_failures: 0,
            fetch_due_ms: now,
            reported: Vec::new(),
        };
        self.state.update = Some(match known {
            None => fresh,
            Some(known) if known.is_early && !is_early => Update { phase: known.phase, ..fresh },
            Some(Update { phase, fetch_failures, fetch_due_ms, reported, .. }) => {
                Update { phase, fetch_failures, fetch_due_ms, reported, ..fresh }
            }
        });
        self.report_deferred(now);
        // Only a check that was sent after the download is fresh enough.
        let is_ready = self.state.update.as_ref().is_some_and(|update| update.phase == Phase::Ready);
        if is_ready && is_recheck && response.eligible && self.may_install() && !self.is_postponed {
            self.install(now);
        }
    }

    /// The smallest delta from the installed file to `full`. A release may have several files, so the name must match.
    fn delta(&self, artifacts: &[Artifact], full: &Artifact) -> Option<Artifact> {
        let installed = self.state.installed.as_ref()?.sha256.as_ref()?;
        let is_it = |artifact: &&Artifact| {
            artifact.base_sha256.as_ref() == Some(installed)
                && Format::of_name(&artifact.name, &full.name).is_some()
                && artifact.size < full.size
                && is_digest(&artifact.sha256)
                && artifact.url.is_some()
        };
        artifacts.iter().filter(is_it).min_by_key(|delta| delta.size).cloned()
    }

    /// Whether the update is still offered and the user allows it.
    pub(super) fn may_install(&self) -> bool {
        let user = &self.state.user;
        let Some(update) = &self.state.update else { return false };
        let is_approved = !update.needs_approval || user.approved_until_ms.is_some();
        update.is_offered && is_approved && self.user_allows_updates()
    }

    pub(super) fn user_allows_updates(&self) -> bool {
        !self.state.user.applied.is_opted_out && self.state.user.deferred_until_ms.is_none()
    }

    /// Reports once that the user has deferred the update or opted out.
    pub(super) fn report_deferred(&mut self, now: i64) {
        let user = &self.state.user;
        let code = match (user.applied.is_opted_out, user.deferred_until_ms) {
            (true, _) => "OPTED_OUT",
            (false, Some(_)) => "DEFERRED",
            (false, None) => return,
        };
        if self.state.update.as_ref().is_some_and(|update| update.is_offered && !update.phase.is_begun()) {
            self.report_once(Kind::Deferred, code, "", now);
        }
    }

    /// The update whose file is to be fetched, now or once it is due.
    #[must_use]
    pub fn download(&self) -> Option<&Update> {
        let update = self.state.update.as_ref()?;
        (update.phase == Phase::Fetching && update.is_offered && !self.state.user.applied.is_opted_out).then_some(update)
    }

    /// The download is about to start.
    pub fn download_begins(&mut self, now: i64) {
        self.report_once(Kind::Downloading, "", "", now);
    }

    /// The file with this digest is on disk, verified and unpacked.
    pub fn downloaded(&mut self, sha256: &str, now: i64) {
        let is_it = |update: &&mut Update| update.phase == Phase::Fetching && update.artifact.sha256 == sha256;
        if let Some(update) = self.state.update.as_mut().filter(is_it) {
            update.phase = Phase::Ready;
            update.fetch_failures = 0;
            self.check_if_ready(now);
        }
    }

    /// The download was interrupted, or failed verification.
    pub fn download_failed(&mut self, failure: &FetchFailure, now: i64, random: u64) {
        let FetchFailure { code, message, kind, has_progressed } = failure;
        let (first, longest) = (self.rules.retry_ms, self.rules.retry_ms_max);
        let Some(update) = self.state.update.as_mut().filter(|update| update.phase == Phase::Fetching) else { return };
        update.fetch_failures = if *has_progressed { 1 } else { update.fetch_failures.saturating_add(1) };
        update.fetch_due_ms = now + backoff_ms(first, longest, update.fetch_failures, random);
        // Only a download under an offer is reported, and decides whether the file is bad.
        if update.is_early {
            update.fetch_due_ms = if *kind == FailureKind::Permanent { now + CHECK_INTERVAL_MS_MAX } else { update.fetch_due_ms };
            return self.record_error(code, message, now);
        }
        let is_reported = *kind != FailureKind::Transient || update.fetch_failures >= FETCH_FAILURES_QUIET_MAX;
        let (target, instruction) = (update.target.clone(), update.instruction);
        self.record_error(code, message, now);
        if is_reported {
            self.report_once(Kind::Failed, code, message, now);
        }
        if *kind == FailureKind::Permanent {
            self.block(&target, (instruction, Hold::Unknown), code, message, now);
            self.state.update = None;
        }
    }
}

/// Delay until the next check: `retry_after_s`, or until the device may become eligible if that is sooner. At least a second.
fn next_check_ms(response: &CheckResponse, now: i64) -> i64 {
    let after = i64::try_from(response.retry_after_s).unwrap_or(i64::MAX).clamp(1, 30 * 24 * 3_600);
    let (after_ms, half_max) = (after * 1_000, CHECK_INTERVAL_MS_MAX / 2);
    // A plain cap would remove the upstream's jitter.
    let after_ms = if after_ms > CHECK_INTERVAL_MS_MAX { half_max + after_ms % half_max } else { after_ms };
    // Reuse the upstream's jitter to spread the devices after that time.
    let spread = after_ms % 60_000;
    let opens = response.next_eligible_ms().map(|at| at.saturating_sub(now)).filter(|until| *until > 0);
    opens.map_or(after_ms, |until| until.saturating_add(spread).min(after_ms)).max(1_000)
}

/// Whether this is a lowercase SHA-256, and so safe as a file name.
pub fn is_digest(sha256: &str) -> bool {
    sha256.len() == 64 && sha256.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The file to install: the named one, or else the one that fits the platform best.
fn choose<'a>(
    artifacts: &'a [Artifact],
    name: Option<&str>,
    device: Platform<'_>,
) -> Result<&'a Artifact, (&'static str, String)> {
    let mut full: Vec<&Artifact> = artifacts.iter().filter(|artifact| artifact.base_sha256.is_none()).collect();
    // The upstream has left out the files that do not fit, and may know more about the device.
    let fit = |artifact: &&Artifact| Platform::parse(artifact.platform.as_deref().unwrap_or_default()).fit(device);
    let best = full.iter().filter_map(fit).max();
    full.retain(|artifact| name.is_some() || fit(artifact) == best);
    let names = || full.iter().map(|artifact| artifact.name.as_str()).collect::<Vec<_>>().join(", ");
    let chosen = match (name, full.as_slice()) {
        (_, []) => return Err(("NO_ARTIFACT", "the release has no file to install".to_owned())),
        (Some(name), _) => {
            match full.iter().find(|artifact| artifact.name == name || artifact.name.rsplit('/').next() == Some(name)) {
                Some(artifact) => *artifact,
                None => return Err(("NO_ARTIFACT", format!("the release has no file {name}, only {}", names()))),
            }
        }
        (None, [only]) => *only,
        (None, _) => {
            return Err(("SEVERAL_ARTIFACTS", format!("the release has several files, choose one with --artifact: {}", names())));
        }
    };
    if !is_digest(&chosen.sha256) {
        return Err(("BAD_ARTIFACT", "the SHA-256 must be 64 lowercase hex digits".to_owned()));
    }
    if chosen.url.is_none() {
        return Err(("NO_URL", format!("the file {} has no URL", chosen.name)));
    }
    Ok(chosen)
}
