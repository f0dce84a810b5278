//! The controller loop on the leader: proposes the steps that are due, then sleeps until its inputs change or the next step is
//! due.

use std::sync::Arc;
use std::time::Duration;

use tidegate_controller::Controller;
use tidegate_machine::Code;
use tidegate_model::Command;
use tidegate_platform::Backoff;
use tidegate_proto::types::v1 as types;
use tokio::time::{Instant, timeout_at};

use crate::events::Events;
use crate::limits::{
    CONTROLLER_INTERVAL_MAX, CONTROLLER_INTERVAL_MIN, CONTROLLER_ROUNDS_MAX, IDLE_FACTOR, STEP_BACKOFF_MAX, STEP_BACKOFF_MIN,
};

pub(crate) async fn run(service: Arc<Events>) {
    let (mut leadership, mut versions) = (service.replica.consensus.leadership(), service.replica.snapshots.versions());
    let mut backoff = Backoff::new(STEP_BACKOFF_MIN, STEP_BACKOFF_MAX);
    let mut controller = Controller::default();
    loop {
        if !leadership.borrow_and_update().is_local {
            // Its counters hold on to old versions of the evidence.
            controller = Controller::default();
            if leadership.changed().await.is_err() {
                return;
            }
            continue;
        }
        versions.mark_unchanged();
        let began_at = Instant::now();
        let next = service.run_pass(&mut controller).await;
        let took = began_at.elapsed();
        let wake_at = match next {
            Next::After(delay) => {
                backoff.reset();
                let ended_at = Instant::now();
                // Changes during this sleep stay pending. A pass over millions of devices is slow, and must not monopolize a
                // core.
                tokio::time::sleep(CONTROLLER_INTERVAL_MIN.max(took * IDLE_FACTOR)).await;
                ended_at + delay
            }
            // New input does not end the backoff: it would only cause the same rejection.
            Next::Retry => {
                let until = Instant::now() + backoff.next_delay();
                let _is_elapsed = timeout_at(until, leadership.changed()).await.is_err();
                continue;
            }
        };
        let changed = async {
            tokio::select! {
                biased;
                changed = versions.changed() => changed.is_ok(),
                changed = leadership.changed() => changed.is_ok(),
                () = service.records.changed() => true,
            }
        };
        if timeout_at(wake_at, changed).await.is_ok_and(|is_open| !is_open) {
            return;
        }
    }
}

/// When to run the next pass.
enum Next {
    /// After this time, or earlier if an input changes.
    After(Duration),
    /// After a backoff, because a due step failed.
    Retry,
}

enum StepResult {
    Applied,
    /// Usually a concurrent write came first.
    Rejected,
    /// No result was received.
    Failed,
}

impl Events {
    /// Proposes due steps until none is left or a round makes no progress.
    async fn run_pass(&self, controller: &mut Controller) -> Next {
        for _ in 0..CONTROLLER_ROUNDS_MAX {
            let Ok(published) = self.replica.published() else { return Next::Retry };
            let health = self.evidence();
            let now = self.replica.now();
            let (input, mut owned) = (Arc::clone(&published), std::mem::take(controller));
            let evaluate = move || {
                let due = owned.due(&input.state, &health, now);
                let next = if due.is_empty() { owned.next_due(&input.state, &health, now) } else { None };
                (owned, due, next)
            };
            let Ok((owned, due, next)) = self.replica.blocking("controller pass", evaluate).await else { return Next::Retry };
            *controller = owned;
            if due.is_empty() {
                let wait = next.map_or(CONTROLLER_INTERVAL_MAX, |at| Duration::from_millis(at.since(now).as_millis()));
                return Next::After(wait.clamp(Duration::from_millis(1), CONTROLLER_INTERVAL_MAX));
            }
            let mut has_progressed = false;
            for command in due {
                match self.propose_step(command).await {
                    StepResult::Applied => has_progressed = true,
                    StepResult::Rejected => {}
                    StepResult::Failed => return Next::Retry,
                }
            }
            // On an unchanged state, the next round would get the same rejections.
            let current = self.replica.snapshots.load().state.config_version();
            if !has_progressed && current == published.state.config_version() {
                return Next::Retry;
            }
        }
        Next::Retry
    }

    async fn propose_step(&self, command: Command) -> StepResult {
        let summary = summary(&command);
        match self.replica.propose_as_controller(command).await {
            Some(types::Result { kind: Some(types::result::Kind::Outcome(_)) }) => {
                tracing::info!(step = summary, "applied a controller step");
                StepResult::Applied
            }
            Some(types::Result { kind: Some(types::result::Kind::Rejection(rejection)) }) => {
                if rejection.code != Code::Conflict.as_str() {
                    tracing::warn!(step = summary, code = rejection.code, "a controller step was rejected");
                }
                StepResult::Rejected
            }
            Some(types::Result { kind: None }) | None => StepResult::Failed,
        }
    }
}

/// A short description for the log, however many devices the step affects.
fn summary(command: &Command) -> String {
    match command {
        Command::ControllerStep(step) => format!("{} {}", step.step.as_str(), step.release),
        Command::Apply(documents) => format!("remember {}", documents.len()),
        // The controller proposes none of these.
        Command::Transition(_) | Command::Delete(_) | Command::Batch(_) | Command::Settings(_) | Command::Token(_) => {
            "other".to_owned()
        }
    }
}
