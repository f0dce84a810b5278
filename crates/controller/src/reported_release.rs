//! Finds the release that a check names.

use std::cmp::Reverse;

use tidegate_eligibility::Membership;
use tidegate_model::{Catalog, ProductId, Release, ReleaseId, Timestamp, VersionText};

use crate::event::Sighting;
use crate::fleet::Known;
use crate::health::Seen;
use crate::health::facts::SeenFacts;
use crate::limits::SAME_BUNDLE_RELEASES_MAX;

/// The installed software as reported by a device, unvalidated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReportedRelease<'a> {
    /// A release.
    pub release: &'a str,
    /// A bundle.
    pub bundle: &'a str,
    /// A version.
    pub version: &'a str,
}

/// The releases that a report may mean.
pub struct ReleaseMatches<'c> {
    catalog: &'c Catalog,
    /// The named one first, then the newest.
    releases: Vec<&'c Release>,
    /// Set if there are several.
    membership: Option<Membership<'c>>,
    /// Whether they are known to be the same software.
    is_one_bundle: bool,
}

impl ReportedRelease<'_> {
    /// Resolves by release id, else by bundle, else by version in any spelling. Reads all releases.
    #[must_use]
    pub fn matches<'c>(self, catalog: &'c Catalog, product: &ProductId) -> ReleaseMatches<'c> {
        let stored = catalog.products().get(product).map(|stored| &stored.body);
        let named = catalog.releases().get(self.release).filter(|release| release.body.product == *product);
        let normalized = || VersionText::new(self.version).ok()?.normalized(stored?.version_scheme);
        let of_product = || catalog.releases().values().filter(|stored| stored.body.product == *product && stored.body.linked);
        let mut found: Vec<_> = match (named, normalized()) {
            // As in a decision, the same bundle places the device in its own cohort.
            (Some(named), _) => {
                let is_copy = |other: &Release| other.bundle == named.body.bundle && other.cohort != named.body.cohort;
                let copies: Vec<_> =
                    of_product().filter(|stored| is_copy(&stored.body)).take(SAME_BUNDLE_RELEASES_MAX + 1).collect();
                let is_searched = copies.len() <= SAME_BUNDLE_RELEASES_MAX;
                copies.into_iter().filter(|_| is_searched).chain([named]).collect()
            }
            _ if !self.bundle.is_empty() => of_product().filter(|stored| stored.body.bundle.as_str() == self.bundle).collect(),
            (None, normalized) => {
                let spellings = [self.version, normalized.as_ref().map_or(self.version, VersionText::as_str)];
                of_product()
                    .filter(|stored| version_of(catalog, &stored.body).is_some_and(|own| spellings.contains(&own)))
                    .collect()
            }
        };
        found.sort_by_key(|stored| Reverse((stored.body.id.as_str() == self.release, stored.created)));
        ReleaseMatches {
            catalog,
            membership: stored.filter(|_| found.len() > 1).map(|product| Membership::of(catalog, product)),
            is_one_bundle: found.len() == 1 || named.is_some() || !self.bundle.is_empty(),
            releases: found.into_iter().map(|stored| &stored.body).collect(),
        }
    }
}

impl ReleaseMatches<'_> {
    /// The release that a device runs. A version that was promoted has one in each cohort, and that of the device's cohort counts.
    #[must_use]
    pub fn of(&self, sighting: &Sighting) -> Option<ReleaseId> {
        let in_cohort = self.membership.as_ref().and_then(|membership| {
            let record =
                self.catalog.devices().get(&(sighting.product.clone(), sighting.device.clone())).map(|stored| &stored.body);
            let seen = Seen::new(Timestamp::default(), SeenFacts::of(sighting));
            let cohort = membership.cohort(record, &Known { key: &sighting.device, record, seen: Some(&seen) })?;
            let mut own = self.releases.iter().filter(|release| release.cohort == *cohort);
            own.next().filter(|_| self.is_one_bundle || own.next().is_none())
        });
        in_cohort.or(self.releases.first().filter(|_| self.is_one_bundle)).map(|release| release.id.clone())
    }
}

fn version_of<'c>(catalog: &'c Catalog, release: &'c Release) -> Option<&'c str> {
    let of_bundle = || catalog.bundles().get(&release.bundle).and_then(|stored| stored.body.version.as_ref());
    release.version.as_ref().or_else(of_bundle).map(VersionText::as_str)
}
