//! Health check for rollouts that cannot progress.

use tidegate_model::Release;

use super::Finding;

/// Warns about a held rollout.
pub fn of_held(release: &Release) -> Option<Finding> {
    let (id, held) = (&release.id, release.rollout.held()?);
    // The reader is already there.
    let found = format!("{id} is held: {held}").replace(": see `tidegate doctor`", "");
    Some(Finding::warning("rollout", found, format!("tidegate rollout status {id}")))
}

#[cfg(test)]
mod tests {
    use tidegate_model::RolloutState;

    use super::*;
    use crate::fixtures::release;

    #[test]
    fn the_flag_of_a_draft_is_not_reported() {
        let found = |state, flag: &str| {
            let mut release = release("r1", state, None);
            release.rollout.flag = Some(flag.to_owned());
            of_held(&release).map(|finding| finding.found)
        };
        assert_eq!(found(RolloutState::Active, "NO_OFFERS: 0 of 3").as_deref(), Some("r1 is held: NO_OFFERS: 0 of 3"));
        let flag = "NO_OFFERS: no room: see `tidegate doctor`";
        assert_eq!(found(RolloutState::Active, flag).as_deref(), Some("r1 is held: NO_OFFERS: no room"));
        assert_eq!(found(RolloutState::Draft, "AFTER_WITHDRAWN"), None);
    }
}
