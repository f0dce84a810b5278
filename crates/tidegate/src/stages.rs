//! The stages of a rollout as bars: how far each has come, and what its devices say. Pure.

use tidegate_client::RolloutStatus;
use tidegate_client::admin::v1::{RolloutProgress, StageProgress};
use tidegate_model::{Object, RolloutState, StageState};

use crate::drawing::stacked;

/// Width of a bar, in characters.
const WIDTH: usize = 30;

/// A bar for each stage; empty if nothing is known of them.
pub fn drawn(status: &RolloutStatus) -> Vec<String> {
    let (Object::Release(stored), Some(progress)) = (&status.release, &status.progress) else { return Vec::new() };
    let rollout = &stored.body.rollout;
    let current = match (rollout.state, rollout.stage_state) {
        (RolloutState::Draft, _) => 0,
        (RolloutState::Completed, _) => progress.stages.len(),
        (_, StageState::Passed) => usize::try_from(rollout.stage_index).unwrap_or(usize::MAX).saturating_add(1),
        _ => usize::try_from(rollout.stage_index).unwrap_or(usize::MAX),
    };
    let width = progress.stages.iter().map(|stage| stage.name.chars().count()).max().unwrap_or_default();
    let mut out = Vec::new();
    for (number, stage) in progress.stages.iter().enumerate() {
        let place = number.cmp(&current);
        let bar = bar(stage, place.is_eq().then_some(progress));
        let words = match place {
            std::cmp::Ordering::Less => format!("passed; {}", outcomes(stage)),
            std::cmp::Ordering::Equal if rollout.state == RolloutState::Draft => "not published".to_owned(),
            std::cmp::Ordering::Equal => outcomes(stage),
            std::cmp::Ordering::Greater => String::new(),
        };
        let line = format!("{:>3} {:<width$} {bar:<WIDTH$} {words}", number + 1, stage.name);
        out.push(line.trim_end().to_owned());
    }
    out
}

/// Healthy devices, failed ones, those under way, and those that have not tried; these are known of the current stage alone.
fn bar(stage: &StageProgress, current: Option<&RolloutProgress>) -> String {
    let counts = stage.counts.unwrap_or_default();
    let whole = current.map_or(0, |progress| progress.known).max(counts.attempted);
    let rest = whole - counts.attempted;
    stacked(&[('█', counts.succeeded), ('x', counts.failed), ('░', counts.running), ('·', rest)], WIDTH)
}

fn outcomes(stage: &StageProgress) -> String {
    let counts = stage.counts.unwrap_or_default();
    if counts.attempted == 0 {
        return "no device has tried it here".to_owned();
    }
    let mut words = format!("{} healthy, {} failed", counts.succeeded, counts.failed);
    if counts.running > 0 {
        words.push_str(&format!(", {} under way", counts.running));
    }
    if let Some(excluded) = stage.excluded_ppm {
        words.push_str(&format!("; a failure rate above {:.1} % is excluded", f64::from(excluded) / 1e4));
    }
    words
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
    fn a_bar_shows_who_is_healthy_who_failed_and_who_is_awaited() {
        let progress = RolloutProgress { known: 30, ..RolloutProgress::default() };
        assert_eq!(bar(&stage("pilot", 10, 1, 4), Some(&progress)), format!("{}x░░░░{}", "█".repeat(10), "·".repeat(15)));
        assert_eq!(bar(&stage("canary", 10, 0, 0), None), "█".repeat(30));
        assert_eq!(bar(&stage("canary", 1_000_000, 1, 0), None), format!("{}x", "█".repeat(29)), "one failure can be seen");
        assert_eq!(bar(&stage("broad", 0, 0, 0), None), "");
    }

    #[test]
    fn the_words_say_what_the_sample_excludes() {
        assert_eq!(outcomes(&stage("canary", 10, 0, 0)), "10 healthy, 0 failed; a failure rate above 25.9 % is excluded");
        assert_eq!(outcomes(&stage("canary", 10, 2, 1)), "10 healthy, 2 failed, 1 under way");
    }
}
