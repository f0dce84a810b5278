//! Enums over all object kinds. Each kind implements the traits of [`crate::kind`] in its own file.

use std::sync::Arc;

use crate::attestation::{Attestation, AttestationSpec};
use crate::bundle::Bundle;
use crate::canonical::{encode_fields, encode_variants};
use crate::cohort::Cohort;
use crate::created::Created;
use crate::device::Device;
use crate::exclusion::Exclusion;
use crate::failure::Failure;
use crate::hold::{Hold, HoldSpec};
use crate::ids::Principal;
use crate::ids::{ObjectKind, ObjectRef};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec as _};
use crate::overrides::{Override, OverrideSpec};
use crate::policy::Policy;
use crate::product::Product;
use crate::release::{Release, ReleaseSpec};
use crate::version::VersionScheme;

/// The desired state of one object, with an optional precondition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The desired state.
    pub spec: Spec,
    /// Compare-and-set: absent is unconditional, 0 is "must not exist".
    pub expected_version: Option<u64>,
}

/// An object as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored<T> {
    /// The revision, for compare-and-set: 1 at creation, incremented by each change.
    pub version: u64,
    /// When it was created.
    pub created: Created,
    /// The object itself.
    pub body: T,
}

/// A stored object of any kind; cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant is the kind of its name")]
pub enum Object {
    Product(Arc<Stored<Product>>),
    Cohort(Arc<Stored<Cohort>>),
    Bundle(Arc<Stored<Bundle>>),
    Release(Arc<Stored<Release>>),
    Policy(Arc<Stored<Policy>>),
    Device(Arc<Stored<Device>>),
    Hold(Arc<Stored<Hold>>),
    Override(Arc<Stored<Override>>),
    Exclusion(Arc<Stored<Exclusion>>),
    Attestation(Arc<Stored<Attestation>>),
    Failure(Arc<Stored<Failure>>),
}

/// The desired state of an object of any kind, as in a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant is the kind of its name")]
pub enum Spec {
    Product(Product),
    Cohort(Cohort),
    Bundle(Bundle),
    Release(Box<ReleaseSpec>),
    Policy(Policy),
    Device(Device),
    Hold(HoldSpec),
    Override(OverrideSpec),
    Exclusion(Exclusion),
    Attestation(AttestationSpec),
    Failure(Failure),
}

/// Evaluates an expression for any variant of [`Object`] or [`Spec`]: `each_kind!(Object, object, stored => stored.version)`.
#[macro_export]
macro_rules! each_kind {
    ($all:ident, $value:expr, $one:ident => $then:expr) => {
        match $value {
            $all::Product($one) => $then,
            $all::Cohort($one) => $then,
            $all::Bundle($one) => $then,
            $all::Release($one) => $then,
            $all::Policy($one) => $then,
            $all::Device($one) => $then,
            $all::Hold($one) => $then,
            $all::Override($one) => $then,
            $all::Exclusion($one) => $then,
            $all::Attestation($one) => $then,
            $all::Failure($one) => $then,
        }
    };
}

/// A type that is stored as one kind of [`Object`].
pub trait StoredBody: ObjectBody {
    /// The object, if it is of this kind.
    fn of(object: &Object) -> Option<&Arc<Stored<Self>>>;

    /// Wraps it in its [`Object`] variant.
    fn into_object(stored: Arc<Stored<Self>>) -> Object;
}

macro_rules! stored_as {
    ($($kind:ident)*) => {$(
        impl StoredBody for $kind {
            fn of(object: &Object) -> Option<&Arc<Stored<Self>>> {
                if let Object::$kind(stored) = object { Some(stored) } else { None }
            }

            fn into_object(stored: Arc<Stored<Self>>) -> Object {
                Object::$kind(stored)
            }
        }
    )*};
}

stored_as! { Product Cohort Bundle Release Policy Device Hold Override Exclusion Attestation Failure }

impl Object {
    /// The reference to this object.
    #[must_use]
    pub fn reference(&self) -> ObjectRef {
        each_kind!(Self, self, stored => stored.body.reference())
    }

