//! Queries on the release graphs of one product.

use std::collections::BTreeSet;

use tidegate_model::{CohortId, Release, ReleaseId, RolloutState};

/// The last release in a cohort's graph that is active or completed, enabled, and not a dead end.
pub fn latest_offered<'r>(releases: &'r [Release], cohort: &CohortId) -> Option<&'r Release> {
    let is_offered = |release: &&Release| {
        matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed) && !release.disabled && !release.dead_end
    };
    let mut next: Option<&ReleaseId> = None;
    for _ in 0..releases.len() {
        let found =
            releases.iter().find(|release| release.cohort == *cohort && release.linked && release.next.as_ref() == next)?;
        if is_offered(&found) {
            return Some(found);
        }
        next = Some(&found.id);
    }
    None
}

/// The nearest predecessor of `release` that is neither withdrawn nor disabled. Among equally near ones, the last published wins.
pub fn revert_target<'r>(releases: &'r [Release], release: &ReleaseId) -> Option<&'r ReleaseId> {
    let mut seen = BTreeSet::from([release]);
    let mut frontier = vec![release];
    while !frontier.is_empty() {
        let before: Vec<&Release> =
            releases.iter().filter(|other| other.next.as_ref().is_some_and(|next| frontier.contains(&next))).collect();
        let is_good = |release: &&&Release| release.rollout.state != RolloutState::RolledBack && !release.disabled;
        if let Some(found) = before.iter().filter(is_good).max_by_key(|release| release.rollout.activated_at) {
            return Some(&found.id);
        }
        frontier = before.iter().map(|release| &release.id).filter(|id| seen.insert(*id)).collect();
    }
    None
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::fixtures::release;

    #[test]
    fn withdrawn_and_disabled_releases_are_skipped() {
        let mut releases = [
            release("r1", RolloutState::Completed, Some("r2")),
            release("r2", RolloutState::RolledBack, Some("r3")),
            release("r3", RolloutState::Paused, None),
        ];
        let Release { id, cohort, .. } = releases[2].clone();
        assert_eq!(revert_target(&releases, &id).unwrap().as_str(), "r1");
        assert_eq!(latest_offered(&releases, &cohort).unwrap().id.as_str(), "r1");
        assert_eq!(latest_offered(&releases, &CohortId::new("beta").unwrap()), None);
        releases[0].disabled = true;
        assert_eq!((revert_target(&releases, &id), latest_offered(&releases, &cohort)), (None, None));
    }
}
