//! The controller loop on the leader: proposes the steps that are due, then sleeps until its inputs change or the next step is
//! due.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_controller::is_gate_failure;
use tidegate_fleet::FleetState;
use tidegate_machine::Code;
use tidegate_model::{Command, Spec};
use tidegate_platform::{Backoff, BootTime};
use tidegate_proto::types::v1 as types;
use tidegate_replica::{ErrorClass, Result};
use tokio::time::{Instant, timeout, timeout_at};

use crate::events::Events;
use crate::limits::{
    CONTROLLER_INTERVAL_MAX, CONTROLLER_INTERVAL_MIN, CONTROLLER_ROUNDS_MAX, IDLE_FACTOR, IDLE_MAX, SCAN_PAUSE, STEP_BACKOFF_MAX,
    STEP_BACKOFF_MIN, STEPS_IN_FLIGHT_MAX, VERDICT_INTERVAL_MAX,
};
use crate::step_retries::{self, StepRetries};

pub(crate) async fn run(service: Arc<Events>) {
    let (mut leadership, mut versions) = (service.replica.consensus.leadership(), service.replica.snapshots.versions());
    let mut backoff = Backoff::new(STEP_BACKOFF_MIN, STEP_BACKOFF_MAX);
    let mut retries = StepRetries::default();
    loop {
        if !leadership.borrow_and_update().is_local {
            service.clear_failures(retries.retain_due(std::iter::empty()));
            service.controller.reset().await;
            if leadership.changed().await.is_err() {
                return;
            }
            continue;
        }
        versions.mark_unchanged();
        let wake_at = match service.run_pass(&mut retries).await {
            Next::After { delay, computed_for } => {
                backoff.reset();
                let ended_at = Instant::now();
                service.rest(computed_for).await;
                retries.next_retry_at().into_iter().fold(ended_at + delay, Instant::min)
            }
            // New input does not end the backoff: it would only cause the same rejection.
            Next::Retry => {
                let until = Instant::now() + backoff.next_delay();
                let waiting = async {
                    tokio::select! {
                        biased;
                        _ = leadership.changed() => {}
                        () = service.stop_failing_releases() => {}
                    }
                };
                let _is_elapsed = timeout_at(until, waiting).await.is_err();
                continue;
            }
        };
        let changed = async {
            tokio::select! {
                biased;
                changed = versions.changed() => changed.is_ok(),
                changed = leadership.changed() => changed.is_ok(),
                () = service.records.changed() => true,
                () = service.controller.query_results.notified() => true,
                () = service.monitor.controller.idle() => true,
            }
        };
        if timeout_at(wake_at, changed).await.is_ok_and(|is_open| !is_open) {
            return;
        }
    }
}

/// When to run the next pass.
enum Next {
    /// After `delay`, or earlier if an input changes. `computed_for` excludes the waits for the lock and for proposals.
    After { delay: Duration, computed_for: Duration },
    /// After a backoff, because the cluster takes no writes or a verdict was rejected.
    Retry,
}

/// The result of one evaluation.
struct Round {
    due: Vec<Command>,
    /// The due commands that wait for their retry.
    waiting: Vec<Command>,
    /// The time until a step may become due; `None` if one is due already, or none is scheduled.
    wait: Option<Duration>,
    config_version: u64,
    began_at: BootTime,
    took: Duration,
}

#[derive(PartialEq, Eq)]
enum StepResult {
    Applied,
    /// Usually a concurrent write came first.
    Conflict,
    /// The cluster refuses this command, for this reason.
    Refused(String),
    /// No result was received.
    Failed,
}

impl Events {
    /// Proposes due steps until none is left or a round makes no progress.
    async fn run_pass(self: &Arc<Self>, retries: &mut StepRetries) -> Next {
        let arrivals = || self.records.with_replicated(FleetState::arrivals);
        let (arrivals_before, mut computed_for) = (arrivals(), Duration::ZERO);
        for _ in 0..CONTROLLER_ROUNDS_MAX {
            let Ok(Round { due, waiting, wait, config_version, began_at, took }) = self.evaluate(retries.clone()).await else {
                return Next::Retry;
            };
            self.clear_failures(retries.retain_due(due.iter().chain(&waiting)));
            computed_for += took;
            let mut unwritten = due.iter().filter(|command| is_verdict(command)).count();
            if unwritten == 0 {
                self.monitor.controller.record_judged(began_at);
            }
            if due.is_empty() {
                let delay = wait.unwrap_or(CONTROLLER_INTERVAL_MAX).clamp(Duration::from_millis(1), CONTROLLER_INTERVAL_MAX);
                return Next::After { delay, computed_for };
            }
            let (mut due, mut has_progressed) = (due.into_iter(), false);
            while due.len() > 0 {
                let batch: Vec<Command> = due.by_ref().take(STEPS_IN_FLIGHT_MAX).collect();
                let steps: Vec<_> = batch.iter().map(|command| (step_retries::task(command), is_verdict(command))).collect();
                let results = join_all(batch.into_iter().map(|command| self.propose_step(command))).await;
                let has_failed = results.contains(&StepResult::Failed);
                for ((task, is_verdict), result) in steps.into_iter().zip(results) {
                    let is_applied = result == StepResult::Applied;
                    (unwritten, has_progressed) =
                        (unwritten - usize::from(is_applied && is_verdict), has_progressed || is_applied);
                    self.record_step(task, result, config_version, retries);
                }
                if unwritten == 0 {
                    self.monitor.controller.record_judged(began_at);
                }
                if has_failed {
                    return Next::Retry;
                }
            }
            // Verdicts are never left out, so on an unchanged state the next round would get the same rejections.
            if unwritten > 0 && !has_progressed && self.replica.snapshots.load().state.config_version() == config_version {
                return Next::Retry;
            }
        }
        // A large fleet can keep steps due for a long time. A backoff would then delay verdicts.
        if arrivals() == arrivals_before { Next::Retry } else { Next::After { delay: Duration::ZERO, computed_for } }
    }