    /// Its revision.
    #[must_use]
    pub fn version(&self) -> u64 {
        each_kind!(Self, self, stored => stored.version)
    }

    /// When it was created.
    #[must_use]
    pub fn created(&self) -> Created {
        each_kind!(Self, self, stored => stored.created)
    }

    /// Its product, or another parent that outlives it. `None` for cluster-wide objects.
    #[must_use]
    pub fn owner(&self) -> Option<ObjectRef> {
        each_kind!(Self, self, stored => stored.body.owner())
    }

    /// The objects whose deletion it blocks.
    #[must_use]
    pub fn uses(&self) -> Vec<ObjectRef> {
        each_kind!(Self, self, stored => stored.body.uses())
    }

    /// The spec that would produce this object.
    #[must_use]
    pub fn wanted(&self) -> Spec {
        match self {
            Self::Product(stored) => Spec::Product(stored.body.wanted()),
            Self::Cohort(stored) => Spec::Cohort(stored.body.wanted()),
            Self::Bundle(stored) => Spec::Bundle(stored.body.wanted()),
            Self::Release(stored) => Spec::Release(Box::new(stored.body.wanted())),
            Self::Policy(stored) => Spec::Policy(stored.body.wanted()),
            Self::Device(stored) => Spec::Device(stored.body.wanted()),
            Self::Hold(stored) => Spec::Hold(stored.body.wanted()),
            Self::Override(stored) => Spec::Override(stored.body.wanted()),
            Self::Exclusion(stored) => Spec::Exclusion(stored.body.wanted()),
            Self::Attestation(stored) => Spec::Attestation(stored.body.wanted()),
            Self::Failure(stored) => Spec::Failure(stored.body.wanted()),
        }
    }

    /// Compares two objects, ignoring revision and creation order.
    #[must_use]
    pub fn has_body_of(&self, other: &Self) -> bool {
        each_kind!(Self, self, stored => is_same_body(stored, other))
    }
}

fn is_same_body<T: StoredBody>(stored: &Arc<Stored<T>>, other: &Object) -> bool {
    T::of(other).is_some_and(|other| Arc::ptr_eq(stored, other) || stored.body == other.body)
}

impl Spec {
    /// The object's kind.
    #[must_use]
    pub const fn kind(&self) -> ObjectKind {
        match self {
            Self::Product(_) => ObjectKind::Product,
            Self::Cohort(_) => ObjectKind::Cohort,
            Self::Bundle(_) => ObjectKind::Bundle,
            Self::Release(_) => ObjectKind::Release,
            Self::Policy(_) => ObjectKind::Policy,
            Self::Device(_) => ObjectKind::Device,
            Self::Hold(_) => ObjectKind::Hold,
            Self::Override(_) => ObjectKind::Override,
            Self::Exclusion(_) => ObjectKind::Exclusion,
            Self::Attestation(_) => ObjectKind::Attestation,
            Self::Failure(_) => ObjectKind::Failure,
        }
    }

    /// The reference to the described object. `author` is the default attester.
    #[must_use]
    pub fn reference(&self, author: &Principal) -> ObjectRef {
        each_kind!(Self, self, spec => spec.target(author))
    }

    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        each_kind!(Self, self, spec => spec.validate())
    }

    /// Returns an error for each version or version requirement that is invalid under `scheme`.
    #[must_use]
    pub fn validate_versions(&self, scheme: VersionScheme) -> Vec<Invalid> {
        each_kind!(Self, self, spec => spec.validate_versions(scheme))
    }
}

encode_fields! { Created { config_version, seq } }

encode_variants! {
    Object {
        1 Product(object), 2 Cohort(object), 3 Bundle(object), 4 Release(object), 5 Policy(object), 6 Device(object),
        7 Hold(object), 8 Override(object), 9 Exclusion(object), 10 Attestation(object), 11 Failure(object),
    }
    Spec {
        1 Product(spec), 2 Cohort(spec), 3 Bundle(spec), 4 Release(spec), 5 Policy(spec), 6 Device(spec), 7 Hold(spec),
        8 Override(spec), 9 Exclusion(spec), 10 Attestation(spec), 11 Failure(spec),
    }
}
