//! What each cohort of a product runs and is being offered.

mod placement;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Artifact, Catalog, CohortId, ProductId, Release, RolloutState, board, version_of};

pub use self::placement::Placement;
use crate::plural;

/// The releases of one version in one cohort: one, or those of the boards that are in the same state.
pub struct Line<'c> {
    /// Without the board.
    pub cohort: &'c CohortId,
    /// The version, or else the release's ID.
    pub version: &'c str,
    /// At least one.
    pub releases: Vec<&'c Release>,
    /// The devices that run them.
    pub devices: u64,
    /// Their boards, as in IDs.
    boards: BTreeSet<String>,
}

/// By cohort, the newest version first: the published releases that are the latest or its rollback target, are in progress, or run on a device.
/// `releases` are those of one product, and `state` tells which of its boards share a line.
pub fn lines<'c, S: Ord>(
    catalog: &'c Catalog,
    releases: impl Iterator<Item = &'c Release>,
    devices: impl Fn(&Release) -> u64,
    state: impl Fn(&'c Release) -> S,
) -> Vec<Line<'c>> {
    let mut lines = BTreeMap::new();
    let releases = Vec::from_iter(releases.filter(|release| release.linked));
    let targets =
        BTreeSet::from_iter(releases.iter().filter(|it| it.next.is_none()).filter_map(|it| it.rollout.revert_to.as_ref()));
    for release in releases {
        let (devices, is_open) = (devices(release), matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused));
        if devices > 0 || is_open || release.next.is_none() || targets.contains(&release.id) {
            let cohort = board::without_board(catalog, &release.product, &release.cohort);
            let version = version_of(catalog, release).map_or(release.id.as_str(), |version| version.as_str());
            let line = lines.entry((cohort, version, state(release))).or_insert(Line {
                cohort,
                version,
                releases: Vec::new(),
                devices: 0,
                boards: BTreeSet::new(),
            });
            let files = catalog.bundles().get(&release.bundle).into_iter().flat_map(|bundle| &bundle.body.artifacts);
            let own = board::split(catalog, &release.product, &release.cohort).map(|(_, name)| name.to_owned());
            line.boards
                .extend(own.map_or_else(|| files.flat_map(Artifact::boards).map(board::id_part).collect(), |own| vec![own]));
            line.releases.push(release);
            line.devices += devices;
        }
    }
    let mut lines = Vec::from_iter(lines.into_values());
    lines.sort_by_key(|line| (line.cohort, Reverse((line.releases[0].next.is_none(), line.releases[0].rollout.activated_at))));
    lines
}

/// Whether a version is above every published release of a cohort, so that its devices get none of them.
pub fn is_ahead(catalog: &Catalog, product: &ProductId, cohort: &CohortId, version: &str) -> bool {
    let Some(scheme) = catalog.products().get(product).map(|stored| stored.body.version_scheme) else { return false };
    let parent = |it: &'_ Release| board::without_board(catalog, product, &it.cohort) == cohort;
    let mut own =
        catalog.releases().values().map(|stored| &stored.body).filter(|it| it.linked && it.product == *product && parent(it));
    own.all(|it| version_of(catalog, it).is_some_and(|own| tidegate_eligibility::is_newer(scheme, version, own.as_str())))
}

impl Line<'_> {
    /// The cohort, with the board or the number of boards.
    pub fn place(&self) -> String {
        match self.releases[..] {
            [one] => one.cohort.to_string(),
            _ => format!("{} ({})", self.cohort, plural(self.boards.len(), "board")),
        }
    }
}
