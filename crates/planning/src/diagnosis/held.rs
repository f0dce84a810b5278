//! Health check for rollouts that cannot progress.

use tidegate_controller::status::{Cause, State};
use tidegate_machine::ReasonCode;
use tidegate_proto::admin::v1::RolloutSummary;

use super::Finding;

/// Warns about a rollout in progress that is held or blocked, a release that fails late or lacks its signature, or a rollback that has stopped.
pub fn of_held(rollout: &RolloutSummary) -> Option<Finding> {
    let RolloutSummary { release, cause, message, .. } = rollout;
    let has = |cause| crate::status::has_cause(rollout, cause);
    // A completed rollout names the release that has followed it.
    let is_replaced =
        has(Cause::Overtaken) || rollout.conditions.iter().any(|it| it.cause == Cause::Completed.as_str() && it.object.is_some());
    let found = match (State::parse(&rollout.state)?, Cause::parse(cause)) {
        // These have checks of their own, and a freeze with an end is no fault.
        (_, Some(Cause::Frozen | Cause::FilesMissing)) => return None,
        (State::Held, _) => {
            let details = rollout.held.as_ref().filter(|held| held.cause == *cause).map(|held| &held.message);
            let details = details.map(|details| format!(" When the hold began: {details}")).unwrap_or_default();
            format!("{release} is held: {cause}: {message}{details}")
        }
        (State::Blocked, _) => format!("{release} is blocked: {cause}: {message}"),
        // Much of the fleet may run it.
        (State::Paused, Some(Cause::GateFailed))
            if matches!(ReasonCode::split(&rollout.reason).0, Some(ReasonCode::LateTrouble | ReasonCode::MetricFailed)) =>
        {
            format!("{release}: {message}")
        }
        _ if has(Cause::RollbackFailed) || has(Cause::Failing) => format!("{release}: {message}"),
        (State::Running | State::Waiting | State::Completed, _) if has(Cause::SliceStopped) && !is_replaced => {
            format!("{release}: {message}")
        }
        // Expired metadata has a check of its own.
        (State::Running | State::Waiting | State::Completed, _) if has(Cause::FilesNotSigned) => format!("{release}: {message}"),
        _ => return None, // It progresses, or waits for an operator by design.
    };
    Some(Finding::warning("rollout", found, format!("tidegate rollout status {release}")))
}
