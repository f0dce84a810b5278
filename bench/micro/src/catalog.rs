//! Generates a catalog of a given shape, deterministically.

use std::sync::Arc;

use tidegate_eligibility::Stamp;
use tidegate_model::{Catalog, CatalogChange, Created, Object, Release, RolloutState, Stored};

use crate::objects;
use crate::shape::Shape;

/// Releases per cohort of the other products.
const OTHER_DEPTH: usize = 6;
/// Cohorts of each of the other products.
const OTHER_COHORTS: usize = 2;

/// A generated catalog.
#[derive(Clone)]
pub struct World {
    /// Its object counts.
    pub shape: Shape,
    /// The objects.
    pub catalog: Catalog,
    made: u64,
}

/// Wraps a body as a newly created object.
macro_rules! stored {
    ($kind:ident, $created:expr, $body:expr) => {
        Object::$kind(Arc::new(Stored { version: 1, created: $created, body: $body }))
    };
}

impl World {
    /// Builds the catalog of a shape.
    #[must_use]
    pub fn new(shape: Shape) -> Self {
        let mut world = Self { shape, catalog: Catalog::default(), made: 0 };
        for product in 0..shape.products {
            world.product(product);
        }
        for number in 0..shape.devices {
            world.put(|created| stored!(Device, created, objects::device(number, shape.cohorts())));
        }
        for number in 0..shape.overrides {
            let device = world.overridden(number);
            world.put(|created| stored!(Override, created, objects::device_override(number, device, shape.cohorts())));
        }
        for number in 0..shape.holds {
            let device = world.held(number);
            world.put(|created| stored!(Hold, created, objects::hold(number, device, shape.cohorts(), shape.depth())));
        }
        world
    }

    fn product(&mut self, product: usize) {
        let (cohorts, depth) =
            if product == 0 { (self.shape.cohorts(), self.shape.depth()) } else { (OTHER_COHORTS, OTHER_DEPTH) };
        self.put(|created| stored!(Product, created, objects::product(product)));
        for cohort in 0..cohorts {
            self.put(|created| stored!(Cohort, created, objects::cohort(product, cohort)));
            for place in 0..depth {
                self.put(|created| stored!(Bundle, created, objects::bundle(product, cohort, place)));
                let state = self.state(cohort, place + 1 == depth);
                self.put(|created| stored!(Release, created, objects::release(product, cohort, place, depth, state)));
                self.put(|created| stored!(Policy, created, objects::policy(product, cohort, place)));
            }
        }
    }

    /// In the last cohorts, the latest release is paused.
    fn state(&self, cohort: usize, is_latest: bool) -> RolloutState {
        match is_latest {
            false => RolloutState::Completed,
            true if cohort < self.shape.rollouts => RolloutState::Active,
            true => RolloutState::Paused,
        }
    }

    fn put(&mut self, object: impl FnOnce(Created) -> Object) {
        self.made += 1;
        let object = object(Created { config_version: self.made, seq: 0 });
        self.catalog.apply(&CatalogChange::Put(object));
    }

    /// The stamp of a snapshot of it.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        Stamp { config_version: self.made, epoch: 1, applied_index: self.made }
    }

    /// The device of an override: one in the last tenth of the records, or an unregistered one once those are used up.
    #[must_use]
    pub fn overridden(&self, number: usize) -> usize {
        let devices = self.shape.devices;
        if number < devices / 10 { devices - 1 - number } else { devices + number }
    }

    /// The device of a hold: one in the second-last tenth of the records, or an unregistered one once those are used up.
    #[must_use]
    pub fn held(&self, number: usize) -> usize {
        let devices = self.shape.devices;
        let tenth = devices / 10;
        if number < tenth { devices - 1 - tenth - number } else { devices + self.shape.overrides + number }
    }

    /// The number of leading records that no override or hold names.
    #[must_use]
    pub fn plain_devices(&self) -> usize {
        // A customer has ten consecutive devices, which an override or hold may cover.
        (self.shape.devices - self.shape.devices / 10 * 2).saturating_sub(10)
    }

    /// Sets the rollout state of the latest release in a cohort of the first product.
    #[must_use]
    pub fn set_state(&self, cohort: usize, state: RolloutState, version: u64) -> CatalogChange {
        let depth = self.shape.depth();
        change(&self.catalog, version, objects::release(0, cohort, depth - 1, depth, state))
    }

    /// The changes that publish another release in a cohort of the first product, after `already` earlier ones: its bundle,
    /// release and policy, and the link from its predecessor.
    #[must_use]
    pub fn publish(&self, catalog: &Catalog, cohort: usize, already: usize, version: u64) -> Vec<CatalogChange> {
        let place = self.shape.depth() + already;
        let created = Created { config_version: version, seq: 0 };
        let before = objects::release(0, cohort, place - 1, place + 1, RolloutState::Completed);
        let latest = objects::release(0, cohort, place, place + 1, RolloutState::Active);
        vec![
            CatalogChange::Put(stored!(Bundle, created, objects::bundle(0, cohort, place))),
            change(catalog, version, before),
            change(catalog, version, latest),
            CatalogChange::Put(stored!(Policy, created, objects::policy(0, cohort, place))),
        ]
    }

    /// Creates or updates a device record.
    #[must_use]
    pub fn register(&self, device: usize, version: u64) -> CatalogChange {
        let created = Created { config_version: version, seq: 0 };
        let body = objects::device(device, self.shape.cohorts());
        CatalogChange::Put(Object::Device(Arc::new(Stored { version, created, body })))
    }

    /// A hold on a device.
    #[must_use]
    pub fn hold(&self, number: usize, version: u64) -> CatalogChange {
        let created = Created { config_version: version, seq: 0 };
        // Every tenth hold is on a single device.
        let body = objects::hold(number * 10, self.held(number), self.shape.cohorts(), self.shape.depth());
        CatalogChange::Put(Object::Hold(Arc::new(Stored { version, created, body })))
    }

    /// An override of a device.
    #[must_use]
    pub fn device_override(&self, number: usize, version: u64) -> CatalogChange {
        let created = Created { config_version: version, seq: 0 };
        let body = objects::device_override(number * 10, self.overridden(number), self.shape.cohorts());
        CatalogChange::Put(Object::Override(Arc::new(Stored { version, created, body })))
    }
}

/// Creates or updates a release. An update keeps its creation stamp, as in a cluster.
fn change(catalog: &Catalog, version: u64, body: Release) -> CatalogChange {
    let created = catalog.releases().get(&body.id).map_or(Created { config_version: version, seq: 0 }, |stored| stored.created);
    CatalogChange::Put(Object::Release(Arc::new(Stored { version, created, body })))
}
