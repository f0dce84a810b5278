//! Progress bars for the stages of a rollout.

use tidegate_client::RolloutStatus;
use tidegate_client::admin::v1::{RolloutProgress, StageProgress};
use tidegate_model::{Object, Policy, RolloutState, StageState, StoredBody as _};
use tidegate_planning::StageEnd;

use crate::drawing::stacked;

/// Width of a bar, in characters.
const WIDTH: usize = 30;

/// One line per stage; empty if progress is unavailable.
pub fn render(status: &RolloutStatus) -> Vec<String> {
    let (Object::Release(stored), Some(progress)) = (&status.release, &status.progress) else { return Vec::new() };
    let rollout = &stored.body.rollout;
    let current = match (rollout.state, rollout.stage_state) {
        (RolloutState::Draft, _) => 0,
        (RolloutState::Completed, _) => progress.stages.len(),
        (_, StageState::Passed) => usize::try_from(rollout.stage_index).unwrap_or(usize::MAX).saturating_add(1),
        _ => usize::try_from(rollout.stage_index).unwrap_or(usize::MAX),
    };
    let is_withdrawn = rollout.state == RolloutState::RolledBack;
    let width = progress.stages.iter().map(|stage| stage.name.chars().count()).max().unwrap_or_default();
    let policy = status.policy.as_ref().and_then(Policy::of);
    if policy.is_none() && rollout.state == RolloutState::Draft {
        return vec!["it has no policy, and gets default stages when it is published".to_owned()];
    }
    let mut out = Vec::new();
    for (number, stage) in progress.stages.iter().enumerate() {
        let order = number.cmp(&current);
        let bar = bar(stage, order.is_eq().then_some(progress));
        let end = policy.and_then(|policy| StageEnd::of(&stored.body, &policy.body, number)).unwrap_or(StageEnd::Passed).as_str();
        let summary = match order {
            std::cmp::Ordering::Less if is_withdrawn || progress.held.is_some() => format!("{end}; {}", reports(stage)),
            std::cmp::Ordering::Less => format!("{end}; {}", outcomes(stage)),
            std::cmp::Ordering::Equal if rollout.state == RolloutState::Draft => "not published".to_owned(),
            std::cmp::Ordering::Equal if rollout.held().is_some() => format!("held; {}", reports(stage)),
            std::cmp::Ordering::Equal if is_withdrawn => reports(stage),
            std::cmp::Ordering::Equal => outcomes(stage),
            std::cmp::Ordering::Greater => String::new(),
        };
        let line = format!("{:>3} {:<width$} {bar:<WIDTH$} {summary}", number + 1, stage.name);
        out.push(line.trim_end().to_owned());
    }
    out
}

/// Healthy, failed, in-progress and pending devices. Pending ones are known only for the current stage.
fn bar(stage: &StageProgress, current: Option<&RolloutProgress>) -> String {
    let counts = stage.counts.unwrap_or_default();
    let total = current.map_or(0, |progress| progress.known).max(counts.attempted);
    let rest = total - counts.attempted;
    stacked(&[('█', counts.succeeded), ('x', counts.failed), ('░', counts.running), ('·', rest)], WIDTH)
}

/// While a rollout is held, or once it is withdrawn, a reported success says little about health or the failure rate.
fn reports(stage: &StageProgress) -> String {
    let counts = stage.counts.unwrap_or_default();
    format!("{} succeeded, {} failed, {} without an outcome", counts.succeeded, counts.failed, counts.running)
}

fn outcomes(stage: &StageProgress) -> String {
    let counts = stage.counts.unwrap_or_default();
    if counts.attempted == 0 {
        return "no outcomes".to_owned();
    }
    let mut summary = format!("{} succeeded, {} failed", counts.succeeded, counts.failed);
    if counts.running > 0 {
        summary.push_str(&format!(", {} without an outcome", counts.running));
    }
    if let Some(bound) = stage.excluded_ppm {
        summary.push_str(&format!("; failure rate below {:.1}% (95% confidence)", (f64::from(bound) / 1e4).max(0.1)));
    }
    summary
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_client::admin::v1::RolloutCounts;

    use super::*;

    fn stage(name: &str, succeeded: u64, failed: u64, running: u64) -> StageProgress {
        let counts = RolloutCounts { attempted: succeeded + failed + running, succeeded, failed, running, ..Default::default() };
        StageProgress { name: name.to_owned(), counts: Some(counts), excluded_ppm: (failed == 0).then_some(259_000) }
    }

    #[test]
    fn a_bar_shows_each_outcome_to_scale() {
        let progress = RolloutProgress { known: 30, ..RolloutProgress::default() };
        assert_eq!(bar(&stage("pilot", 10, 1, 4), Some(&progress)), format!("{}x░░░░{}", "█".repeat(10), "·".repeat(15)));
        assert_eq!(bar(&stage("canary", 10, 0, 0), None), "█".repeat(30));
        assert_eq!(bar(&stage("canary", 1_000_000, 1, 0), None), format!("{}x", "█".repeat(29)), "one failure can be seen");
        assert_eq!(bar(&stage("broad", 0, 0, 0), None), "");
    }

    #[test]
    fn the_summary_bounds_the_failure_rate() {
        assert_eq!(outcomes(&stage("canary", 10, 0, 0)), "10 succeeded, 0 failed; failure rate below 25.9% (95% confidence)");
        assert_eq!(outcomes(&stage("canary", 10, 2, 1)), "10 succeeded, 2 failed, 1 without an outcome");
    }
}
