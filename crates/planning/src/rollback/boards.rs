//! Finds the releases that an operator means by a product whose boards have their own.

use std::collections::BTreeSet;

use tidegate_model::{Catalog, CohortId, HeldCause, Invalid, Release, RolloutState, Stored, board, version_of};

use super::{Found, Selection, is_named, target_named};
use crate::graph;

/// The releases of all boards that have the version of `release` in its cohort. Empty if boards have no releases of their own there.
pub fn of_version<'c>(catalog: &'c Catalog, release: &Release) -> Result<Vec<&'c Release>, Invalid> {
    let cohort = board::without_board(catalog, &release.product, &release.cohort);
    let version = version_of(catalog, release).map_or(release.id.as_str(), |version| version.as_str());
    let selection = Selection {
        product: release.product.clone(),
        environment: None,
        cohort: Some(cohort.clone()),
        version: Some(version.to_owned()),
    };
    Ok(selection.resolve_boards(catalog, None)?.unwrap_or_default())
}

/// Whether its board has no devices while another board of the version has some. That needs no attention.
pub fn is_idle(catalog: &Catalog, release: &Release) -> bool {
    let lacks_devices = |it: &Release| it.rollout.held().is_some_and(|held| held.cause == HeldCause::NoDevices);
    lacks_devices(release) && of_version(catalog, release).is_ok_and(|all| !all.into_iter().all(lacks_devices))
}

/// The releases that a resume of all boards continues, and those that stay paused because their failed gate is not acknowledged.
pub fn to_resume<'r>(releases: impl IntoIterator<Item = &'r Release>, acknowledge: bool) -> (Vec<&'r Release>, Vec<&'r Release>) {
    let paused = releases.into_iter().filter(|it| it.rollout.state == RolloutState::Paused);
    paused.partition(|it| acknowledge || !it.rollout.gate_failed)
}

