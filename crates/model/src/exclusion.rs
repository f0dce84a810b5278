//! Exclusions keep domains apart: at most one value of a group is open at a time.

use std::collections::BTreeSet;

use crate::canonical::{encode_fields, encode_variants};
use crate::ids::{ExclusionId, ObjectRef, Principal};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::validate::FieldErrors;

/// Groups of domain values of which only one may be open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exclusion {
    /// Unique in the cluster.
    pub id: ExclusionId,
    /// The domain key it is about.
    pub key: String,
    /// The groups.
    pub groups: Vec<BTreeSet<String>>,
    /// Its scope.
    pub scope: ExclusionScope,
}

/// The scope of an exclusion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExclusionScope {
    /// Within each product separately.
    Product,
    /// Across all products.
    Global,
}

impl ObjectBody for Exclusion {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Exclusion(self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        None
    }

    fn wanted(&self) -> Self::Spec {
        self.clone()
    }
}

impl ObjectSpec for Exclusion {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.name("key", &self.key);
        errors.count("groups", self.groups.len(), 1, limits::EXCLUSION_GROUPS_MAX);
        for (i, group) in self.groups.iter().enumerate() {
            let field = format!("groups[{i}]");
            errors.count(&field, group.len(), 2, limits::EXCLUSION_GROUPS_MAX);
            group.iter().for_each(|value| errors.name(&field, value));
        }
        errors.into_vec()
    }
}

encode_fields! { Exclusion { id, key, groups, scope } }

encode_variants! { ExclusionScope { 1 Product, 2 Global } }
