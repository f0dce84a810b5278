//! Computes which nodes must stay available under the active faults.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::network::{Condition, Conditions, Host};

/// A link with more delay or loss counts as broken, because it can trigger an election.
const DELAY_MAX: Duration = Duration::from_millis(60);
const LOSS_PPM_MAX: u32 = 10_000;

/// Whether a link is good enough for stable leadership and freshness proofs.
#[must_use]
pub fn is_good(condition: Condition) -> bool {
    !condition.is_cut && condition.delay + condition.jitter <= DELAY_MAX && condition.loss_ppm <= LOSS_PPM_MAX
}

/// Whether both directions between two hosts are good.
#[must_use]
pub fn are_linked(conditions: &Conditions, a: Host, b: Host) -> bool {
    [(a, b), (b, a)].iter().all(|link| conditions.get(link).is_none_or(|condition| is_good(*condition)))
}

/// The voters that are guaranteed a leader: members of a fully connected majority of `well` nodes. If there are several such
/// majorities, as with a bridge, only the nodes in all of them.
#[must_use]
pub fn healthy(voters: &[Host], well: &BTreeSet<Host>, conditions: &Conditions) -> BTreeSet<Host> {
    let well: Vec<Host> = voters.iter().copied().filter(|host| well.contains(host)).collect();
    let majority = voters.len() / 2 + 1;
    let mut groups: Vec<BTreeSet<Host>> = Vec::new();
    for chosen in 0..1_u32 << well.len() {
        let group: BTreeSet<Host> =
            well.iter().enumerate().filter(|(place, _)| chosen >> place & 1 == 1).map(|(_, host)| *host).collect();
        let is_connected = group.iter().all(|a| group.iter().all(|b| a == b || are_linked(conditions, *a, *b)));
        if group.len() >= majority && is_connected {
            groups.push(group);
        }
    }
    // Keep only maximal groups.
    let greatest: Vec<&BTreeSet<Host>> =
        groups.iter().filter(|group| !groups.iter().any(|other| other.len() > group.len() && group.is_subset(other))).collect();
    let Some(first) = greatest.first() else { return BTreeSet::new() };
    first.iter().copied().filter(|host| greatest.iter().all(|group| group.contains(host))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy_of(well: &[Host], cut: &[(Host, Host)]) -> Vec<Host> {
        let conditions = cut.iter().map(|link| (*link, Condition::CUT)).collect();
        healthy(&[1, 2, 3], &well.iter().copied().collect(), &conditions).into_iter().collect()
    }

    #[test]
    fn nodes_connected_to_a_majority_are_healthy() {
        assert_eq!(healthy_of(&[1, 2, 3], &[]), [1, 2, 3]);
        assert_eq!(healthy_of(&[1, 3], &[]), [1, 3]);
        assert_eq!(healthy_of(&[1], &[]), [0; 0]);
        assert_eq!(healthy_of(&[1, 2, 3], &[(1, 2), (1, 3)]), [2, 3], "one way is enough to be out");
        assert_eq!(healthy_of(&[1, 2, 3], &[(1, 3), (3, 1)]), [2], "either of its neighbours may lead, or be without a leader");
    }

    #[test]
    fn a_slow_link_counts_as_broken() {
        let slow = Condition { delay: Duration::from_millis(200), ..Condition::default() };
        let conditions = [((1, 2), slow), ((3, 2), slow)].into();
        assert_eq!(healthy(&[1, 2, 3], &[1, 2, 3].into(), &conditions), [1, 3].into());
    }
}
