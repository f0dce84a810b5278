//! Decides what a resume continues, and finds the rollbacks that a pause leaves in effect.

use std::collections::BTreeSet;

use tidegate_model::{Catalog, Invalid, Release, RolloutState, Timestamp, abridged, board, version_of, withdrawal};

use super::{Found, Selection};

const NAMED_MAX: usize = 10;

impl Selection {
    /// The releases that a resume continues. Without a version, that includes those in its scope that one pause has stopped with them.
    pub fn to_resume<'c>(&self, catalog: &'c Catalog, board: Option<&str>) -> Result<Vec<&'c Release>, Invalid> {
        let mut named = self.newest_paused(catalog, board)?;
        if self.version.is_none() {
            let newest = self.find(catalog, board, Some(RolloutState::Paused))?.releases;
            let mut others = Vec::from_iter(self.in_scope(catalog, board, &newest));
            let mut times = BTreeSet::from_iter(named.iter().filter_map(|it| paused_at(it)));
            // A pause has left a release alone that its gate had stopped before.
            let failed_at = named.iter().filter(|it| it.rollout.gate_failed).filter_map(|it| it.rollout.paused_at).max();
            times.extend(
                others.iter().filter_map(|it| paused_at(it)).max().filter(|at| failed_at.is_some_and(|failed| failed < *at)),
            );
            others.retain(|it| !named.contains(it) && paused_at(it).is_some_and(|at| times.contains(&at)));
            named.extend(others);
        }
        Ok(named)
    }

    /// The releases that a resume names. Of several cohorts, these are the paused ones, unless the operator must choose among them.
    /// By default, a release that is being rolled back stands for its target, if an operator has paused that.
    fn newest_paused<'c>(&self, catalog: &'c Catalog, board: Option<&str>) -> Result<Vec<&'c Release>, Invalid> {
        let or_target = |release: &'c Release| {
            let target = release.rollout.revert_to.as_ref().and_then(|id| Some(&catalog.releases().get(id)?.body));
            let is_interrupted = |it: &&Release| it.rollout.state == RolloutState::Paused && !it.rollout.gate_failed;
            target.filter(is_interrupted).filter(|_| self.version.is_none()).unwrap_or(release)
        };
        let mut found = self.find(catalog, board, Some(RolloutState::Paused))?;
        // A board that lacks the newest version may be part of the rollback.
        let mut lagging = self.find(catalog, board, Some(RolloutState::RolledBack))?.releases;
        lagging.retain(|it| or_target(it) != *it && !found.releases.contains(it));
        found.releases.extend(lagging);
        // A cohort that follows another is usually meant by that one, but it can have a pause of its own.
        let is_unscoped = self.version.is_none() && self.cohort.is_none() && self.environment.is_none() && board.is_none();
        let mut followers = Vec::from_iter(self.in_scope(catalog, None, &[]).filter(|_| is_unscoped));
        followers.retain(|it| it.next.is_none() && it.rollout.state == RolloutState::Paused && super::is_follower(catalog, it));
        followers.retain(|it| !found.releases.contains(it));
        match found {
            Found { releases: mut all, ambiguity } if ambiguity.is_some() || !followers.is_empty() => {
                all.extend(followers);
                let mut paused = Vec::from_iter(all.into_iter().map(or_target));
                paused.retain(|it| it.rollout.state == RolloutState::Paused);
                let own = BTreeSet::from_iter(paused.iter().map(|it| &it.cohort));
                let parents = BTreeSet::from_iter(own.iter().map(|it| board::without_board(catalog, &self.product, it)));
                let is_one_pause = paused.iter().all(|it| paused_at(it).is_some() && paused_at(it) == paused_at(paused[0]));
                if is_one_pause || parents.len() <= 1 && own.len() == paused.len() {
                    return Ok(paused);
                }
                let names = abridged(paused.iter().map(|it| format!("{} in cohort {}", it.id, it.cohort)), NAMED_MAX);
                let rule = format!("has several paused releases ({names}): choose with --env, --cohort or --version");
                Err(Invalid::new("product", self.product.as_str(), rule))
            }
            found => Ok(found.unambiguous()?.into_iter().map(or_target).collect()),
        }
    }
}

/// When an operator paused the release. All releases of one command have the same time.
fn paused_at(Release { rollout, .. }: &Release) -> Option<Timestamp> {
    rollout.paused_at.filter(|_| rollout.state == RolloutState::Paused && !rollout.gate_failed)
}

/// The latest release of a cohort, if its devices are sent back to this release or to a copy of it.
pub fn returning_to<'c>(catalog: &'c Catalog, target: &Release) -> Option<&'c Release> {
    let copies = tidegate_eligibility::copies(catalog, &target.id);
    let mut latest = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.next.is_none());
    latest.find(|it| it.rollout.revert_to.as_ref().is_some_and(|to| *to == target.id || copies.contains(to)))
}

/// The arguments with which `pause` and `resume` name a release, together with the other boards of its version.
pub fn flags(catalog: &Catalog, release: &Release) -> String {
    let version = version_of(catalog, release).map_or(release.id.as_str(), |version| version.as_str());
    format!(
        "{} --cohort {} --version {version}",
        release.product,
        board::without_board(catalog, &release.product, &release.cohort)
    )
}

/// The targets of the rollbacks that are in effect for the latest releases.
pub fn targets(catalog: &Catalog) -> impl Iterator<Item = &Release> {
    let latest = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.next.is_none());
    let targets =
        latest.filter(|it| withdrawal::rollback_since(&it.rollout).is_some()).filter_map(|it| it.rollout.revert_to.as_ref());
    targets.filter_map(|id| Some(&catalog.releases().get(id)?.body))
}
