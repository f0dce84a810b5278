//! The background tasks of this node that currently fail. Its status lists them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tidegate_proto::admin::v1::TaskFailure;

use crate::limits::TASK_FAILURES_MAX;

/// By task.
#[derive(Default)]
pub struct TaskFailures(Mutex<BTreeMap<String, TaskFailure>>);

impl TaskFailures {
    /// All of them, in the order of their names.
    #[must_use]
    pub fn list(&self) -> Vec<TaskFailure> {
        self.lock().values().cloned().collect()
    }

    /// The task has succeeded, or is no longer needed.
    pub fn clear(&self, task: &str) {
        self.lock().remove(task);
    }

    pub(crate) fn record(&self, task: &str, error: String, now_ms: i64) {
        let mut failures = self.lock();
        if failures.len() < TASK_FAILURES_MAX || failures.contains_key(task) {
            let failure = failures.entry(task.to_owned()).or_default();
            failure.since_ms = if failure.attempts == 0 { now_ms } else { failure.since_ms };
            (failure.task, failure.error, failure.attempts) = (task.to_owned(), error, failure.attempts + 1);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, TaskFailure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_keeps_its_start_and_its_last_error_until_it_is_cleared() {
        let failures = TaskFailures::default();
        failures.record("scrub", "first".to_owned(), 1);
        failures.record("scrub", "second".to_owned(), 2);
        let listed: Vec<_> = failures.list().into_iter().map(|it| (it.error, it.since_ms, it.attempts)).collect();
        assert_eq!(listed, [("second".to_owned(), 1, 2)]);
        failures.clear("scrub");
        assert!(failures.list().is_empty());
    }
}
