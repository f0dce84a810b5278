//! `object.proto`: objects, specs, references and changes. Each kind has a file here.

mod attestation;
mod bundle;
mod cohort;
mod device;
mod exclusion;
mod failure;
mod hold;
mod overrides;
mod policy;
mod product;
mod release;

use std::sync::Arc;

use tidegate_model::{
    AttestationKind, BundleId, CohortId, Created, DeviceKey, ExclusionId, HoldId, Object, ObjectKind, ObjectRef, OverrideId,
    Principal, ProductId, ReleaseId, ReleaseSpec, Stored,
};
use wire::object::Body;
use wire::object_ref::Kind as RefKind;

use super::fields::{Field, alternative, enumeration, inner, must, text};
use super::message::{field, message};
use super::oneof::oneof;
use crate::error::{Malformed, Problem};
use crate::types::v1 as wire;

enumeration! {
    ObjectKind {
        Product = Product, Cohort = Cohort, Bundle = Bundle, Release = Release, Policy = Policy, Device = Device, Hold = Hold,
        Override = Override, Exclusion = Exclusion, Attestation = Attestation, Failure = Failure,
    } unspecified Err(Problem::Missing);
}

/// Reads the kind that a call names.
///
/// # Errors
/// [`Malformed`] naming `kind`, if it is unspecified or unknown.
pub fn object_kind(kind: i32) -> Result<ObjectKind, Malformed> {
    ObjectKind::read("kind", kind)
}

/// Converts objects of all kinds. The string is the body's field name in errors.
macro_rules! objects {
    ($($kind:ident($field:literal),)*) => {
        impl From<&Object> for wire::Object {
            fn from(value: &Object) -> Self {
                let Created { config_version, seq } = value.created();
                let body = match value {
                    $(Object::$kind(stored) => Body::$kind((&stored.body).into()),)*
                };
                Self { version: value.version(), created: Some(wire::Created { config_version, seq }), body: Some(body) }
            }
        }

        impl TryFrom<wire::Object> for Object {
            type Error = Malformed;

            fn try_from(value: wire::Object) -> Result<Self, Malformed> {
                let wire::Created { config_version, seq } = must("created", value.created)?;
                let (version, created) = (value.version, Created { config_version, seq });
                Ok(match alternative("body", value.body)? {
                    $(Body::$kind(body) => Self::$kind(Arc::new(Stored { version, created, body: inner($field, body)? })),)*
                })
            }
        }
    };
}

objects! {
    Product("product"), Cohort("cohort"), Bundle("bundle"), Release("release"), Policy("policy"), Device("device"),
    Hold("hold"), Override("override"), Exclusion("exclusion"), Attestation("attestation"), Failure("failure"),
}

oneof! {
    Spec: wire::document::Spec {
        Product("product"), Cohort("cohort"), Bundle("bundle"), Release("release"), Policy("policy"), Device("device"),
        Hold("hold"), Override("override"), Exclusion("exclusion"), Attestation("attestation"), Failure("failure"),
    }
    CatalogChange: wire::change::Kind => wire::Change { Put("put"), Remove("remove") }
}

field! { Box<ReleaseSpec>: wire::ReleaseSpec => |spec| spec.as_ref().into(), |field, spec| inner(field, spec).map(Box::new) }

impl From<&ObjectRef> for wire::ObjectRef {
    fn from(value: &ObjectRef) -> Self {
        let kind = match value {
            ObjectRef::Product(id) => RefKind::Product(id.to_string()),
            ObjectRef::Cohort(product, id) => {
                RefKind::Cohort(wire::ScopedId { product: product.to_string(), id: id.to_string() })
            }
            ObjectRef::Bundle(id) => RefKind::Bundle(id.to_string()),
            ObjectRef::Release(id) => RefKind::Release(id.to_string()),
            ObjectRef::Policy(id) => RefKind::Policy(id.to_string()),
            ObjectRef::Device(product, key) => {
                RefKind::Device(wire::ScopedId { product: product.to_string(), id: key.to_string() })
            }
            ObjectRef::Hold(id) => RefKind::Hold(id.to_string()),
            ObjectRef::Override(id) => RefKind::Override(id.to_string()),
            ObjectRef::Exclusion(id) => RefKind::Exclusion(id.to_string()),
            ObjectRef::Attestation(bundle, kind, by) => RefKind::Attestation(wire::AttestationId {
                bundle: bundle.to_string(),
                kind: kind.to_string(),
                by: by.to_string(),
            }),
            ObjectRef::Failure(bundle, device) => {
                RefKind::Failure(wire::FailureId { bundle: bundle.to_string(), device: device.to_string() })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::ObjectRef> for ObjectRef {
    type Error = Malformed;

    fn try_from(value: wire::ObjectRef) -> Result<Self, Malformed> {
        Ok(match alternative("kind", value.kind)? {
            RefKind::Product(id) => Self::Product(text("product", &id, ProductId::new)?),
            RefKind::Cohort(wire::ScopedId { product, id }) => {
                Self::Cohort(text("cohort.product", &product, ProductId::new)?, text("cohort.id", &id, CohortId::new)?)
            }
            RefKind::Bundle(id) => Self::Bundle(text("bundle", &id, BundleId::new)?),
            RefKind::Release(id) => Self::Release(text("release", &id, ReleaseId::new)?),
            RefKind::Policy(id) => Self::Policy(text("policy", &id, ReleaseId::new)?),
            RefKind::Device(wire::ScopedId { product, id }) => {
                Self::Device(text("device.product", &product, ProductId::new)?, text("device.id", &id, DeviceKey::new)?)
            }
            RefKind::Hold(id) => Self::Hold(text("hold", &id, HoldId::new)?),
            RefKind::Override(id) => Self::Override(text("override", &id, OverrideId::new)?),
            RefKind::Exclusion(id) => Self::Exclusion(text("exclusion", &id, ExclusionId::new)?),
            RefKind::Attestation(wire::AttestationId { bundle, kind, by }) => Self::Attestation(
                text("attestation.bundle", &bundle, BundleId::new)?,
                text("attestation.kind", &kind, AttestationKind::new)?,
                text("attestation.by", &by, Principal::new)?,
            ),
            RefKind::Failure(wire::FailureId { bundle, device }) => {
                Self::Failure(text("failure.bundle", &bundle, BundleId::new)?, text("failure.device", &device, DeviceKey::new)?)
            }
        })
    }
}
