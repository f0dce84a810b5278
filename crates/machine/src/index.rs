//! Secondary indexes of the catalog: reverse references, latest releases, drafts by placement. They are derived and never stored.

use imbl::{OrdMap, OrdSet};
use tidegate_model::{CohortId, GraphPlacement, Object, ObjectKind, ObjectRef, ProductId, Release, ReleaseId, RolloutState};

/// A cohort's name.
pub(crate) type CohortKey = (ProductId, CohortId);

/// Derived lookups. The maps are persistent, so a clone is O(1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    // The referrers of each object. Devices are only counted: there may be millions.
    users: OrdMap<ObjectRef, OrdSet<ObjectRef>>,
    devices: OrdMap<ObjectRef, u64>,
    // Linked releases without a next one: at most one per cohort after each command.
    sinks: OrdMap<CohortKey, OrdSet<ReleaseId>>,
    drafts: OrdMap<(CohortKey, GraphPlacement), OrdSet<ReleaseId>>,
    // By domain value, whatever its key: rollouts with a cell that holds the token of the value's exclusions.
    holding: OrdMap<String, OrdSet<ReleaseId>>,
}

impl Index {
    /// Updates the index for one change of the catalog.
    pub(crate) fn replace(&mut self, before: Option<&Object>, after: Option<&Object>) {
        // Fast path: device updates are the most frequent change, and rarely affect an index.
        if let (Some(Object::Device(before)), Some(Object::Device(after))) = (before, after)
            && (&before.body.product, &before.body.cohort) == (&after.body.product, &after.body.cohort)
        {
            return;
        }
        if let Some(object) = before {
            self.remove(object);
        }
        if let Some(object) = after {
            self.insert(object);
        }
    }

    /// The referrers of an object, excluding devices.
    pub(crate) fn users(&self, object: &ObjectRef) -> impl Iterator<Item = &ObjectRef> + use<'_> {
        self.users.get(object).into_iter().flatten()
    }

    /// Number of device records that refer to a product or cohort.
    pub(crate) fn devices(&self, object: &ObjectRef) -> u64 {
        self.devices.get(object).copied().unwrap_or(0)
    }

    /// Releases of a cohort, linked or not.
    pub(crate) fn releases(&self, cohort: &CohortKey) -> impl Iterator<Item = &ReleaseId> {
        let cohort = ObjectRef::Cohort(cohort.0.clone(), cohort.1.clone());
        self.users(&cohort).filter_map(|user| if let ObjectRef::Release(id) = user { Some(id) } else { None })
    }

    /// Number of linked releases of a cohort that have no next one.
    pub(crate) fn sinks(&self, cohort: &CohortKey) -> usize {
        self.sinks.get(cohort).map_or(0, OrdSet::len)
    }

    /// The latest release of a cohort.
    pub(crate) fn latest(&self, cohort: &CohortKey) -> Option<&ReleaseId> {
        self.sinks.get(cohort).and_then(OrdSet::get_min)
    }

    /// Drafts of a cohort with this placement.
    pub(crate) fn drafts(&self, cohort: &CohortKey, place: &GraphPlacement) -> impl Iterator<Item = &ReleaseId> {
        self.drafts.get(&(cohort.clone(), place.clone())).into_iter().flatten()
    }

    /// Releases with a cell of this domain value that holds a token, whatever the domain's key.
    pub(crate) fn holding(&self, value: &str) -> impl Iterator<Item = &ReleaseId> {
        self.holding.get(value).into_iter().flatten()
    }

    /// Finds a missing object and one of its referrers.
    pub(crate) fn dangling(&self, exists: impl Fn(&ObjectRef) -> bool) -> Option<(ObjectRef, ObjectRef)> {
        let used = self.users.iter().find(|(object, _)| !exists(object));
        let by_others = used.and_then(|(object, users)| users.get_min().map(|user| (object.clone(), user.clone())));
        let by_devices = || self.devices.keys().find(|object| !exists(object)).map(|object| (object.clone(), object.clone()));
        by_others.or_else(by_devices)
    }

    fn insert(&mut self, object: &Object) {
        let name = object.reference();
        for used in object.uses() {
            if name.kind() == ObjectKind::Device {
                *self.devices.entry(used).or_insert(0) += 1;
            } else {
                self.users.entry(used).or_default().insert(name.clone());
            }
        }
        if let Object::Release(release) = object {
            let release = &release.body;
            if release.linked && release.next.is_none() {
                self.sinks.entry(cohort_of(release)).or_default().insert(release.id.clone());
            }
            if release.rollout.state == RolloutState::Draft {
                self.drafts.entry((cohort_of(release), release.place.clone())).or_default().insert(release.id.clone());
            }
            for value in tokens_of(release) {
                self.holding.entry(value.clone()).or_default().insert(release.id.clone());
            }
        }
    }

    fn remove(&mut self, object: &Object) {
        let name = object.reference();
        for used in object.uses() {
            if name.kind() == ObjectKind::Device {
                match self.devices.get_mut(&used) {
                    Some(count) if *count > 1 => *count -= 1,
                    Some(_) | None => drop(self.devices.remove(&used)),
                }
            } else {
                remove_from(&mut self.users, &used, &name);
            }
        }
        if let Object::Release(release) = object {
            let release = &release.body;
            remove_from(&mut self.sinks, &cohort_of(release), &release.id);
            remove_from(&mut self.drafts, &(cohort_of(release), release.place.clone()), &release.id);
            for value in tokens_of(release) {
                remove_from(&mut self.holding, value, &release.id);
            }
        }
    }
}

/// Takes an item out of a set, and the set out of the map once it is empty: equal catalogs have equal indexes.
fn remove_from<K: Ord + Clone, V: Ord + Clone>(map: &mut OrdMap<K, OrdSet<V>>, key: &K, item: &V) {
    if let Some(set) = map.get_mut(key) {
        set.remove(item);
        if set.is_empty() {
            map.remove(key);
        }
    }
}

/// The domain values whose tokens a rollout holds: COMPLETED and ROLLED_BACK release all of them, PAUSED keeps them.
fn tokens_of(release: &Release) -> impl Iterator<Item = &String> {
    let is_on = match release.rollout.state {
        RolloutState::Active | RolloutState::Paused => !release.rollout.was_completed,
        RolloutState::Draft | RolloutState::RolledBack | RolloutState::Completed => false,
    };
    release.rollout.cells.iter().filter(move |(_, cell)| is_on && cell.holds_token()).map(|(value, _)| value)
}

pub(crate) fn cohort_of(release: &Release) -> CohortKey {
    (release.product.clone(), release.cohort.clone())
}
