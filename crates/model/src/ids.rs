//! Typed object ids, and references that pair an id with its kind.

use std::fmt;

use crate::canonical::encode_variants;
use crate::invalid::Invalid;
use crate::limits;
use crate::named_enum;

/// True if `text` may be the id of a stored object: 1 to 128 bytes of ASCII letters, digits and `. _ @ : + ~ -`,
/// starting with a letter or digit.
fn is_id(text: &str) -> bool {
    let bytes = text.as_bytes();
    (1..=limits::ID_BYTES_MAX).contains(&bytes.len())
        && bytes[0].is_ascii_alphanumeric()
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || b"._@:+~-".contains(b))
}

/// Defines an id type, optionally with its own validator and rule text.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        id! { $(#[$doc])* $name, is_id, ID_RULE }
    };
    ($(#[$doc:meta])* $name:ident, $check:expr, $rule:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(std::sync::Arc<str>);

        impl $name {
            /// True if [`Self::new`] would take `text`; allocates nothing.
            #[must_use]
            pub fn is_valid(text: &str) -> bool {
                let check: fn(&str) -> bool = $check;
                check(text)
            }

            /// Checks and wraps `text`.
            ///
            /// # Errors
            /// [`Invalid`] naming the rule, if the text breaks it.
            pub fn new(text: &str) -> Result<Self, Invalid> {
                if Self::is_valid(text) { Ok(Self(std::sync::Arc::from(text))) } else { Err(Invalid::new("id", text, $rule)) }
            }

            /// The id as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl $crate::canonical::Canonical for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                $crate::canonical::Canonical::encode(self.as_str(), out);
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

const ID_RULE: &str = "must be 1 to 128 of A-Z a-z 0-9 . _ @ : + ~ - and start with a letter or digit";

id!(/** Id of a product; unique in the cluster. */ ProductId);
id!(/** Id of a cohort; unique within its product. */ CohortId);
id!(/** Id of a bundle; unique in the cluster. */ BundleId);
id!(/** Id of a release, of its rollout and of its policy; unique in the cluster. */ ReleaseId);
id!(/** Id of a hold; unique in the cluster. */ HoldId);
id!(/** Id of an override; unique in the cluster. */ OverrideId);
id!(/** Id of an exclusion; unique in the cluster. */ ExclusionId);
id!(/** A group of device credentials that can be revoked together. */ BatchId);
id!(/** Kind of an attestation, such as `qa`. */ AttestationKind);
id!(
    /** Who acted: the name of an API token, `anonymous`, or a component such as `controller`. */
    Principal
);
id!(
    /** Idempotency key of a write, chosen by the caller. */
    RequestId
);
id!(
    /** Key of a device: 1 to 256 bytes of UTF-8 without control characters, as sent, case-sensitive. The empty key is no key. */
    DeviceKey,
    |text| (1..=limits::DEVICE_KEY_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control),
    "must be 1 to 256 bytes without control characters"
);

named_enum! {
    /// Kinds of stored objects, in the order in which one apply works through them.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[allow(missing_docs, reason = "each variant is the kind of its name")]
    pub enum ObjectKind {
        Product = "product",
        Cohort = "cohort",
        Bundle = "bundle",
        Release = "release",
        Policy = "policy",
        Device = "device",
        Hold = "hold",
        Override = "override",
        Exclusion = "exclusion",
        Attestation = "attestation",
        Failure = "failure",
    }
}

/// Names one stored object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "each variant is the kind of its name")]
pub enum ObjectRef {
    Product(ProductId),
    Cohort(ProductId, CohortId),
    Bundle(BundleId),
    Release(ReleaseId),
    /// The policy of this release.
    Policy(ReleaseId),
    Device(ProductId, DeviceKey),
    Hold(HoldId),
    Override(OverrideId),
    Exclusion(ExclusionId),
    Attestation(BundleId, AttestationKind, Principal),
    Failure(BundleId, DeviceKey),
}

impl ObjectRef {
    /// The object's kind.
    #[must_use]
    pub const fn kind(&self) -> ObjectKind {
        match self {
            Self::Product(_) => ObjectKind::Product,
            Self::Cohort(..) => ObjectKind::Cohort,
            Self::Bundle(_) => ObjectKind::Bundle,
            Self::Release(_) => ObjectKind::Release,
            Self::Policy(_) => ObjectKind::Policy,
            Self::Device(..) => ObjectKind::Device,
            Self::Hold(_) => ObjectKind::Hold,
            Self::Override(_) => ObjectKind::Override,
            Self::Exclusion(_) => ObjectKind::Exclusion,
            Self::Attestation(..) => ObjectKind::Attestation,
            Self::Failure(..) => ObjectKind::Failure,
        }
    }

    /// Parses the output of [`ObjectRef::id`].
    ///
    /// # Errors
    /// [`Invalid`] naming the rule that it breaks.
    pub fn parse(kind: ObjectKind, id: &str) -> Result<Self, Invalid> {
        let within = || id.split_once('/').ok_or_else(|| Invalid::new("id", id, "must be written PRODUCT/ID"));
        Ok(match kind {
            ObjectKind::Product => Self::Product(ProductId::new(id)?),
            ObjectKind::Cohort => Self::Cohort(ProductId::new(within()?.0)?, CohortId::new(within()?.1)?),
            ObjectKind::Bundle => Self::Bundle(BundleId::new(id)?),
            ObjectKind::Release => Self::Release(ReleaseId::new(id)?),
            ObjectKind::Policy => Self::Policy(ReleaseId::new(id)?),
            ObjectKind::Device => Self::Device(ProductId::new(within()?.0)?, DeviceKey::new(within()?.1)?),
            ObjectKind::Hold => Self::Hold(HoldId::new(id)?),
            ObjectKind::Override => Self::Override(OverrideId::new(id)?),
            ObjectKind::Exclusion => Self::Exclusion(ExclusionId::new(id)?),
            ObjectKind::Attestation => {
                let parts: Vec<&str> = id.split('/').collect();
                let [bundle, kind, by] = parts.as_slice() else {
                    return Err(Invalid::new("id", id, "must be written BUNDLE/TYPE/BY"));
                };
                Self::Attestation(BundleId::new(bundle)?, AttestationKind::new(kind)?, Principal::new(by)?)
            }
            ObjectKind::Failure => {
                let (bundle, device) =
                    id.split_once('/').ok_or_else(|| Invalid::new("id", id, "must be written BUNDLE/DEVICE"))?;
                Self::Failure(BundleId::new(bundle)?, DeviceKey::new(device)?)
            }
        })
    }

    /// The id as text: cohorts and devices are `PRODUCT/ID`, attestations `BUNDLE/TYPE/BY`, failures `BUNDLE/DEVICE`.
    #[must_use]
    pub fn id(&self) -> String {
        match self {
            Self::Product(id) => id.to_string(),
            Self::Cohort(product, id) => format!("{product}/{id}"),
            Self::Bundle(id) => id.to_string(),
            Self::Release(id) | Self::Policy(id) => id.to_string(),
            Self::Device(product, key) => format!("{product}/{key}"),
            Self::Hold(id) => id.to_string(),
            Self::Override(id) => id.to_string(),
            Self::Exclusion(id) => id.to_string(),
            Self::Attestation(bundle, kind, by) => format!("{bundle}/{kind}/{by}"),
            Self::Failure(bundle, device) => format!("{bundle}/{device}"),
        }
    }
}

impl fmt::Display for ObjectRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind().as_str(), self.id())
    }
}

encode_variants! {
    ObjectRef {
        1 Product(id), 2 Cohort(product, id), 3 Bundle(id), 4 Release(id), 5 Policy(id), 6 Device(product, id),
        7 Hold(id), 8 Override(id), 9 Exclusion(id), 10 Attestation(bundle, kind, by), 11 Failure(bundle, device),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn ids_are_bounded_and_plain() {
        for good in ["r0", "32.20200601.3.0", "r1@beta", "A:b+c~d_e-f"] {
            assert_eq!(ReleaseId::new(good).unwrap().as_str(), good);
        }
        for bad in ["", "-x", "a b", "a/b", "ü", &"x".repeat(129)] {
            assert!(ReleaseId::new(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn device_keys_take_any_printable_utf8() {
        assert!(DeviceKey::new("gerät-ü").is_ok());
        for bad in ["", "a\nb", &"x".repeat(257)] {
            assert!(DeviceKey::new(bad).is_err(), "{bad:?}");
        }
    }
}
