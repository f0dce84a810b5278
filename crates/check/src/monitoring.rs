//! Fails closed: a gated rollout is offered only with a recent proof that device reports are recorded and judged.

use std::time::Duration;

use tidegate_eligibility::{Decision, Source, needs_monitoring};
use tidegate_model::{Catalog, ReleaseId, waitlist};

use crate::limits::MONITORING_BOUND_MIN;

/// The part of monitoring that has no recent proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MonitoringGap {
    /// Reports do not reach the event log.
    #[error("device reports cannot be recorded")]
    NotRecorded,
    /// The controller does not evaluate them, or cannot write its verdict.
    #[error("device reports cannot be judged")]
    NotJudged,
}

/// Whether a proof of monitoring is recent enough for a process with this staleness bound. A product's tighter bound does not apply:
/// unlike freshness, the proof cannot be renewed for a single check.
#[must_use]
pub fn is_monitored(age: Option<Duration>, max_staleness: Duration) -> bool {
    age.is_some_and(|age| age <= max_staleness.max(MONITORING_BOUND_MIN))
}

/// The gated rollout in progress that a decision would expose the device to. After completion, only slots of a waitlist are gated.
pub(crate) fn gated_target<'s>(catalog: &Catalog, decision: &Decision<'s>, device: Option<&str>) -> Option<&'s ReleaseId> {
    let id = decision.target?.release.filter(|_| decision.source == Some(Source::Release))?;
    let release = &catalog.releases().get(id)?.body;
    let has_slot = || device.is_some_and(|key| release.rollout.admitted.contains(key)) && waitlist::exists(catalog, release);
    (needs_monitoring(catalog, release) || has_slot()).then_some(id)
}
