//! The catalog: everything that a decision depends on, in persistent ordered maps, with its digest.
//!
//! A clone is O(1) and is an immutable snapshot. All changes go through [`Catalog::apply`], so that the digest always is the
//! digest of the content (the invariant that the private fields guard).

mod records;
mod table;

use std::sync::Arc;

use imbl::OrdMap;

pub use self::records::DeviceRecords;
use self::table::{Table, Unpacked};
use crate::attestation::Attestation;
use crate::bundle::Bundle;
use crate::canonical::{self, Canonical as _};
use crate::cohort::Cohort;
use crate::device::Device;
use crate::digest::{Digest, HashTree};
use crate::exclusion::Exclusion;
use crate::failure::Failure;
use crate::hold::Hold;
use crate::ids::{
    AttestationKind, BundleId, CohortId, DeviceKey, ExclusionId, HoldId, ObjectKind, ObjectRef, OverrideId, Principal, ProductId,
    ReleaseId,
};
use crate::object::{Object, Stored};
use crate::overrides::Override;
use crate::policy::Policy;
use crate::product::Product;
use crate::release::Release;

/// Key of an attestation.
pub type AttestationKey = (BundleId, AttestationKind, Principal);

/// One change of the catalog. A sequence of them leads from one catalog to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogChange {
    /// The object is new, or replaces the one of the same name.
    Put(Object),
    /// The object is gone.
    Remove(ObjectRef),
}

impl CatalogChange {
    /// Names the object that changes.
    #[must_use]
    pub fn reference(&self) -> ObjectRef {
        match self {
            Self::Put(object) => object.reference(),
            Self::Remove(reference) => reference.clone(),
        }
    }
}

macro_rules! catalog {
    ($($(#[$doc:meta])* $kind:ident $field:ident: $table:ty, $key:ty => $body:ty, |$r:pat_param| $key_of:expr;)*) => {
        /// All objects of a cluster.
        #[derive(Clone, Default)]
        pub struct Catalog {
            $($field: $table,)*
            // Keyed by product; `None` for cluster-wide objects.
            trees: OrdMap<Option<ProductId>, HashTree>,
        }

        impl Catalog {
            $(
                /// All objects of this kind, by key.
                $(#[$doc])*
                #[must_use]
                pub fn $field(&self) -> &OrdMap<$key, Arc<Stored<$body>>> {
                    self.$field.unpacked()
                }
            )*

            /// The object of this name.
            #[must_use]
            pub fn get(&self, reference: &ObjectRef) -> Option<Object> {
                match reference {
                    $($r => self.$field.find(&$key_of).map(Object::$kind),)*
                }
            }

            /// All objects, kind by kind in the order of [`crate::ObjectKind`], each kind by key.
            pub fn objects(&self) -> impl Iterator<Item = Object> + '_ {
                std::iter::empty()$(.chain(self.$field.after(None).map(Object::$kind)))*
            }

            /// The objects of a kind that come after `last`, in the order of their keys; all of them without one.
            pub fn objects_after<'c>(
                &'c self,
                kind: ObjectKind,
                last: Option<&ObjectRef>,
            ) -> Box<dyn Iterator<Item = Object> + 'c> {
                match kind {
                    $(ObjectKind::$kind => {
                        let last = match last {
                            Some($r) => Some($key_of),
                            _ => None, // None, or of another kind.
                        };
                        Box::new(self.$field.after(last).map(Object::$kind))
                    })*
                }
            }

            /// Number of objects of all kinds.
            #[must_use]
            pub fn len(&self) -> usize {
                0 $(+ self.$field.len())*
            }

            fn store(&mut self, object: Object) -> Option<Object> {
                let reference = object.reference();
                match object {
                    $(Object::$kind(stored) => {
                        let $r = &reference else { unreachable!("an object's reference is of its kind") };
                        self.$field.put($key_of, stored).map(Object::$kind)
                    })*
                }
            }

            fn take(&mut self, reference: &ObjectRef) -> Option<Object> {
                match reference {
                    $($r => self.$field.delete(&$key_of).map(Object::$kind),)*
                }
            }
        }
    };
}

