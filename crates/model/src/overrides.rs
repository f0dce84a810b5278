//! Overrides pin devices to a bundle, bypassing the release graph. (`override` is a reserved word.)

use std::collections::BTreeSet;

use crate::canonical::{encode_fields, encode_variants};
use crate::ids::{BundleId, DeviceKey, ObjectRef, OverrideId, Principal, ProductId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::selector::Selector;
use crate::time::Timestamp;
use crate::validate::FieldErrors;

/// A bundle for named devices. While one is active, releases do not count for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    /// Unique in the cluster.
    pub id: OverrideId,
    /// The product it is about.
    pub product: ProductId,
    /// The affected devices.
    pub target: OverrideTarget,
    /// The bundle to offer.
    pub bundle: BundleId,
    /// First instant at which it is active.
    pub starts_at: Timestamp,
    /// First instant at which it is no longer active.
    pub ends_at: Option<Timestamp>,
    /// Whether it bypasses soft holds.
    pub force: bool,
    /// Whether it may lower the version.
    pub allow_downgrade: bool,
}

/// The devices that an override affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OverrideTarget {
    /// These devices.
    Devices(BTreeSet<DeviceKey>),
    /// Devices that match.
    Selector(Selector),
}

impl Override {
    /// True from `starts_at` on and before `ends_at`.
    #[must_use]
    pub fn is_in_force(&self, now: Timestamp) -> bool {
        self.starts_at <= now && self.ends_at.is_none_or(|end| now < end)
    }
}

/// The desired state of an override.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverrideSpec {
    /// See [`Override`]; likewise for the fields of the same name.
    pub id: OverrideId,
    /// Product.
    pub product: ProductId,
    /// The affected devices.
    pub target: OverrideTarget,
    /// The bundle to offer.
    pub bundle: BundleId,
    /// Defaults to the time of creation.
    pub starts_at: Option<Timestamp>,
    /// End.
    pub ends_at: Option<Timestamp>,
    /// Whether it bypasses soft holds.
    pub force: bool,
    /// Whether it may lower the version.
    pub allow_downgrade: bool,
}

impl ObjectBody for Override {
    type Spec = OverrideSpec;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Override(self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        vec![ObjectRef::Product(self.product.clone()), ObjectRef::Bundle(self.bundle.clone())]
    }

    fn wanted(&self) -> Self::Spec {
        OverrideSpec {
            id: self.id.clone(),
            product: self.product.clone(),
            target: self.target.clone(),
            bundle: self.bundle.clone(),
            starts_at: Some(self.starts_at),
            ends_at: self.ends_at,
            force: self.force,
            allow_downgrade: self.allow_downgrade,
        }
    }
}

impl ObjectSpec for OverrideSpec {
    type Body = Override;

    fn target(&self, _author: &Principal) -> ObjectRef {
        ObjectRef::Override(self.id.clone())
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        match &self.target {
            OverrideTarget::Devices(devices) => errors.count("devices", devices.len(), 1, limits::DEVICE_KEYS_MAX),
            OverrideTarget::Selector(selector) => errors.part("selector", selector.validate()),
        }
        errors.instant("starts_at", self.starts_at);
        errors.instant("ends_at", self.ends_at);
        if let (Some(start), Some(end)) = (self.starts_at, self.ends_at) {
            errors.rule(start < end, "ends_at", end.to_string(), "must come after starts_at");
        }
        errors.into_vec()
    }
}

encode_fields! {
    Override { id, product, target, bundle, starts_at, ends_at, force, allow_downgrade }
    OverrideSpec { id, product, target, bundle, starts_at, ends_at, force, allow_downgrade }
}

encode_variants! { OverrideTarget { 1 Devices(devices), 2 Selector(selector) } }
