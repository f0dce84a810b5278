//! A cohort is a channel with its members; its releases form one graph.

use crate::canonical::{Canonical, bitmap, encode_leading};
use crate::default_policy::DefaultPolicy;
use crate::ids::{CohortId, ObjectRef, Principal, ProductId, ReleaseId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::position::Salt;
use crate::selector::Selector;
use crate::validate::FieldErrors;

/// A channel of a product. A device is in at most one cohort per product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cohort {
    /// Unique within the product.
    pub id: CohortId,
    /// The product it belongs to.
    pub product: ProductId,
    /// A device that matches any of these is a member, unless its record names a cohort.
    pub rules: Vec<Selector>,
    /// Where devices of unknown position start.
    pub entry_release: Option<ReleaseId>,
    /// A cohort of the same product whose completed releases are appended here.
    pub follows: Option<CohortId>,
    /// The salt of all its rollouts, so that the same devices go first every time, or move together with another cohort.
    pub fixed_salt: Option<Salt>,
    /// The policy for new releases that have none.
    pub default_policy: Option<DefaultPolicy>,
}

impl Cohort {
    /// A cohort with the defaults of a manifest.
    #[must_use]
    pub fn new(id: CohortId, product: ProductId) -> Self {
        Self { id, product, rules: Vec::new(), entry_release: None, follows: None, fixed_salt: None, default_policy: None }
    }
}

impl ObjectBody for Cohort {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Cohort(self.product.clone(), self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        let mut used = vec![ObjectRef::Product(self.product.clone())];
        used.extend(self.entry_release.clone().map(ObjectRef::Release));
        used.extend(self.follows.iter().map(|cohort| ObjectRef::Cohort(self.product.clone(), cohort.clone())));
        used
    }

    fn wanted(&self) -> Self::Spec {
        self.clone()
    }
}

impl ObjectSpec for Cohort {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.count("rules", self.rules.len(), 0, limits::COHORT_RULES_MAX);
        for (i, rule) in self.rules.iter().enumerate() {
            errors.part(&format!("rules[{i}]"), rule.validate());
        }
        if let Some(followed) = &self.follows {
            errors.rule(*followed != self.id, "follows", followed.as_str(), "must be another cohort");
        }
        if let Some(policy) = &self.default_policy {
            errors.part("default_policy", policy.validate());
        }
        errors.into_vec()
    }
}

impl Canonical for Cohort {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_leading! { self => out: id, product, rules, entry_release, follows; fixed_salt, default_policy }
        // A presence bitmap, because trailing optional fields would be ambiguous inside a document.
        bitmap(&[fixed_salt.is_some(), default_policy.is_some()]).encode(out);
        fixed_salt.iter().for_each(|salt| salt.encode(out));
        default_policy.iter().for_each(|policy| policy.encode(out));
    }
}