catalog! {
    Product products: Unpacked<ProductId, Product>, ProductId => Product, |ObjectRef::Product(id)| id.clone();
    Cohort cohorts: Unpacked<(ProductId, CohortId), Cohort>, (ProductId, CohortId) => Cohort,
        |ObjectRef::Cohort(product, id)| (product.clone(), id.clone());
    Bundle bundles: Unpacked<BundleId, Bundle>, BundleId => Bundle, |ObjectRef::Bundle(id)| id.clone();
    Release releases: Unpacked<ReleaseId, Release>, ReleaseId => Release, |ObjectRef::Release(id)| id.clone();
    Policy policies: Unpacked<ReleaseId, Policy>, ReleaseId => Policy, |ObjectRef::Policy(id)| id.clone();
    ///
    /// The first call unpacks all devices, which takes about 1 KB for each. [`Self::records`] reads them in place.
    Device devices: DeviceRecords, (ProductId, DeviceKey) => Device,
        |ObjectRef::Device(product, key)| (product.clone(), key.clone());
    Hold holds: Unpacked<HoldId, Hold>, HoldId => Hold, |ObjectRef::Hold(id)| id.clone();
    Override overrides: Unpacked<OverrideId, Override>, OverrideId => Override, |ObjectRef::Override(id)| id.clone();
    Exclusion exclusions: Unpacked<ExclusionId, Exclusion>, ExclusionId => Exclusion, |ObjectRef::Exclusion(id)| id.clone();
    Attestation attestations: Unpacked<AttestationKey, Attestation>, AttestationKey => Attestation,
        |ObjectRef::Attestation(bundle, kind, by)| (bundle.clone(), kind.clone(), by.clone());
    Failure failures: Unpacked<(BundleId, DeviceKey), Failure>, (BundleId, DeviceKey) => Failure,
        |ObjectRef::Failure(bundle, device)| (bundle.clone(), device.clone());
}

impl Catalog {
    /// True if there is no object at all.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The registered devices.
    #[must_use]
    pub fn records(&self) -> &DeviceRecords {
        &self.devices
    }

    /// Like [`Self::objects`], without unpacking any device.
    pub fn objects_without_devices(&self) -> impl Iterator<Item = Object> + '_ {
        ObjectKind::ALL.into_iter().filter(|kind| *kind != ObjectKind::Device).flat_map(|kind| self.objects_after(kind, None))
    }

    /// The objects of some products, and the cluster-wide ones. It hashes nothing, and reads no device.
    #[must_use]
    pub fn restricted(&self, keeps: impl Fn(&ProductId) -> bool) -> Self {
        let trees = self.trees.iter().filter(|(product, _)| product.as_ref().is_none_or(&keeps));
        let trees = trees.map(|(product, tree)| (product.clone(), tree.clone())).collect();
        let mut own = Self { trees, devices: self.devices.restricted(&keeps), ..Self::default() };
        for object in self.objects_without_devices().filter(|object| self.product_of(object).as_ref().is_none_or(&keeps)) {
            own.store(object);
        }
        own
    }

    /// The holds of all products, by id.
    pub fn all_holds(&self) -> impl Iterator<Item = &Hold> {
        self.holds().values().map(|stored| &stored.body)
    }

    /// A device's failure with a bundle, in force or not.
    #[must_use]
    pub fn failure(&self, bundle: &BundleId, device: &DeviceKey) -> Option<&Failure> {
        self.failures().get(&(bundle.clone(), device.clone())).map(|stored| &stored.body)
    }

    /// Applies a change in logarithmic time. Returns the previous object.
    pub fn apply(&mut self, change: &CatalogChange) -> Option<Object> {
        let reference = change.reference();
        let before = match change {
            CatalogChange::Put(object) => self.store(object.clone()),
            CatalogChange::Remove(reference) => self.take(reference),
        };
        let old_product = before.as_ref().map(|object| self.product_of(object));
        let key = canonical::hash("reference", &reference);
        if let CatalogChange::Put(object) = change {
            let product = self.product_of(object);
            if let Some(old) = old_product.filter(|old| *old != product) {
                self.edit_tree(old, |tree| tree.remove(&key));
            }
            let value = canonical::hash("object", &(canonical::SCHEMA, object));
            self.edit_tree(product, |tree| tree.insert(key, value));
        } else if let Some(old) = old_product {
            self.edit_tree(old, |tree| tree.remove(&key));
        }
        before
    }

    /// The product that an object belongs to, under whose root it is hashed; none if it belongs to the whole cluster.
    #[must_use]
    pub fn product_of(&self, object: &Object) -> Option<ProductId> {
        match object.owner()? {
            ObjectRef::Product(id) => Some(id),
            owner => self.product_of(&self.get(&owner)?),
        }
    }

    /// As [`product_of`](Self::product_of), for a reference whose object may have been deleted.
    #[must_use]
    pub fn product_named(&self, name: &ObjectRef) -> Option<ProductId> {
        match name {
            ObjectRef::Product(id) => Some(id.clone()),
            ObjectRef::Cohort(product, _) | ObjectRef::Device(product, _) => Some(product.clone()),
            ObjectRef::Policy(release) => self.releases.get(release).map(|release| release.body.product.clone()),
            ObjectRef::Attestation(bundle, ..) => self.bundles.get(bundle).map(|bundle| bundle.body.product.clone()),
            // These references do not imply a product.
            _ => self.product_of(&self.get(name)?),
        }
    }

    fn edit_tree(&mut self, product: Option<ProductId>, edit: impl FnOnce(&mut HashTree)) {
        // Edit in place; nodes shared with a clone are copied on write.
        if let Some(tree) = self.trees.get_mut(&product) {
            edit(tree);
            if tree.is_empty() {
                self.trees.remove(&product);
            }
            return;
        }
        let mut tree = HashTree::default();
        edit(&mut tree);
        if !tree.is_empty() {
            self.trees.insert(product, tree);
        }
    }

    /// The root of one product's objects (`None`: of cluster-wide ones).
    #[must_use]
    pub fn product_root(&self, product: Option<&ProductId>) -> Digest {
        self.trees.get(&product.cloned()).map_or_else(|| HashTree::default().root(), HashTree::root)
    }

    /// The roots of all products that have objects (`None`: of cluster-wide ones), in order.
    pub fn roots(&self) -> impl Iterator<Item = (Option<&ProductId>, Digest)> {
        self.trees.iter().map(|(product, tree)| (product.as_ref(), tree.root()))
    }

    /// The hash of the sorted (product, root) pairs. It depends on the content, not on the order of changes.
    #[must_use]
    pub fn digest(&self) -> Digest {
        roots_hash(self.roots())
    }
}

