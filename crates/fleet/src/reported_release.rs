//! Finds the release that a check names.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tidegate_eligibility::Membership;
use tidegate_model::hardware::parameter::BUILD;
use tidegate_model::{Catalog, CohortId, Product, ProductId, Release, ReleaseId, Scheme, Timestamp, VersionText, metrics};

use crate::event::Sighting;
use crate::facts::{SeenFacts, VERSION_ATTRIBUTE};
use crate::known::Known;
use crate::limits::SIGHTED_FACTS_MAX;
use crate::{Report, Seen};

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

/// Resolves the reports of a batch. It reads all releases at most once for each bundle or version.
pub struct ReleaseFinder<'c> {
    catalog: &'c Catalog,
    /// `None` for a product with one cohort.
    memberships: BTreeMap<&'c ProductId, Option<Membership<'c>>>,
    /// The published releases of some software, newest first.
    releases: BTreeMap<(&'c ProductId, Software), Vec<&'c Release>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Software {
    Bundle(String),
    Version(String),
}

impl<'c> ReleaseFinder<'c> {
    /// For the releases of this catalog.
    #[must_use]
    pub fn new(catalog: &'c Catalog) -> Self {
        Self { catalog, memberships: BTreeMap::new(), releases: BTreeMap::new() }
    }

    /// Sets what the device says and runs: its [release](Self::find), or else its version, if the sighting has room for that.
    pub fn resolve(&mut self, reported: ReportedRelease<'_>, sighting: &mut Sighting) {
        sighting.attributes.remove(VERSION_ATTRIBUTE);
        sighting.runs = self.find(reported, sighting);
        let [release, bundle, version] = [reported.release, reported.bundle, reported.version].map(str::to_owned);
        sighting.report = Some(Report { release, bundle, version, ..sighting.report.take().unwrap_or_default() });
        let has_room = || sighting.attributes.keys().filter(|name| !metrics::is_metric(name)).count() < SIGHTED_FACTS_MAX;
        if sighting.runs.is_none() && VersionText::new(reported.version).is_ok() && has_room() {
            sighting.attributes.insert(VERSION_ATTRIBUTE.to_owned(), reported.version.to_owned());
        }
    }

    /// The release that a device runs: by id, else by bundle, else by version in any spelling. Software that was promoted has a
    /// release in each cohort, and as in a decision, that of the device's cohort counts.
    pub fn find(&mut self, reported: ReportedRelease<'_>, sighting: &Sighting) -> Option<ReleaseId> {
        let product = &self.catalog.products().get(&sighting.product)?.body;
        let named = self.catalog.releases().get(reported.release).map(|stored| &stored.body);
        let named = named.filter(|release| release.product == product.id);
        let cohort = self.cohort(product, sighting);
        if let Some(named) = named.filter(|named| cohort.is_none_or(|cohort| named.cohort == *cohort)) {
            return Some(named.id.clone());
        }
        let software = match named.map_or(reported.bundle, |named| named.bundle.as_str()) {
            "" => Software::Version(reported.version.to_owned()),
            bundle => Software::Bundle(bundle.to_owned()),
        };
        let releases = self.releases.entry((&product.id, software));
        let releases = releases.or_insert_with_key(|(_, software)| software.releases(self.catalog, product));
        // A version is ambiguous if its releases have different bundles.
        let first = |mut found: &mut dyn Iterator<Item = &'c Release>| {
            found.next().filter(|first| (&mut found).all(|other| other.bundle == first.bundle))
        };
        let own = first(&mut releases.iter().copied().filter(|release| Some(&release.cohort) == cohort));
        // The other cohorts mostly have copies.
        let original = releases.iter().copied().find(|release| Some(&release.cohort) == product.default_cohort.as_ref());
        own.or(named)
            .or_else(|| first(&mut releases.iter().copied()).map(|newest| original.unwrap_or(newest)))
            .map(|release| release.id.clone())
    }

    /// `None` if the product has only one cohort, or the device is in none.
    fn cohort(&mut self, product: &'c Product, sighting: &Sighting) -> Option<&'c CohortId> {
        let catalog = self.catalog;
        let membership = self.memberships.entry(&product.id).or_insert_with(|| {
            let has_several = catalog.cohorts().keys().filter(|(of, _)| *of == product.id).nth(1).is_some();
            has_several.then(|| Membership::of(catalog, product))
        });
        let membership = membership.as_ref()?;
        let record = catalog.records().get(&sighting.product, sighting.device.as_str());
        let seen = Seen::new(Timestamp::default(), SeenFacts::of(sighting));
        membership.cohort_of(record, &Known { key: &sighting.device, record, seen: Some(&seen) })
    }
}

impl Software {
    fn releases<'c>(&self, catalog: &'c Catalog, product: &Product) -> Vec<&'c Release> {
        let published = catalog.releases().values().filter(|stored| stored.body.product == product.id && stored.body.linked);
        let mut found: Vec<_> = match self {
            Self::Bundle(bundle) => published.filter(|stored| stored.body.bundle.as_str() == bundle).collect(),
            Self::Version(version) => {
                let (scheme, published) = (product.scheme(), Vec::from_iter(published));
                let normalized = VersionText::new(version).ok().and_then(|text| scheme.normalize(&text));
                let spellings = [version.as_str(), normalized.as_ref().map_or(version.as_str(), VersionText::as_str)];
                let is_named = |release: &Release| {
                    let files = catalog.bundles().get(&release.bundle).into_iter().flat_map(|bundle| &bundle.body.artifacts);
                    let mut names =
                        version_text(catalog, release).into_iter().chain(files.filter_map(|file| file.parameter(BUILD)));
                    names.any(|own| spellings.contains(&own))
                };
                // A natural version is stored as it was written, and a device may spell it otherwise.
                let is_natural = scheme == Scheme::Natural && !published.iter().any(|stored| is_named(&stored.body));
                let is_same =
                    |it: &Release| is_natural && version_text(catalog, it).is_some_and(|own| scheme.is_same(own, version));
                published.into_iter().filter(|stored| is_named(&stored.body) || is_same(&stored.body)).collect()
            }
        };
        found.sort_by_key(|stored| Reverse(stored.created));
        found.into_iter().map(|stored| &stored.body).collect()
    }
}

fn version_text<'c>(catalog: &'c Catalog, release: &'c Release) -> Option<&'c str> {
    tidegate_model::version_of(catalog, release).map(VersionText::as_str)
}
