//! Failed releases: which one is still on the machine, when a failing attempt gives way, and when a release is tried again.

use super::{BUILT_IN, Machine, error_record};
use crate::limits::{BLOCKED_MAX, CHECK_LEAD_MS, FOLLOW_UP_MS, HOLD_DELAY_MAX_MS};
use crate::messages::{CheckResponse, Kind, Target};
use crate::state::{Blocked, ErrorRecord, Fault, Hold, Installed, Instruction, Phase, Run, Unhealthy};

/// Reason codes with which the cluster wants the device to stay on its confirmed release. A pause is not one: it may end.
const ABANDONED: [&str; 4] = ["WITHDRAWN", "RECALLED", "UP_TO_DATE", "UP_TO_DATE_OVERRIDE"];

impl Instruction {
    pub(super) fn of(response: &CheckResponse) -> Self {
        match response.reason.as_str() {
            "OFFER_REVERT" => Self::Revert,
            "OFFER_OVERRIDE" => Self::Override,
            _ => Self::Rollout,
        }
    }
}

impl Machine {
    /// Aborts the installation. The previous version of a service restarts, unless there is no way back; what a command has installed stays.
    pub(super) fn abort_update(&mut self, code: &str, message: &str, now: i64) {
        self.end_attempt(None, code, message, now);
    }

    /// Aborts a failing installation that the cluster no longer offers. It did not get all its time, so another offer retries it.
    pub(super) fn supersede(&mut self, response: &CheckResponse, now: i64) {
        let successor = response.target().map_or(response.reason.clone(), |target| format!("an offer of {}", target.name()));
        let message = format!("it was not healthy when the cluster responded with {successor}");
        self.end_attempt(Some(Hold::Seen), "SUPERSEDED", &message, now);
    }

    fn end_attempt(&mut self, hold: Option<Hold>, code: &str, message: &str, now: i64) {
        let Some(update) = self.state.update.take_if(|update| update.phase.is_begun()) else { return };
        self.is_trial_alone = false;
        if update.no_rollback && self.is_service() {
            self.state.fallback = None;
            self.state.installed.iter_mut().for_each(|installed| installed.sha256 = None);
        }
        let is_restored = self.is_service() && self.state.installed.as_ref().is_some_and(|installed| installed.sha256.is_some());
        // After a failed repair, checks must still name the release that is being rolled back.
        let is_confirmed = self.state.installed.as_ref().is_some_and(|it| it.target.key() == update.target.key());
        let is_repair = is_confirmed && self.state.leftover().is_some();
        if !is_restored && !is_repair {
            self.mark_unhealthy(&update.target, Fault::Installation);
        }
        let was_started = matches!(update.phase, Phase::Trying { until_ms: Some(_), .. });
        let hold = hold.unwrap_or(if is_restored && was_started { Hold::Expected } else { Hold::Unknown });
        self.record_failure(&update.target, (update.instruction, hold), code, message, now);
        if !is_restored {
            // To the cluster, a failure alone means that the previous version is intact. So the check that denies it goes first.
            self.check_by(now);
            self.state.report_due_ms = self.state.report_due_ms.max(now + CHECK_LEAD_MS);
        }
    }

    /// Rolls a version on probation back to the last good one.
    pub(super) fn roll_back(&mut self, code: &str, message: &str, now: i64) {
        let Some(fallback) = self.state.fallback.take() else { return };
        self.recovered();
        self.state.update.take_if(|update| update.target.key() == fallback.software.target.key());
        if let Some(failed) = self.state.installed.replace(fallback.software) {
            self.record_failure(&failed.target, (fallback.instruction, Hold::Expected), code, message, now);
        }
    }

    /// The built-in payload, if there is one.
    pub(super) fn built_in(&self) -> Option<Installed> {
        let target = self.rules.built_in.clone()?;
        Some(Installed { target, sha256: Some(BUILT_IN.to_owned()), run: Run::default() })
    }

    /// Makes the built-in payload the installed one if there is no other. Its version changes when its package is upgraded.
    pub(super) fn assume_built_in(&mut self) {
        let Some(built_in) = self.built_in() else { return };
        let installed = self.state.installed.get_or_insert_with(|| built_in.clone());
        if installed.sha256 == built_in.sha256 {
            installed.target = built_in.target;
        }
    }

    /// Reports a failed release and blocks it. The next check follows soon: the cluster may have a way out.
    fn record_failure(&mut self, target: &Target, attempt: (Instruction, Hold), code: &str, message: &str, now: i64) {
        if let Some(installed) = &mut self.state.installed {
            installed.run = Run { crashes: 0, due_ms: now, ..installed.run };
        }
        self.report(Kind::Failed, target, code, message, now);
        if attempt.1 == Hold::Expected {
            self.report(Kind::RolledBackLocally, target, code, "", now);
        }
        self.record_error(code, &format!("{}: {message}", target.name()), now);
        self.block(target, attempt, code, message, now);
        self.state.user.approved_until_ms = None;
        self.check_by(now + FOLLOW_UP_MS);
    }

