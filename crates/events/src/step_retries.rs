//! Backs off from the controller steps that fail, each on its own, so that they delay no other rollout.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Command, Spec};
use tidegate_platform::Backoff;
use tokio::time::Instant;

use crate::limits::{STEP_BACKOFF_MAX, STEP_BACKOFF_MIN};

/// By [`task`]: its backoff, and when it is retried.
#[derive(Clone, Default)]
pub(crate) struct StepRetries(BTreeMap<String, (Backoff, Instant)>);

/// What a command is for, as the status of the node names it.
pub(crate) fn task(command: &Command) -> String {
    let first = if let Command::Apply(documents) = command { documents.first().map(|document| &document.spec) } else { None };
    match (command, first) {
        (Command::ControllerStep(step), _) => format!("take the next step of rollout {}", step.release),
        (Command::Transition(transition), _) => format!("change the state of rollout {}", transition.release),
        (_, Some(Spec::Hold(hold))) => format!("write the automatic {} holds of product {}", hold.kind.as_str(), hold.product),
        (_, Some(Spec::Failure(failure))) => format!("record the failures of devices of product {}", failure.product),
        _ => "write an automatic change".to_owned(), // The controller's other commands are rare.
    }
}

impl StepRetries {
    pub(crate) fn record_failure(&mut self, task: String, now: Instant) {
        let (backoff, retry_at) = self.0.entry(task).or_insert((Backoff::new(STEP_BACKOFF_MIN, STEP_BACKOFF_MAX), now));
        *retry_at = now + backoff.next_delay();
    }

    pub(crate) fn record_success(&mut self, task: &str) {
        self.0.remove(task);
    }

    pub(crate) fn is_waiting(&self, command: &Command, now: Instant) -> bool {
        !self.0.is_empty() && self.0.get(&task(command)).is_some_and(|(_, retry_at)| now < *retry_at)
    }

    /// Forgets the tasks for which no command is due any more, and returns them.
    pub(crate) fn retain_due<'a>(&mut self, due: impl Iterator<Item = &'a Command>) -> Vec<String> {
        let due: BTreeSet<String> = due.take_while(|_| !self.0.is_empty()).map(task).collect();
        self.0.extract_if(.., |task, _| !due.contains(task)).map(|(task, _)| task).collect()
    }

    pub(crate) fn next_retry_at(&self) -> Option<Instant> {
        self.0.values().map(|(_, retry_at)| *retry_at).min()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{ReleaseId, Transition, Verb};

    use super::*;

    #[test]
    fn only_the_failing_rollout_waits_and_ever_longer() {
        let [failing, other] =
            ["r1", "r2"].map(|id| Command::Transition(Transition::new(ReleaseId::new(id).unwrap(), Verb::Complete)));
        let (mut retries, now) = (StepRetries::default(), Instant::now());
        retries.record_failure(task(&failing), now);
        assert!(retries.is_waiting(&failing, now) && !retries.is_waiting(&other, now));
        assert!(!retries.is_waiting(&failing, now + STEP_BACKOFF_MIN));
        retries.record_failure(task(&failing), now);
        assert_eq!(retries.next_retry_at(), Some(now + 2 * STEP_BACKOFF_MIN));
        assert!(retries.retain_due([&failing, &other].into_iter()).is_empty());
        assert_eq!(retries.retain_due([&other].into_iter()), [task(&failing)]);
    }
}
