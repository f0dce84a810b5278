//! Finds software by the text that a device reports, where the order of a cohort's versions cannot: code names, commit hashes, build
//! IDs, and the reverted releases of other cohorts.

use imbl::{OrdMap, OrdSet};
use tidegate_model::hardware::parameter;
use tidegate_model::limits::VERSION_BYTES_MAX;
use tidegate_model::version::bare;
use tidegate_model::{BundleId, CohortId, Created, ReleaseId, Scheme};

use crate::compiled::{BundleView, ReleaseView};
use crate::version::is_plain;

/// Empty for a product with plain versions and no reverts, whose checks then skip it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct VersionNames {
    /// Published releases by cohort and name.
    releases: OrdMap<CohortId, OrdMap<String, OrdSet<ReleaseId>>>,
    /// Bundles by version, in publication order.
    bundles: OrdMap<String, OrdSet<(Created, BundleId)>>,
    /// Releases with a revert target by version, sorted. Iterating over an `OrdSet` would allocate.
    reverted: OrdMap<String, Vec<ReleaseId>>,
}

impl VersionNames {
    /// The only release of the cohort with this version or build ID.
    #[inline]
    pub(crate) fn release(&self, cohort: &CohortId, reported: &str) -> Option<&ReleaseId> {
        let names = self.releases.get(cohort)?;
        with_key(reported, |key| names.get(key)).filter(|found| found.len() == 1)?.get_min()
    }

    /// The first bundle of this version.
    pub(crate) fn first_bundle(&self, reported: &str) -> Option<&(Created, BundleId)> {
        with_key(reported, |key| self.bundles.get(key))?.get_min()
    }

    /// The releases of this version that have a revert target.
    pub(crate) fn reverted(&self, reported: &str) -> &[ReleaseId] {
        with_key(reported, |key| self.reverted.get(key)).map_or(&[], Vec::as_slice)
    }

    /// Adds a release, or removes one that was added.
    pub(crate) fn set_release(&mut self, view: &ReleaseView, is_present: bool) {
        if let Some(text) = view.version_text().filter(|_| view.release().rollout.revert_to.is_some()) {
            let key = key_of(text.as_str());
            let mut ids = self.reverted.remove(&key).unwrap_or_default();
            ids.retain(|id| id != view.id());
            ids.extend(is_present.then(|| view.id().clone()));
            ids.sort();
            self.reverted.extend((!ids.is_empty()).then_some((key, ids)));
        }
        let files = view.bundle.iter().flat_map(|bundle| &bundle.bundle().artifacts);
        let own =
            view.version_text().map(|text| text.as_str()).filter(|it| view.scheme == Scheme::Natural && !is_plain(bare(it)));
        for name in files.filter_map(|file| file.parameter(parameter::BUILD)).chain(own).filter(|_| view.release().linked) {
            let cohort = &view.release().cohort;
            let names = self.releases.entry(cohort.clone()).or_default();
            edit_set(names, &key_of(name), view.id(), is_present);
            if names.is_empty() {
                self.releases.remove(cohort);
            }
        }
    }

    /// The same for a bundle.
    pub(crate) fn set_bundle(&mut self, view: &BundleView, is_present: bool) {
        let bundle = view.bundle();
        let is_listed = |text: &&str| view.scheme == Scheme::Natural && (bundle.artifacts.is_empty() || !is_plain(bare(text)));
        if let Some(text) = bundle.version.as_ref().map(|text| text.as_str()).filter(is_listed) {
            edit_set(&mut self.bundles, &key_of(text), &(view.stored.created, bundle.id.clone()), is_present);
        }
    }
}

fn key_of(name: &str) -> String {
    bare(name).replace(' ', "+")
}

/// Inserts or removes `item`, dropping the set if it becomes empty.
pub(crate) fn edit_set<K: Ord + Clone, V: Ord + Clone>(sets: &mut OrdMap<K, OrdSet<V>>, key: &K, item: &V, is_member: bool) {
    let set = sets.entry(key.clone()).or_default();
    drop(if is_member { set.insert(item.clone()) } else { set.remove(item) });
    if set.is_empty() {
        sets.remove(key);
    }
}

/// An unescaped `+` in a URL arrives as a space.
fn with_key<T>(reported: &str, find: impl FnOnce(&str) -> Option<T>) -> Option<T> {
    if !reported.contains(' ') {
        return find(bare(reported));
    }
    let mut buffer = [0; VERSION_BYTES_MAX];
    let key = buffer.get_mut(..reported.len())?;
    key.iter_mut().zip(reported.bytes()).for_each(|(to, byte)| *to = if byte == b' ' { b'+' } else { byte });
    find(bare(std::str::from_utf8(key).ok()?))
}
