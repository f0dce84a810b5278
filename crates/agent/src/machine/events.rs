//! The queue of install events.

use super::{Machine, backoff_ms};
use crate::limits::{EVENTS_BATCH_MAX, EVENTS_WAITING_MAX};
use crate::messages::{Event, Kind, Target};
use crate::text::for_event;

/// Events that are sent together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch(pub Vec<Event>);

impl Machine {
    /// The events that are due, if there are any.
    #[must_use]
    pub fn batch(&self, now: i64) -> Option<Batch> {
        let events = &self.state.events;
        let is_due = !events.is_empty() && self.state.report_due_ms <= now;
        is_due.then(|| Batch(events.iter().take(self.batch_max).cloned().collect()))
    }

    /// An upstream acknowledged the batch.
    pub fn report_succeeded(&mut self, batch: &Batch) {
        self.forget(batch);
        self.batch_max = EVENTS_BATCH_MAX;
        self.state.report_due_ms = 0;
    }

    /// No upstream acknowledged the batch: backs off.
    pub fn report_failed(&mut self, retry_after_ms: Option<i64>, now: i64, random: u64) {
        // Reports and checks fail together, so they share a failure count.
        let failures = self.state.checks.failures.max(1);
        let delay = backoff_ms(self.rules.retry_ms, self.rules.retry_ms_max, failures, random);
        self.state.report_due_ms = now + delay.max(retry_after_ms.unwrap_or(0));
    }

    /// An upstream rejected the entire batch for one invalid event. Halves the batch size until that event is isolated, then
    /// drops it.
    pub fn report_rejected(&mut self, batch: &Batch, message: &str, now: i64) {
        if batch.0.len() > 1 {
            self.batch_max = batch.0.len() / 2;
        } else {
            self.forget(batch);
            self.record_error("EVENT_REFUSED", message, now);
        }
    }

    fn forget(&mut self, batch: &Batch) {
        self.state.events.retain(|event| !batch.0.iter().any(|sent| sent.event_id == event.event_id));
    }

    /// Queues an event, unless the cluster does not know the target.
    pub(super) fn report(&mut self, kind: Kind, target: &Target, code: &str, message: &str, now: i64) {
        if target.key().is_none() {
            return;
        }
        let run_minutes = if kind == Kind::Running { self.minutes_run(now) } else { 0 };
        let state = &mut self.state;
        state.events_made += 1;
        state.events.push_back(Event {
            event_id: format!("{}-{}", state.id, state.events_made),
            kind,
            target: Target { version: target.version.as_deref().map(for_event), ..target.clone() },
            at_ms: now,
            code: for_event(code),
            message: for_event(message),
            run_minutes,
        });
        if state.events.len() > EVENTS_WAITING_MAX {
            let least = state.events.iter().position(|event| event.kind == Kind::Running).unwrap_or(0);
            state.events.remove(least);
        }
    }

    /// Queues an event about the current update, at most once per code or kind.
    pub(super) fn report_once(&mut self, kind: Kind, code: &str, message: &str, now: i64) {
        let what = if code.is_empty() { format!("{kind:?}") } else { code.to_owned() };
        let Some(update) = self.state.update.as_mut().filter(|update| !update.reported.contains(&what)) else { return };
        update.reported.push(what);
        let target = update.target.clone();
        self.report(kind, &target, code, message, now);
    }

    fn minutes_run(&self, now: i64) -> u32 {
        u32::try_from((now - self.running_since_ms).max(0) / 60_000).unwrap_or(u32::MAX)
    }

    /// Whether the cluster knows the installed software.
    pub(super) fn reports_running(&self) -> bool {
        self.state.installed.as_ref().is_some_and(|installed| installed.target.key().is_some())
    }

    pub(super) fn report_running(&mut self, now: i64) {
        if now - self.running_since_ms < self.rules.report_every_ms {
            return;
        }
        if let Some(installed) = &self.state.installed {
            let target = installed.target.clone();
            if !self.is_service() || installed.run.is_up {
                self.report(Kind::Running, &target, "", "", now);
            }
        }
        self.running_since_ms = now;
    }
}