impl Selection {
    /// [`Self::find_boards`] for a command that must not guess.
    pub fn resolve_boards<'c>(&self, catalog: &'c Catalog, board: Option<&str>) -> Result<Option<Vec<&'c Release>>, Invalid> {
        self.find_boards(catalog, board, None)?.map(Found::unambiguous).transpose()
    }

    /// The releases of boards that a rollback withdraws. Going back `to` a version also takes the boards that lack the newest one.
    pub fn to_roll_back<'c>(
        &self,
        catalog: &'c Catalog,
        board: Option<&str>,
        to: Option<&str>,
    ) -> Result<Vec<&'c Release>, Invalid> {
        let mut named = self.resolve_boards(catalog, board)?.unwrap_or_default();
        if let (Some(to), Some(&first), None, None) = (to, named.first(), board, &self.version) {
            let parent = |it: &'c Release| board::without_board(catalog, &self.product, &it.cohort);
            let mut others = Vec::from_iter(catalog.releases().values().map(|stored| &stored.body));
            others.retain(|it| it.linked && it.next.is_none() && it.product == self.product && parent(it) == parent(first));
            others.retain(|it| !named.contains(it) && !is_copy(it) && self.require_own_environment(catalog, it).is_ok());
            named.extend(others.into_iter().filter(|it| target_named(catalog, it, to).is_ok_and(|target| target != it.id)));
        }
        named.iter().try_for_each(|release| self.require_scope(catalog, release, to))?;
        Ok(named)
    }

    /// The release of one `board`, or else those of all boards that have the version. Without a version, that is the newest one, and
    /// the latest release of a board that lags behind if it is in the state `lagging`. `None` if no board has a release of its own there.
    pub fn find_boards<'c>(
        &self,
        catalog: &'c Catalog,
        board: Option<&str>,
        lagging: Option<RolloutState>,
    ) -> Result<Option<Found<'c>>, Invalid> {
        let split = |release: &'c Release| board::split(catalog, &self.product, &release.cohort);
        let parent = |release: &'c Release| board::without_board(catalog, &self.product, &release.cohort);
        let cohort = self.cohort.clone().or_else(|| self.cohort_of_environment(catalog));
        let mut found: Vec<&Stored<Release>> = catalog.releases().values().map(|stored| &**stored).collect();
        found.retain(|it| it.body.linked && it.body.product == self.product && cohort.iter().all(|own| parent(&it.body) == own));
        if board.is_none() && found.iter().all(|it| split(&it.body).is_none()) {
            return Ok(None);
        }
        // Whatever stops a release stops its copies too.
        found.retain(|it| board.is_some() || !is_copy(&it.body));
        if let Some(name) = board.map(board::id_part) {
            let has_own = found.iter().any(|it| split(&it.body).is_some_and(|(_, own)| own == name));
            found.retain(|it| {
                split(&it.body).map_or_else(|| !has_own && is_only_for(catalog, &it.body, &name), |(_, own)| own == name)
            });
        }
        let environment = self.environment_in(catalog, found.iter().map(|it| &it.body));
        let is_latest = |release: &Release| super::is_latest(catalog, release, environment);
        let latest = found.iter().filter(|it| is_latest(&it.body));
        let latest = latest.filter_map(|it| Some((version_of(catalog, &it.body)?.as_str(), it.created)));
        let first = graph::first_created(catalog, &found);
        let newest = latest.clone().map(|(version, _)| version).max_by_key(|version| first.get(version));
        let Some(version) = self.version.as_deref().or(newest) else {
            return Err(Invalid::new("board", board.unwrap_or_default(), "has no release of its own"));
        };
        // Cohorts may be on different versions, so the newest of one does not decide for all.
        let is_open = |it: &&&'c Stored<Release>| self.version.is_none() || is_named(catalog, &it.body, version);
        let parents: BTreeSet<&CohortId> = found.iter().filter(is_open).map(|it| parent(&it.body)).collect();
        if parents.len() > 1 {
            let names = Vec::from_iter(parents.iter().map(|cohort| cohort.as_str())).join(", ");
            let rule = format!("has releases in several cohorts ({names}): choose one with --cohort");
            let of = |cohort: &CohortId| Self { cohort: Some(cohort.clone()), ..self.clone() }.find(catalog, board, lagging);
            let each = parents.into_iter().map(of).collect::<Result<Vec<_>, _>>()?;
            let mut all = Vec::from_iter(each.into_iter().flat_map(|found| found.releases));
            let copies = BTreeSet::from_iter(all.iter().flat_map(|it| tidegate_eligibility::copies(catalog, &it.id)));
            all.retain(|it| !copies.contains(&it.id));
            return Ok(Some(Found { releases: all, ambiguity: Some(Invalid::new("product", self.product.as_str(), rule)) }));
        }
        let last_added = latest.max_by_key(|(_, created)| *created).map_or(version, |(version, _)| version);
        if self.version.is_none() && lagging.is_none() && last_added != version {
            let rule =
                format!("has {version} as its newest version, but {last_added} was deployed last: choose one with --version");
            return Err(Invalid::new("product", self.product.as_str(), rule));
        }
        let lags = |it: &Release| self.version.is_none() && Some(it.rollout.state) == lagging && is_latest(it);
        let named: Vec<_> = found.iter().map(|it| &it.body).filter(|it| is_named(catalog, it, version) || lags(it)).collect();
        named.iter().try_for_each(|release| self.require_own_environment(catalog, release))?;
        if named.is_empty() {
            Err(Invalid::new("version", version, "is no published release there"))
        } else {
            Ok(Some(Found { releases: named, ambiguity: None }))
        }
    }
}

pub(super) fn is_copy(release: &Release) -> bool {
    release.id.as_str().ends_with(&format!("@{}", release.cohort))
}

fn is_only_for(catalog: &Catalog, release: &Release, name: &str) -> bool {
    let files = catalog.bundles().get(&release.bundle).map_or(&[][..], |bundle| &bundle.body.artifacts);
    !files.is_empty() && files.iter().all(|file| file.boards().map(board::id_part).eq([name]))
}
