//! Keeps a rollback within the environment or cohort that the operator has named.

use tidegate_machine::environments;
use tidegate_model::{Catalog, Invalid, Release, board, environment, version_of};

use super::{Options, Selection};

impl Selection {
    /// Fails if the rollback of `release`, by default to its last healthy version, would stop a release of another environment.
    pub(super) fn require_scope(&self, catalog: &Catalog, release: &Release, to: Option<&str>) -> Result<(), Invalid> {
        if self.environment.is_none() && self.cohort.is_none() {
            return Ok(());
        }
        let options = Options { to: to.map(str::to_owned), acknowledge: true, reason: None };
        let way_back = super::plan(catalog, release, &options).way_back.ok();
        let named = way_back.as_ref().map_or(std::slice::from_ref(&release.id), |way| &way.releases);
        let with_copies = named.iter().flat_map(|id| [id.clone()].into_iter().chain(tidegate_eligibility::copies(catalog, id)));
        let mut stopped = with_copies.filter_map(|id| Some(&catalog.releases().get(&id)?.body));
        // One whose devices go there already sends no further device back.
        let goes_there = |it: &Release| {
            it.id != release.id && way_back.as_ref().is_some_and(|way| it.rollout.revert_to.as_ref() == Some(&way.target))
        };
        let Some(other) = stopped.find(|it| it.linked && !goes_there(it) && !self.covers(catalog, it)) else { return Ok(()) };
        let (field, value) = match (&self.environment, &self.cohort) {
            (Some(name), _) => ("environment", name.as_str()),
            (None, cohort) => ("cohort", cohort.as_ref().map_or("", |cohort| cohort.as_str())),
        };
        // The id of a board's release would name only that board.
        let of_boards = board::split(catalog, &self.product, &release.cohort).and(version_of(catalog, release));
        let rule = format!(
            "cannot be rolled back alone, because {} is for other environments too. Nothing was changed. Deploy a fix there, or roll \
             back all of them: tidegate rollback {} --version {}{}",
            other.id,
            self.product,
            of_boards.map_or(release.id.as_str(), |version| version.as_str()),
            to.map(|to| format!(" --to {to}")).unwrap_or_default()
        );
        Err(Invalid::new(field, value, rule))
    }

    /// A cohort that follows another has asked to share its rollbacks.
    fn covers(&self, catalog: &Catalog, release: &Release) -> bool {
        let own = board::without_board(catalog, &self.product, &release.cohort);
        match (&self.environment, &self.cohort) {
            _ if super::is_follower(catalog, release) && super::boards::is_copy(release) => true,
            (Some(name), _) => !environments::is_shared(catalog, release, name),
            (None, Some(cohort)) => {
                own == board::without_board(catalog, &self.product, cohort)
                    || environment::parent(catalog, &self.product, own).is_none()
            }
            (None, None) => true,
        }
    }
}
