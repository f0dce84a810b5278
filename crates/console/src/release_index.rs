//! The releases in the orders that pages need. Pages share it until a release changes.

use std::cmp::Reverse;
use std::sync::{Arc, Mutex};

use tidegate_model::{Catalog, ProductId, Release, RolloutState, Stored, Timestamp, continuous, withdrawal};

type Releases = Vec<Arc<Stored<Release>>>;

#[derive(Default)]
pub struct ReleaseIndex {
    catalog: Catalog,
    /// Drafts, then the most recently published. The next two keep this order.
    pub newest: Releases,
    pub active: Releases,
    /// Those that may need attention: unfinished or still offered, or with a rollback that may be unfinished.
    pub open: Releases,
    by_product: Releases,
}

#[derive(Default)]
pub struct IndexCache(Mutex<Arc<ReleaseIndex>>);

impl IndexCache {
    pub fn get(&self, catalog: &Catalog) -> Arc<ReleaseIndex> {
        let mut cached = self.0.lock().expect("no panic happens under this lock");
        if !cached.catalog.releases().ptr_eq(catalog.releases()) {
            *cached = Arc::new(ReleaseIndex::of(catalog));
        }
        Arc::clone(&cached)
    }
}

impl ReleaseIndex {
    fn of(catalog: &Catalog) -> Self {
        let mut by_product: Releases = catalog.releases().values().cloned().collect();
        by_product.sort_by(|a, b| (&a.body.product, a.created).cmp(&(&b.body.product, b.created)));
        let mut newest = by_product.clone();
        newest.sort_by_cached_key(|stored| {
            Reverse((stored.body.rollout.activated_at.map_or(i64::MAX, Timestamp::as_millis), stored.created))
        });
        let active = newest.iter().filter(|stored| stored.body.rollout.state == RolloutState::Active).cloned().collect();
        let is_open = |release: &Release| {
            !matches!(release.rollout.state, RolloutState::Completed | RolloutState::RolledBack)
                || release.rollout.state == RolloutState::Completed && !continuous::is_replaced(catalog, release)
                || withdrawal::rollback_since(&release.rollout).is_some()
        };
        let open = newest.iter().filter(|stored| is_open(&stored.body)).cloned().collect();
        Self { catalog: catalog.clone(), newest, active, open, by_product }
    }

    /// In the order of their creation.
    pub fn of_product(&self, product: &ProductId) -> impl Iterator<Item = &Release> {
        let first = self.by_product.partition_point(|stored| stored.body.product < *product);
        self.by_product[first..].iter().map(|stored| &stored.body).take_while(move |release| release.product == *product)
    }
}
