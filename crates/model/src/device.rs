//! Device records: what an operator says about a device. A record overrides only what it names.

use std::collections::BTreeSet;

use crate::attributes::Attributes;
use crate::canonical::{Canonical, encode_leading};
use crate::ids::{CohortId, DeviceKey, ObjectRef, Principal, ProductId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::selector::DeviceFacts;
use crate::validate::FieldErrors;

/// Whether a record's value of this attribute overrides the reported one. Other attributes of a record are defaults, because only the
/// device knows its current hardware and software.
#[inline]
#[must_use]
pub fn is_authoritative(name: &str) -> bool {
    matches!(name, "cohort" | "region" | "env" | "mf" | "fd")
}

/// A registered device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// Its key, unique within the product.
    pub key: DeviceKey,
    /// The product that the record is about.
    pub product: ProductId,
    /// Explicit cohort assignment.
    pub cohort: Option<CohortId>,
    /// Registered attributes.
    pub attributes: Attributes,
    /// Tags. If there are any, they replace the reported ones.
    pub tags: BTreeSet<String>,
    /// Whether it is active or decommissioned.
    pub state: DeviceState,
    /// Greatest security epoch that it is known to have run.
    pub security_epoch: u64,
    /// SHA-256 of its device token, in lower-case hex.
    pub token_sha256: Option<String>,
}

/// Whether a device is in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceState {
    /// In service.
    Active,
    /// Out of service: checks return `DEVICE_DECOMMISSIONED`.
    Decommissioned,
}

impl Device {
    /// An active device without a cohort, attributes or tags.
    #[must_use]
    pub fn new(key: DeviceKey, product: ProductId) -> Self {
        Self {
            key,
            product,
            cohort: None,
            attributes: Attributes::default(),
            tags: BTreeSet::new(),
            state: DeviceState::Active,
            security_epoch: 0,
            token_sha256: None,
        }
    }
}

impl DeviceFacts for Device {
    fn key(&self) -> Option<&str> {
        Some(self.key.as_str())
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name)
    }

    fn has_tag(&self, tag: &str) -> bool {
        self.tags.contains(tag)
    }
}

impl ObjectBody for Device {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Device(self.product.clone(), self.key.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        let mut used = vec![ObjectRef::Product(self.product.clone())];
        used.extend(self.cohort.iter().map(|cohort| ObjectRef::Cohort(self.product.clone(), cohort.clone())));
        used
    }

    fn wanted(&self) -> Self::Spec {
        self.clone()
    }
}

impl ObjectSpec for Device {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.count("attributes", self.attributes.len(), 0, limits::ATTRIBUTES_MAX);
        for (key, value) in self.attributes.iter() {
            errors.name("attributes", key);
            errors.name(&format!("attributes.{key}"), value);
        }
        errors.count("tags", self.tags.len(), 0, limits::TAGS_MAX);
        self.tags.iter().for_each(|tag| errors.name("tags", tag));
        errors.sha256("token_sha256", self.token_sha256.as_deref());
        errors.into_vec()
    }
}

impl Canonical for Device {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_leading! { self => out: key, product, cohort, attributes, tags; state, security_epoch, token_sha256 }
        // The top bit marks a token, because a trailing optional field would be ambiguous inside a document.
        let state: u8 = match state {
            DeviceState::Active => 1,
            DeviceState::Decommissioned => 2,
        };
        (state | u8::from(token_sha256.is_some()) << 7).encode(out);
        security_epoch.encode(out);
        token_sha256.iter().for_each(|token| token.encode(out));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Digests of a cluster that has no such tokens stay what they were.
    #[test]
    fn a_device_without_a_token_keeps_its_encoding() {
        let bytes = |state: DeviceState, token: Option<&str>| {
            let device = Device {
                key: DeviceKey::new("d").expect("a key"),
                product: ProductId::new("p").expect("an id"),
                cohort: None,
                attributes: Attributes::default(),
                tags: BTreeSet::new(),
                state,
                security_epoch: 7,
                token_sha256: token.map(str::to_owned),
            };
            let mut out = Vec::new();
            device.encode(&mut out);
            out
        };
        let one = |letter: u8| [0, 0, 0, 0, 0, 0, 0, 1, letter];
        let before = [&one(b'd')[..], &one(b'p'), &[0], &[0; 16]].concat();
        assert_eq!(bytes(DeviceState::Decommissioned, None), [&before[..], &[2, 0, 0, 0, 0, 0, 0, 0, 7]].concat());
        assert_eq!(bytes(DeviceState::Active, Some("t")), [&before[..], &[129, 0, 0, 0, 0, 0, 0, 0, 7], &one(b't')].concat());
    }
}
