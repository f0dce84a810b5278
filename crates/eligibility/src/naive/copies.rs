//! Finds the copies of PAUSED releases by name.

use tidegate_model::{CohortId, Release, RolloutState};

use crate::naive::device::Device;

impl Device<'_> {
    /// True if this release is a copy of a PAUSED one.
    pub(crate) fn waits_for_origin(&self, release: &Release) -> bool {
        let paused = self.releases().filter(|origin| origin.rollout.state == RolloutState::Paused);
        paused.into_iter().any(|origin| self.copies(origin).iter().any(|copy| copy.id == release.id))
    }

    fn releases(&self) -> impl Iterator<Item = &Release> {
        self.catalog.releases().values().map(|stored| &stored.body)
    }

    /// All copies of a release, transitively.
    fn copies(&self, origin: &Release) -> Vec<&Release> {
        let is_same = |other: &&Release| other.product == origin.product && other.bundle == origin.bundle;
        let same: Vec<&Release> = self.releases().filter(is_same).filter(|other| other.id != origin.id).collect();
        let id = origin.id.to_string();
        let mut names = vec![without_attempt(&id).to_owned(), id];
        let mut copies: Vec<&Release> = Vec::new();
        while let Some(next) = same.iter().find(|release| {
            let is_new = copies.iter().all(|copy| copy.id != release.id);
            let is_named = names.iter().any(|name| is_named_after(release, name));
            is_new
                && (is_named || self.imported_together(release, origin))
                && self.can_be_copy_in(&release.cohort, &origin.cohort)
        }) {
            copies.push(next);
            names.push(next.id.to_string());
        }
        copies
    }

    /// Whether both were imported with a suffix because the plain version was taken.
    fn imported_together(&self, release: &Release, origin: &Release) -> bool {
        let ids = release.id.as_str().match_indices('@').map(|(at, _)| &release.id.as_str()[..at]);
        ids.into_iter().filter(|name| is_named_after(release, name) && is_named_after(origin, name)).any(|name| {
            let is_taken =
                |other: &Release| other.id.as_str() == name && other.product == release.product && other.bundle == release.bundle;
            self.above(&release.cohort).contains(&origin.cohort) || !self.releases().any(is_taken)
        })
    }

    fn can_be_copy_in(&self, cohort: &CohortId, of: &CohortId) -> bool {
        let above = self.above(cohort);
        above.contains(of) || (above.is_empty() && !self.above(of).contains(cohort))
    }

    /// The cohorts that a cohort follows.
    fn above(&self, cohort: &CohortId) -> Vec<CohortId> {
        let mut above: Vec<CohortId> = Vec::new();
        loop {
            let last = above.last().unwrap_or(cohort);
            let stored = self.catalog.cohorts().get(&(self.product.id.clone(), last.clone()));
            match stored.and_then(|stored| stored.body.follows.clone()) {
                Some(next) if !above.contains(&next) => above.push(next),
                _ => return above,
            }
        }
    }
}

fn is_named_after(release: &Release, name: &str) -> bool {
    let (id, cohort, product) = (release.id.as_str(), &release.cohort, &release.product);
    let copies = [format!("{name}@{cohort}"), format!("{name}@{product}.{cohort}")];
    copies.iter().any(|copy| copy == id || copy == without_attempt(id))
}

/// `r1` of `r1~2`.
fn without_attempt(id: &str) -> &str {
    let name = id.trim_end_matches(|c: char| c.is_ascii_digit());
    name.strip_suffix('~').filter(|_| name.len() < id.len()).unwrap_or(id)
}