/// Digest of a catalog: the hash over the sorted pairs of product and root, of products that have objects.
pub fn roots_hash<'a>(roots: impl Iterator<Item = (Option<&'a ProductId>, Digest)>) -> Digest {
    let mut out = Vec::new();
    for (product, root) in roots {
        product.map(ProductId::as_str).encode(&mut out);
        out.extend(root.0);
    }
    Digest::of("catalog", &out)
}

impl PartialEq for Catalog {
    /// Equal content; compared object by object, not by digest.
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.objects().eq(other.objects())
    }
}

impl std::fmt::Debug for Catalog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.objects()).finish()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Created;
    use crate::hold::{HoldKind, HoldScope};
    use crate::time::Timestamp;

    fn hold(number: u8, version: u64) -> Object {
        Object::Hold(Arc::new(Stored {
            version,
            created: Created { config_version: 1, seq: 0 },
            body: Hold {
                id: HoldId::new(&format!("h{number}")).unwrap(),
                product: ProductId::new(if number.is_multiple_of(2) { "even" } else { "odd" }).unwrap(),
                scope: HoldScope::Product,
                kind: HoldKind::Freeze,
                release: None,
                bundle: None,
                from: Timestamp::from_secs(0),
                until: None,
                window: None,
                critical_pierces: false,
                reason: String::new(),
                author: Principal::new("ops").unwrap(),
            },
        }))
    }

    fn changes() -> impl Strategy<Value = Vec<CatalogChange>> {
        let change = (0..40u8, 1..4u64, any::<bool>()).prop_map(|(number, version, put)| {
            let object = hold(number, version);
            if put { CatalogChange::Put(object) } else { CatalogChange::Remove(object.reference()) }
        });
        proptest::collection::vec(change, 0..120)
    }

    proptest! {
        /// P-01: the digest depends on the content alone, not on how it came about.
        #[test]
        fn p_01_digest_is_a_function_of_the_content(changes in changes()) {
            let mut catalog = Catalog::default();
            for change in &changes {
                catalog.apply(change);
            }
            let mut again = Catalog::default();
            let mut objects: Vec<_> = catalog.objects().collect();
            objects.reverse();
            for object in objects {
                again.apply(&CatalogChange::Put(object));
            }
            prop_assert_eq!(&catalog, &again);
            prop_assert_eq!(catalog.digest(), again.digest());
        }

        /// Any single difference shows in the digest.
        #[test]
        fn digest_tells_contents_apart(changes in changes(), number in 0..40u8) {
            let mut catalog = Catalog::default();
            for change in &changes {
                catalog.apply(change);
            }
            let mut other = catalog.clone();
            other.apply(&CatalogChange::Put(hold(number, 9)));
            prop_assert_ne!(catalog.digest(), other.digest());
            let even = ProductId::new("even").unwrap();
            let touched = number.is_multiple_of(2);
            prop_assert_eq!(catalog.product_root(Some(&even)) != other.product_root(Some(&even)), touched);
        }
    }

    #[test]
    fn clones_are_frozen_views() {
        let mut catalog = Catalog::default();
        catalog.apply(&CatalogChange::Put(hold(1, 1)));
        let frozen = catalog.clone();
        let before = catalog.apply(&CatalogChange::Put(hold(1, 2)));
        assert_eq!(before, Some(hold(1, 1)));
        assert_eq!(frozen.get(&hold(1, 1).reference()), Some(hold(1, 1)));
        assert_eq!(catalog.apply(&CatalogChange::Remove(hold(1, 1).reference())), Some(hold(1, 2)));
        assert!(catalog.is_empty());
        assert_eq!(catalog.digest(), Catalog::default().digest());
    }
}
