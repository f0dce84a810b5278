//! The bundles that a device has failed to install, which it is not offered again.
//!
//! The controller derives these from the fleet state. They are in the catalog, because edges decide without the fleet state.

use crate::canonical::{encode_fields, encode_variants};
use crate::ids::{BundleId, DeviceKey, ObjectRef, Principal, ProductId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::named_enum;
use crate::time::Timestamp;
use crate::validate::FieldErrors;

/// One device's failure with one bundle, in whichever release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The product of the bundle.
    pub product: ProductId,
    /// The bundle that is withheld.
    pub bundle: BundleId,
    /// The device from which it is withheld.
    pub device: DeviceKey,
    /// What has happened.
    pub cause: FailureCause,
    /// When the bundle is offered again, under the product's `retry`; absent: when an operator clears the failure.
    pub until: Option<Timestamp>,
}

named_enum! {
    /// How an attempt has ended.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum FailureCause {
        /// The installation has failed. A user may ask for another attempt.
        Failed = "failed",
        /// The device has gone back by itself.
        RolledBack = "rolled_back",
    }
}

impl Failure {
    /// Whether the bundle is still withheld.
    #[must_use]
    pub fn is_in_force(&self, now: Timestamp) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

impl ObjectBody for Failure {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Failure(self.bundle.clone(), self.device.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        vec![ObjectRef::Product(self.product.clone()), ObjectRef::Bundle(self.bundle.clone())]
    }

    fn wanted(&self) -> Self {
        self.clone()
    }
}

impl ObjectSpec for Failure {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.instant("until", self.until);
        errors.into_vec()
    }
}

encode_fields! { Failure { product, bundle, device, cause, until } }

encode_variants! { FailureCause { 1 Failed, 2 RolledBack } }
