//! Recent catalog changes, for followers and watchers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tidegate_model::{Catalog, CatalogChange, Object, ObjectRef, ProductId, ReleaseId};

use crate::limits::{RECENT_CHANGES_MAX, ROOTS_EVERY};
use crate::roots::Roots;

/// The changes of one config version.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The config version.
    pub config_version: u64,
    /// One per object, in apply order.
    pub changes: Arc<[CatalogChange]>,
    /// The product of each change. Unknown for batches read from history.
    products: Option<Arc<[Option<ProductId>]>>,
    /// The catalog's root hashes after the batch.
    roots: Option<Roots>,
}

impl Batch {
    /// The changes that led to `after`. `replaced` has the product of each object before its change.
    #[must_use]
    pub fn after<'p>(
        config_version: u64,
        changes: Arc<[CatalogChange]>,
        replaced: impl IntoIterator<Item = &'p Option<ProductId>>,
        after: &Catalog,
    ) -> Self {
        let product = |(change, old): (&CatalogChange, &Option<ProductId>)| match change {
            CatalogChange::Put(object) => after.product_of(object),
            CatalogChange::Remove(_) => old.clone(),
        };
        let products = changes.iter().zip(replaced).map(product).collect();
        Self { config_version, changes, products: Some(products), roots: None }
    }

    /// The changes from `before` to `after`, with root hashes. Also returns the roots of `after`.
    #[must_use]
    pub fn between(
        config_version: u64,
        before: &Catalog,
        after: &Catalog,
        roots: &Roots,
        changes: Arc<[CatalogChange]>,
    ) -> (Self, Roots) {
        let old = |change: &CatalogChange| before.get(&change.reference()).and_then(|object| before.product_of(&object));
        let replaced: Vec<Option<ProductId>> = changes.iter().map(old).collect();
        let mut roots = roots.clone();
        let mut batch = Self::after(config_version, changes, &replaced, after);
        roots.update(after, replaced.iter().chain(batch.products()));
        batch.set_roots(roots.clone());
        (batch, roots)
    }

    /// The products of the objects that were put and of those that were removed, where they are known.
    pub fn products(&self) -> impl Iterator<Item = &Option<ProductId>> {
        self.products.iter().flat_map(|products| products.iter())
    }

    /// Sets the root hashes against which followers verify this batch.
    pub fn set_roots(&mut self, roots: Roots) {
        self.roots = Some(roots);
    }

    /// A batch from history, without products or roots.
    #[must_use]
    pub fn bare(config_version: u64, changes: Arc<[CatalogChange]>) -> Self {
        Self { config_version, changes, products: None, roots: None }
    }

    /// The roots after these changes, where they are known.
    #[must_use]
    pub fn roots(&self) -> Option<&Roots> {
        self.roots.as_ref()
    }

    /// The changes with the product of each: the outer `None` where it is not known, the inner one for cluster-wide objects.
    pub fn with_products(&self) -> impl Iterator<Item = (&CatalogChange, Option<Option<&ProductId>>)> {
        self.changes.iter().enumerate().map(|(at, change)| {
            let product = self.products.as_ref().map(|products| products.get(at).and_then(Option::as_ref));
            (change, product)
        })
    }
}

/// The newest batches, so that followers need not reconstruct them.
///
/// Roots are several times larger than a change, so only the newest batch and one in [`ROOTS_EVERY`] retain them.
#[derive(Debug, Default)]
pub struct RecentBatches {
    /// Each with its [weight](Self::weigh).
    batches: VecDeque<(Batch, usize)>,
    weight: usize,
    /// The size of each roster after the last batch.
    rosters: BTreeMap<ReleaseId, usize>,
    /// Batches since the last one that retained its roots.
    since_roots: usize,
    /// Everything after this config version is in `batches`.
    floor: u64,
}

impl RecentBatches {
    /// An empty buffer that starts at this config version.
    #[must_use]
    pub fn from(floor: u64) -> Self {
        Self { floor, ..Self::default() }
    }

