//! Assigns the devices of each cohort to the rows of a product's summary.

use std::collections::BTreeMap;

use tidegate_fleet::status::ByRelease;
use tidegate_model::{Catalog, CohortId, Release, ReleaseId, board, version_of};

/// Devices, counted in the cohort that they are in.
#[derive(Default)]
pub struct Placement<'c> {
    /// By the cohort's own release of the version that they run.
    pub own: BTreeMap<&'c ReleaseId, u64>,
    /// The others, by their cohort without its board, and their version.
    pub foreign: BTreeMap<(Option<&'c CohortId>, &'c str), u64>,
}

impl<'c> Placement<'c> {
    /// `releases` are those of the census's product, oldest first. Devices on an unknown release are left out.
    pub fn of(catalog: &'c Catalog, releases: impl Iterator<Item = &'c Release>, census: &'c ByRelease) -> Self {
        let version = |release: &'c Release| version_of(catalog, release).map_or(release.id.as_str(), |it| it.as_str());
        let published = BTreeMap::from_iter(releases.filter(|it| it.linked).map(|it| ((&it.cohort, version(it)), &it.id)));
        let mut placement = Self::default();
        for ((cohort, runs), devices) in census {
            let Some(runs) = runs.as_ref().and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body) else { continue };
            let parent = cohort.as_ref().map(|own| board::without_board(catalog, &runs.product, own));
            let release_in = |cohort: &'c CohortId| {
                if runs.linked && runs.cohort == *cohort {
                    Some(&runs.id)
                } else {
                    published.get(&(cohort, version(runs))).copied()
                }
            };
            match cohort.iter().chain(parent).find_map(release_in) {
                Some(id) => *placement.own.entry(id).or_default() += devices,
                None => *placement.foreign.entry((parent, version(runs))).or_default() += devices,
            }
        }
        placement
    }
}
