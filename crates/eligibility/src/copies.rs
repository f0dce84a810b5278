//! Finds the copies of a release: the same bundle in another cohort. While a rollout is PAUSED, its copies are not offered.
//!
//! Copies are named `RELEASE@COHORT`. Imports use that form too when the plain version is taken, so both an imported origin and
//! its copy may have it. A repeated import appends `~NUMBER`.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{BundleId, Catalog, CohortId, ProductId, Release, ReleaseId, RolloutState, environment};

/// The copies of every PAUSED release, by its id, in order.
#[must_use]
pub fn copies_of_paused(catalog: &Catalog) -> BTreeMap<ReleaseId, Vec<ReleaseId>> {
    let mut paused: BTreeMap<&BundleId, Vec<&Release>> = BTreeMap::new();
    for release in catalog.releases().values().map(|stored| &stored.body).filter(|release| is_paused(release)) {
        paused.entry(&release.bundle).or_default().push(release);
    }
    let mut copies: BTreeMap<ReleaseId, Vec<ReleaseId>> = BTreeMap::new();
    if paused.is_empty() {
        return copies;
    }
    for release in catalog.releases().values().map(|stored| &stored.body) {
        for origin in paused.get(&release.bundle).into_iter().flatten().filter(|origin| is_copy(catalog, release, origin)) {
            copies.entry(origin.id.clone()).or_default().push(release.id.clone());
        }
    }
    copies
}

/// The copies of one release, in order, whatever its state.
#[must_use]
pub fn copies(catalog: &Catalog, release: &ReleaseId) -> Vec<ReleaseId> {
    let Some(origin) = catalog.releases().get(release).map(|stored| &stored.body) else { return Vec::new() };
    let all = catalog.releases().values().map(|stored| &stored.body);
    all.filter(|copy| is_copy(catalog, copy, origin)).map(|copy| copy.id.clone()).collect()
}

/// The cohorts whose devices stay on a reverted release because they have no copy of its revert target, each with the release that
/// those devices run: a copy, or the original if the cohort was split off during its rollout.
#[must_use]
pub fn missed_by_revert(catalog: &Catalog, id: &ReleaseId) -> Vec<(ReleaseId, CohortId)> {
    let find = |id: &ReleaseId| catalog.releases().get(id);
    let Some((stored, target)) = find(id).and_then(|stored| Some((stored, find(stored.body.rollout.revert_to.as_ref()?)?)))
    else {
        return Vec::new();
    };
    let (release, copies) = (&stored.body, copies(catalog, id));
    let without_target =
        copies.iter().filter_map(find).map(|stored| &stored.body).filter(|copy| copy.linked && copy.rollout.revert_to.is_none());
    let has_neither = |cohort: &CohortId| {
        let mut own = catalog.releases().values().map(|stored| &stored.body).filter(|own| own.linked && own.cohort == *cohort);
        own.all(|own| own.bundle != release.bundle && own.bundle != target.body.bundle)
    };
    let later = catalog.cohorts().values().filter(|cohort| cohort.created > stored.created).map(|stored| &stored.body);
    let split_off = later.filter(|cohort| {
        cohort.product == release.product
            && environment::is_within(catalog, &cohort.product, &cohort.id, &release.cohort)
            && has_neither(&cohort.id)
    });
    let missed = without_target.map(|copy| (&copy.id, &copy.cohort)).chain(split_off.map(|cohort| (id, &cohort.id)));
    missed.map(|(release, cohort)| (release.clone(), cohort.clone())).collect()
}

pub(crate) fn is_paused(release: &Release) -> bool {
    release.rollout.state == RolloutState::Paused
}

/// True if `release` is a copy of `origin`, or of one of its copies.
pub(crate) fn is_copy(catalog: &Catalog, release: &Release, origin: &Release) -> bool {
    let is_same = |other: &Release| other.product == release.product && other.bundle == release.bundle;
    let Some(name) = origin_name(release).filter(|_| release.id != origin.id && is_same(origin)) else { return false };
    let above = followed(catalog, &release.product, &release.cohort);
    let follows = above.contains(&origin.cohort);
    // A copy remains one after its cohort stops following. A release upstream of the origin is never its copy.
    if !follows && (!above.is_empty() || followed(catalog, &origin.product, &origin.cohort).contains(&release.cohort)) {
        return false;
    }
    let between = catalog.releases().get(name).map(|stored| &stored.body).filter(|between| is_same(between));
    let imported_together = origin_name(origin) == Some(name) && (follows || between.is_none());
    // The recursion terminates because names get shorter.
    name == origin.id.as_str()
        || name == first_attempt(&origin.id)
        || imported_together
        || between.is_some_and(|between| is_copy(catalog, between, origin))
}

/// The origin's name, if the release is named like a copy.
fn origin_name(release: &Release) -> Option<&str> {
    let length_of_name = |id: &str| {
        let rest = id.strip_suffix(release.cohort.as_str())?;
        let rest = rest.strip_suffix('.').and_then(|rest| rest.strip_suffix(release.product.as_str())).unwrap_or(rest);
        rest.strip_suffix('@').map(str::len).filter(|length| *length > 0)
    };
    let id = release.id.as_str();
    let length = length_of_name(id).or_else(|| length_of_name(first_attempt(&release.id)))?;
    Some(&id[..length])
}

/// The id without an import's `~NUMBER` suffix.
fn first_attempt(id: &ReleaseId) -> &str {
    let id = id.as_str();
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    id.rsplit_once('~').filter(|(_, number)| is_number(number)).map_or(id, |(first, _)| first)
}

/// The cohorts that a cohort follows, transitively.
fn followed(catalog: &Catalog, product: &ProductId, cohort: &CohortId) -> BTreeSet<CohortId> {
    let mut found = BTreeSet::new();
    let mut next = Some(cohort.clone());
    while let Some(cohort) = next.take() {
        next = catalog.cohorts().get(&(product.clone(), cohort)).and_then(|cohort| cohort.body.follows.clone());
        next = next.filter(|cohort| found.insert(cohort.clone()));
    }
    found
}