    /// `config_version` is that of the state for which the step was computed.
    fn record_step(&self, task: String, result: StepResult, config_version: u64, retries: &mut StepRetries) {
        let error = match result {
            StepResult::Applied => {
                self.replica.task_failures.clear(&task);
                return retries.record_success(&task);
            }
            StepResult::Conflict if self.replica.snapshots.load().state.config_version() == config_version => {
                "the step conflicts with the state for which it was computed".to_owned()
            }
            StepResult::Conflict | StepResult::Failed => return,
            StepResult::Refused(error) => error,
        };
        self.replica.report_task::<()>(&task, Err(error));
        retries.record_failure(task, Instant::now());
    }

    fn clear_failures(&self, tasks: Vec<String>) {
        tasks.iter().for_each(|task| self.replica.task_failures.clear(task));
    }

    /// Proposes only verdicts, as reports arrive: a step that keeps being rejected must not let a bad release continue. Never returns.
    async fn stop_failing_releases(self: &Arc<Self>) {
        loop {
            if !self.controller.is_scanning().await {
                let _has_changed = timeout(VERDICT_INTERVAL_MAX, self.records.changed()).await.is_ok();
            }
            let Ok(Round { due, config_version, began_at, took, .. }) = self.evaluate(StepRetries::default()).await else {
                tokio::time::sleep(STEP_BACKOFF_MIN).await;
                continue;
            };
            let mut results = Vec::new();
            for command in due.into_iter().filter(is_verdict) {
                results.push(self.propose_step(command).await);
            }
            if results.iter().all(|result| *result == StepResult::Applied) {
                self.monitor.controller.record_judged(began_at);
            } else if results.iter().any(|result| matches!(result, StepResult::Conflict | StepResult::Refused(_))) {
                // A rejection takes a log entry, and only another state can change it.
                let _is_open =
                    self.replica.snapshots.versions().wait_for(|(_, version)| *version != config_version).await.is_ok();
            }
            self.rest(took).await;
        }
    }

    /// Keeps the controller from monopolizing a core. Changes meanwhile stay pending. A rollout that waits for a scan cuts it short.
    async fn rest(&self, computed_for: Duration) {
        let is_scanning = self.controller.is_scanning().await;
        tokio::time::sleep(if is_scanning { SCAN_PAUSE } else { idle_time(computed_for) }).await;
    }

    async fn evaluate(self: &Arc<Self>, retries: StepRetries) -> Result<Round> {
        let instant = Instant::now();
        let clock = Arc::clone(&self.replica.platform.clock);
        let is_log_full = self.log.status().is_disk_low;
        let round = self.with_controller("controller pass", move |controller, state, fleet_state, now| {
            controller.is_log_full = is_log_full;
            let began_at = clock.boot();
            let is_waiting = |command: &Command| retries.is_waiting(command, instant) && !is_verdict(command);
            let (waiting, due): (Vec<_>, Vec<_>) = controller.due(state, fleet_state, now).into_iter().partition(is_waiting);
            let next = if due.is_empty() { controller.next_due(state, fleet_state, now) } else { None };
            let wait = next.map(|at| Duration::from_millis(at.since(now).as_millis()));
            Round { due, waiting, wait, config_version: state.config_version(), began_at, took: clock.boot().since(began_at) }
        });
        round.await
    }

    async fn propose_step(&self, command: Command) -> StepResult {
        let summary = summary(&command);
        match self.replica.propose_as_controller(command).await.map(|result| result.kind) {
            Ok(Some(types::result::Kind::Outcome(_))) => {
                tracing::info!(step = summary, "applied a controller step");
                StepResult::Applied
            }
            Ok(Some(types::result::Kind::Rejection(rejection))) if rejection.code == Code::Conflict.as_str() => {
                StepResult::Conflict
            }
            Ok(Some(types::result::Kind::Rejection(rejection))) => {
                StepResult::Refused(format!("{}: {}", rejection.code, rejection.message))
            }
            Err(error) if matches!(error.class(), ErrorClass::InvalidArgument | ErrorClass::FailedPrecondition) => {
                StepResult::Refused(error.to_string())
            }
            Ok(None) | Err(_) => StepResult::Failed,
        }
    }
}

/// Whether a gated rollout is unsafe until the command is written: a gate failure, or a hold for a failing group of devices or for
/// refused reports.
fn is_verdict(command: &Command) -> bool {
    let begins_hold = |spec: &Spec| matches!(spec, Spec::Hold(hold) if hold.until.is_none());
    is_gate_failure(command)
        || matches!(command, Command::Apply(documents) if documents.iter().any(|document| begins_hold(&document.spec)))
}

fn idle_time(computed_for: Duration) -> Duration {
    (computed_for * IDLE_FACTOR).clamp(CONTROLLER_INTERVAL_MIN, IDLE_MAX)
}

/// A short description for the log, however many devices the step affects.
fn summary(command: &Command) -> String {
    match command {
        Command::ControllerStep(step) => format!("{} {}", step.step.as_str(), step.release),
        Command::Apply(documents) => format!("remember {}", documents.len()),
        _ => "other".to_owned(), // The controller proposes nothing else.
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_pass_does_not_delay_the_next_by_much() {
        let idle_ms = [0, 30, 5_000].map(|computed_ms| idle_time(Duration::from_millis(computed_ms)).as_millis());
        assert_eq!(idle_ms, [50, 120, 250]);
    }
}