    /// Blocks a release that failed on this device.
    pub(super) fn block(&mut self, target: &Target, attempt: (Instruction, Hold), code: &str, message: &str, now: i64) {
        let (blocked, (instruction, hold)) = (&mut self.state.blocked, attempt);
        let Some(key) = target.key() else { return };
        let ErrorRecord { code, message, at_ms } = error_record(code, message, now);
        blocked.insert(key.to_owned(), Blocked { code, message, at_ms, instruction, hold, unheld_since_ms: None });
        if blocked.len() > BLOCKED_MAX {
            let oldest = blocked.iter().min_by_key(|(_, blocked)| blocked.at_ms).map(|(key, _)| key.clone());
            blocked.retain(|key, _| Some(key) != oldest.as_ref());
        }
    }

    /// Unblocks the offered release if an operator asks for it: with a revert, an override, or by clearing its hold.
    ///
    /// An offer alone is no such request, because a rollout keeps offering a release that has failed.
    pub(super) fn track_retries(&mut self, response: &CheckResponse, now: i64) {
        let target = response.target();
        let offered = target.as_ref().and_then(Target::key);
        // An offer that failed its verification has no target, and says nothing about holds.
        let is_conclusive = offered.is_some() || !response.reason.starts_with("OFFER_");
        let is_delivered = self.state.events.iter().all(|event| event.kind != Kind::RolledBackLocally);
        for (_, blocked) in self.state.blocked.iter_mut().filter(|(key, _)| Some(key.as_str()) != offered) {
            // Another reason, such as a pause, can hide the hold.
            let is_expected = blocked.hold == Hold::Expected || blocked.instruction == Instruction::Revert;
            if response.reason == "HOLD_BACKOFF" || (is_expected && is_conclusive && is_delivered) {
                blocked.hold = Hold::Seen;
            }
        }
        let is_broken = self.state.leftover().is_some();
        let Some((key, blocked)) = offered.and_then(|key| Some((key, self.state.blocked.get_mut(key)?))) else { return };
        if blocked.hold == Hold::Seen || ![Instruction::Rollout, blocked.instruction].contains(&Instruction::of(response)) {
            self.state.blocked.remove(key);
            self.state.presumed_retry = None;
            return;
        }
        // The delay doubles until it reaches the poll interval.
        let mut due_ms = now + (now - blocked.at_ms).max(FOLLOW_UP_MS);
        let is_hold_due = (blocked.hold == Hold::Expected || is_broken) && self.state.events.is_empty();
        if is_hold_due && self.state.presumed_retry.as_deref() != Some(key) {
            due_ms = due_ms.min(*blocked.unheld_since_ms.get_or_insert(now) + HOLD_DELAY_MAX_MS);
        }
        if due_ms > now {
            self.check_by(due_ms);
        } else {
            self.state.blocked.remove(key);
            self.state.presumed_retry = Some(key.to_owned());
        }
    }

    /// Whether the attempt in progress is failing, is at a safe point, and the cluster now wants something else.
    pub(super) fn is_superseded(&self, response: &CheckResponse, now: i64) -> bool {
        let Some(update) = &self.state.update else { return false };
        let is_failing = match &update.phase {
            Phase::Trying { run, .. } => run.crashes > 0 || self.is_failing_probes(now),
            Phase::Confirming { .. } => self.is_failing_probes(now),
            // A command that is stopped halfway can leave a machine that no installer repairs.
            Phase::Fetching | Phase::Ready | Phase::Installing { .. } => false,
        };
        let Some(target) = response.target() else { return is_failing && ABANDONED.contains(&response.reason.as_str()) };
        let is_other = target.key().is_some_and(|key| Some(key) != update.target.key() && !self.state.blocked.contains_key(key));
        let is_automatic = response.eligible && !matches!(response.install_mode.as_deref(), Some("info" | "ask"));
        // While a rollout is paused, the release before it is offered. That must not downgrade a version that is only starting.
        let is_instruction = response.reason != "OFFER_CANDIDATE" || self.state.leftover() == Some(&update.target);
        is_failing && is_other && is_automatic && is_instruction && self.user_allows_updates()
    }

    pub(super) fn mark_unhealthy(&mut self, target: &Target, fault: Fault) {
        self.state.unhealthy = Some(Unhealthy { target: target.clone(), fault });
    }

    /// The confirmed version works again.
    pub(super) fn recovered(&mut self) {
        self.state.unhealthy.take_if(|unhealthy| unhealthy.fault == Fault::Runtime);
    }

    /// When a restarted service that is not probed counts as healthy again.
    pub(super) fn recovery_due_ms(&self) -> Option<i64> {
        let is_probed = self.rules.alive_ms.is_none() && self.rules.health_every_ms > 0;
        self.state.unhealthy.as_ref().filter(|unhealthy| unhealthy.fault == Fault::Runtime && !is_probed)?;
        let run = self.state.installed.as_ref()?.run;
        run.is_up.then(|| run.since_ms + self.rules.alive_ms.unwrap_or(self.rules.health_within_ms))
    }

    /// Brings the next check forward to this time.
    pub fn check_by(&mut self, due_ms: i64) {
        self.state.checks.due_ms = self.state.checks.due_ms.min(due_ms);
    }
}
