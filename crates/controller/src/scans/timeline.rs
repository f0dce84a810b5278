//! The attempts at one release, over time and by device model.

use std::collections::BTreeMap;

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::known::Loaded;
use tidegate_model::{DeviceKey, ReleaseId, Timestamp};

use super::{Inputs, Scan};
use crate::device_outcomes::{DeviceOutcomes, count_outcomes};
use crate::limits::{MODEL_ATTRIBUTE, QUERY_STEP_ROWS, TIMELINE_MODELS_MAX, TIMELINE_POINTS_MAX};

/// The attempts that are still stored.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// What happened in each interval, by its start.
    pub points: BTreeMap<Timestamp, Point>,
    /// When the first device of each stage began.
    pub stages: BTreeMap<u32, Timestamp>,
    /// By the attribute `model`; empty for devices without one.
    pub models: BTreeMap<String, ModelOutcomes>,
    /// Current outcomes and failure codes.
    pub outcomes: Option<DeviceOutcomes>,
}

/// Numbers of devices. Each counts with its latest outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field counts what it names")]
pub struct Point {
    pub began: u64,
    pub succeeded: u64,
    pub failed: u64,
}

impl std::ops::AddAssign for Point {
    fn add_assign(&mut self, other: Self) {
        self.began += other.began;
        self.succeeded += other.succeeded;
        self.failed += other.failed;
    }
}

/// The devices of one model.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModelOutcomes {
    /// Those with an outcome.
    pub finished: u64,
    /// Those whose latest outcome is a failure.
    pub failed: u64,
}

/// Builds a [`Timeline`].
pub struct TimelineScan {
    release: ReleaseId,
    last: Option<DeviceKey>,
    interval_ms: i64,
    timeline: Timeline,
}

impl TimelineScan {
    /// A scan that has read nothing yet.
    #[must_use]
    pub fn new(release: ReleaseId) -> Self {
        Self { release, last: None, interval_ms: 250, timeline: Timeline::default() }
    }

    fn add(&mut self, attempt: &Attempt, model: &str) {
        if let Some(began_at) = attempt.began_at.or(attempt.outcomes.first().map(|outcome| outcome.ingested.at)) {
            self.point(began_at).began += 1;
            if let Some(first) = attempt.first_in.map(|stage| self.timeline.stages.entry(stage).or_insert(began_at)) {
                *first = began_at.min(*first);
            }
        }
        if let Some(outcome) = attempt.outcomes.last() {
            let failed = u64::from(outcome.ending.is_failure());
            *self.point(outcome.ingested.at) += Point { began: 0, succeeded: 1 - failed, failed };
            let models = &mut self.timeline.models;
            let has_room = models.len() < TIMELINE_MODELS_MAX || models.contains_key(model);
            let counts = models.entry(if has_room { model.to_owned() } else { String::new() }).or_default();
            counts.finished += 1;
            counts.failed += failed;
        }
        while self.timeline.points.len() > TIMELINE_POINTS_MAX {
            self.interval_ms *= 2;
            for (at, point) in std::mem::take(&mut self.timeline.points) {
                *self.point(at) += point;
            }
        }
    }

    fn point(&mut self, at: Timestamp) -> &mut Point {
        self.timeline.points.entry(Timestamp::from_millis(at.as_millis() / self.interval_ms * self.interval_ms)).or_default()
    }
}

impl Scan for TimelineScan {
    type Output = Timeline;

    fn step(&mut self, Inputs { catalog, fleet_state, now }: Inputs<'_>) -> Option<u64> {
        let (product, last) = (&catalog.releases().get(&self.release)?.body.product, self.last.take());
        if last.is_none() {
            self.timeline.outcomes = count_outcomes(catalog, fleet_state, &self.release, None, now);
        }
        let attempts = fleet_state.attempts_from(&self.release, last.clone()).skip_while(|(key, _)| Some(key) == last.as_ref());
        for (rows, (key, attempt)) in (1..).zip(attempts) {
            let device = Loaded::find(catalog, fleet_state, product, &key);
            self.add(&attempt, device.known().resolved_attribute(MODEL_ATTRIBUTE).unwrap_or_default());
            if rows == QUERY_STEP_ROWS {
                self.last = Some(key);
                return Some(rows as u64);
            }
        }
        None
    }

    fn output(&self) -> Timeline {
        self.timeline.clone()
    }
}
