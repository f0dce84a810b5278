//! Evidence bound to a bundle, such as a QA sign-off. Append-only.

use crate::canonical::encode_fields;
use crate::ids::{AttestationKind, BundleId, ObjectRef, Principal};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::time::Timestamp;
use crate::validate::FieldErrors;

/// A statement about a bundle, such as a QA sign-off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attestation {
    /// The bundle.
    pub bundle: BundleId,
    /// What is attested.
    pub kind: AttestationKind,
    /// The attester.
    pub by: Principal,
    /// When, by log time.
    pub at: Timestamp,
    /// A reference to the evidence, such as a URL.
    pub evidence: String,
}

/// The desired state of an attestation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttestationSpec {
    /// The bundle.
    pub bundle: BundleId,
    /// What is attested.
    pub kind: AttestationKind,
    /// The attester; defaults to the caller.
    pub by: Option<Principal>,
    /// A reference to the evidence, such as a URL.
    pub evidence: String,
}

impl ObjectBody for Attestation {
    type Spec = AttestationSpec;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Attestation(self.bundle.clone(), self.kind.clone(), self.by.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Bundle(self.bundle.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        vec![ObjectRef::Bundle(self.bundle.clone())]
    }

    fn wanted(&self) -> Self::Spec {
        AttestationSpec {
            bundle: self.bundle.clone(),
            kind: self.kind.clone(),
            by: Some(self.by.clone()),
            evidence: self.evidence.clone(),
        }
    }
}

impl ObjectSpec for AttestationSpec {
    type Body = Attestation;

    fn target(&self, author: &Principal) -> ObjectRef {
        let by = self.by.as_ref().unwrap_or(author);
        ObjectRef::Attestation(self.bundle.clone(), self.kind.clone(), by.clone())
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.text("evidence", &self.evidence);
        errors.into_vec()
    }
}

encode_fields! {
    Attestation { bundle, kind, by, at, evidence }
    AttestationSpec { bundle, kind, by, evidence }
}