    /// Appends batches, and evicts the oldest beyond the limit.
    pub fn extend(&mut self, batches: impl IntoIterator<Item = Batch>) {
        for batch in batches {
            let weight = self.weigh(&batch);
            self.weight += weight;
            self.forget_roots();
            self.batches.push_back((batch, weight));
        }
        while self.weight > RECENT_CHANGES_MAX && self.batches.len() > 1 {
            let Some((oldest, weight)) = self.batches.pop_front() else { return };
            self.weight -= weight;
            self.floor = oldest.config_version;
        }
    }

    /// Counts its changes, and the devices that it adds to rosters: those stay in memory with it after their rollout has ended.
    fn weigh(&mut self, batch: &Batch) -> usize {
        let mut added = 0;
        for change in batch.changes.iter() {
            let (id, size) = match change {
                CatalogChange::Put(Object::Release(it)) => (&it.body.id, it.body.rollout.admitted.len()),
                CatalogChange::Remove(ObjectRef::Release(id)) => (id, 0),
                CatalogChange::Put(_) | CatalogChange::Remove(_) => continue,
            };
            let before = if size == 0 { self.rosters.remove(id) } else { self.rosters.insert(id.clone(), size) };
            added += size.saturating_sub(before.unwrap_or_default());
        }
        // One roster must not evict what followers are still receiving.
        batch.changes.len() + added.min(RECENT_CHANGES_MAX / 2)
    }

    /// Drops the roots of the last batch, unless it is due to retain them.
    fn forget_roots(&mut self) {
        let Some((last, _)) = self.batches.back_mut() else { return };
        if last.roots.is_some() && self.since_roots + 1 >= ROOTS_EVERY {
            self.since_roots = 0;
        } else {
            self.since_roots += 1;
            last.roots = None;
        }
    }

    /// The oldest config version from which [`since`](Self::since) has everything.
    #[must_use]
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// Changes after `config_version`, oldest first, if all of them are still here.
    #[must_use]
    pub fn since(&self, config_version: u64) -> Option<Vec<Batch>> {
        if config_version < self.floor {
            return None;
        }
        let start = self.batches.partition_point(|(batch, _)| batch.config_version <= config_version);
        Some(self.batches.range(start..).map(|(batch, _)| batch.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Config versions from 1 on, each added with roots unless it is `bare`.
    fn recent(count: u64, bare: impl Fn(u64) -> bool) -> RecentBatches {
        let mut recent = RecentBatches::from(0);
        for config_version in 1..=count {
            let mut batch = Batch::bare(config_version, Arc::new([]));
            if !bare(config_version) {
                batch.set_roots(Roots::default());
            }
            recent.extend([batch]);
        }
        recent
    }

    fn with_roots(recent: &RecentBatches) -> Vec<u64> {
        let all = recent.since(0).into_iter().flatten();
        all.filter(|batch| batch.roots().is_some()).map(|batch| batch.config_version).collect()
    }

    #[test]
    fn a_roster_counts_once_towards_the_limit_however_many_steps_repeat_it() {
        let keys = (0..RECENT_CHANGES_MAX / 4).filter_map(|number| tidegate_model::DeviceKey::new(&number.to_string()).ok());
        let (roster, mut recent) = (imbl::OrdSet::from_iter(keys), RecentBatches::from(0));
        let mut step = |config_version, id: &str| {
            let mut release = crate::history::release(id, "b1", tidegate_model::RolloutState::Active);
            let Object::Release(stored) = &mut release else { unreachable!() };
            Arc::make_mut(stored).body.rollout.admitted = roster.clone();
            recent.extend([Batch::bare(config_version, Arc::new([CatalogChange::Put(release)]))]);
            recent.floor()
        };
        assert!((1..=100).all(|config_version| step(config_version, "r1") == 0));
        assert_eq!([step(101, "r2"), step(102, "r3"), step(103, "r4")], [0, 0, 1]);
    }

    #[test]
    fn only_the_newest_and_periodic_batches_retain_their_roots() {
        let every = ROOTS_EVERY as u64;
        assert_eq!(with_roots(&recent(1, |_| false)), [1]);
        assert_eq!(with_roots(&recent(every, |_| false)), [every]);
        assert_eq!(with_roots(&recent(3 * every + 1, |_| false)), [every, 2 * every, 3 * every, 3 * every + 1]);
        // Only the last batch of a publication has roots, so the next batch with roots retains them.
        assert_eq!(with_roots(&recent(every + 5, |version| version == every)), [every + 1, every + 5]);
    }
}
