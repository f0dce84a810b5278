//! The queue of install events.
//!
//! Near its quota, a cluster refuses requests that contain no failure report. So while one is queued, every batch contains one.

use super::{Machine, backoff_ms};
use crate::limits::{EVENTS_BATCH_MAX, EVENTS_WAITING_MAX};
use crate::messages::{Event, Kind, Target};
use crate::text::for_event;

/// Events that are sent together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch(pub Vec<Event>);

/// The order in which a full queue drops events, first to last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Importance {
    Heartbeat,
    Progress,
    Success,
    Crash,
    FailedUpdate,
}

impl Machine {
    /// The events that are due, if there are any.
    #[must_use]
    pub fn batch(&self, now: i64) -> Option<Batch> {
        let events = &self.state.events;
        if events.is_empty() || now < self.state.report_due_ms {
            return None;
        }
        let mut batch: Vec<Event> = events.iter().take(self.batch_max).cloned().collect();
        if let Some(failure) = events.iter().position(is_failure).filter(|first| *first >= batch.len()) {
            batch.pop();
            batch.push(events[failure].clone());
        }
        Some(Batch(batch))
    }

    /// An upstream acknowledged the batch.
    pub fn report_succeeded(&mut self, batch: &Batch) {
        self.forget(batch);
        self.batch_max = EVENTS_BATCH_MAX;
        self.state.report_due_ms = 0;
    }

    /// No upstream acknowledged the batch: backs off, unless the first failure report was queued meanwhile.
    pub fn report_failed(&mut self, batch: &Batch, message: &str, retry_after_ms: Option<i64>, now: i64, random: u64) {
        self.state.report_error = Some(for_event(message));
        if self.has_queued_failure() && !batch.0.iter().any(is_failure) {
            return;
        }
        // The delay grows only while checks fail too: a rollout may be waiting for these events.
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

    fn has_queued_failure(&self) -> bool {
        self.state.events.iter().any(is_failure)
    }

    fn forget(&mut self, batch: &Batch) {
        self.state.report_error = None;
        self.state.events.retain(|event| !batch.0.iter().any(|sent| sent.event_id == event.event_id));
    }

    /// Queues an event, unless the cluster does not know the target.
    pub(super) fn report(&mut self, kind: Kind, target: &Target, code: &str, message: &str, now: i64) {
        if target.key().is_none() {
            return;
        }
        // The current delay was imposed on lesser events.
        if Importance::of(kind).is_failure() && !self.has_queued_failure() {
            self.state.report_due_ms = 0;
        }
        let state = &mut self.state;
        state.events_made += 1;
        state.events.push_back(Event {
            event_id: format!("{}-{}", state.id, state.events_made),
            kind,
            target: Target { version: target.version.as_deref().map(for_event), ..target.clone() },
            at_ms: now,
            code: for_event(code),
            message: for_event(message),
            run_minutes: 0,
        });
        if state.events.len() > EVENTS_WAITING_MAX {
            let least = (0..state.events.len()).min_by_key(|index| Importance::of(state.events[*index].kind));
            state.events.remove(least.unwrap_or(0));
        }
    }

    /// Queues an event about the current update, at most once per code or kind.
    pub(super) fn report_once(&mut self, kind: Kind, code: &str, message: &str, now: i64) {
        let what = if code.is_empty() { format!("{kind:?}") } else { code.to_owned() };
        let Some(update) = self.state.update.as_mut().filter(|update| !update.is_early && !update.reported.contains(&what))
        else {
            return;
        };
        update.reported.push(what);
        let target = update.target.clone();
        self.report(kind, &target, code, message, now);
    }
}

impl Importance {
    fn of(kind: Kind) -> Self {
        match kind {
            Kind::Running => Self::Heartbeat,
            Kind::Downloading | Kind::Installing | Kind::Rebooting | Kind::Deferred => Self::Progress,
            Kind::Succeeded => Self::Success,
            Kind::Crashed => Self::Crash,
            Kind::Failed | Kind::RolledBackLocally => Self::FailedUpdate,
        }
    }

    fn is_failure(self) -> bool {
        self >= Self::Crash
    }
}

fn is_failure(event: &Event) -> bool {
    Importance::of(event.kind).is_failure()
}
