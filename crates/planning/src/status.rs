//! A rollout's status as the admin API returns it.

use tidegate_controller::status::{Cause, Condition, Status};
use tidegate_model::{Catalog, Ppm, Timestamp};
use tidegate_proto::admin::v1::{RolloutCondition, RolloutSummary};

use crate::RolloutView;

/// Converts the status of a release of `catalog`.
pub fn summary(catalog: &Catalog, status: &Status<'_>) -> RolloutSummary {
    let (release, view) = (status.release, RolloutView::of(catalog, status.release, status.as_of));
    let mut out = RolloutSummary::default();
    out.release = release.id.to_string();
    out.product = release.product.to_string();
    out.cohort = release.cohort.to_string();
    out.state = status.state().as_str().into();
    out.cause = status.cause().as_str().into();
    out.offered = status.is_offered();
    out.conditions = status.conditions.iter().map(condition).collect();
    out.action = status.action().map_or("", |action| action.as_str()).into();
    out.command = status.command().unwrap_or_default();
    out.message = status.to_string();
    out.total_counts = status.counts.total.map(Into::into);
    out.stage_counts = status.counts.stage.map(Into::into);
    out.targets = status.counts.targets;
    out.blocked = status.counts.blocked;
    out.online = status.counts.online;
    out.estimated_finish_ms = status.estimated_finish.map(tidegate_model::Timestamp::as_millis);
    out.admitted = status.counts.admitted;
    out.lifecycle = release.rollout.state.as_str().into();
    out.reason.clone_from(&release.rollout.reason);
    out.stage_number = release.rollout.stage_index + 1;
    out.stage = status.stage().map(|stage| stage.name.clone()).unwrap_or_default();
    out.stage_count = u32::try_from(status.policy.stages.len()).unwrap_or(u32::MAX);
    out.sub_status = status.sub_status().map_or("", |phase| phase.as_str()).into();
    out.share_ppm = view.share.map(Ppm::get);
    out.next_change_at_ms = view.next_change_at.map(Timestamp::as_millis);
    out.held = status.held.as_ref().map(Into::into);
    // The stored causes are a released type, which has none for a query.
    if let Some(held) = out.held.as_mut().filter(|_| status.has(Cause::QueryUnavailable)) {
        Cause::QueryUnavailable.as_str().clone_into(&mut held.cause);
    }
    out
}

/// Whether one of the conditions of a summary has this cause.
pub fn has_cause(rollout: &RolloutSummary, cause: Cause) -> bool {
    rollout.conditions.iter().any(|it| Cause::parse(&it.cause) == Some(cause))
}

fn condition(condition: &Condition) -> RolloutCondition {
    let mut out = RolloutCondition::default();
    out.cause = condition.cause.as_str().into();
    out.object = condition.object.as_ref().map(Into::into);
    out.until_ms = condition.until.map(Timestamp::as_millis);
    out
}
