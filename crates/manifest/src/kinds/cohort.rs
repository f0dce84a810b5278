//! Cohorts.

use tidegate_model::{Cohort, CohortId, ProductId, ReleaseId, Salt};

use super::{Manifest, policy, selector};
use crate::decode::fields::Fields;
use crate::decode::values::{checked, checked_verbatim, list, nested};
use crate::print::map::Map;

impl Manifest for Cohort {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(CohortId::new));
        let product = fields.required("product", checked(ProductId::new));
        let rules = fields.optional("rules", list(nested(selector::read))).unwrap_or_default();
        let entry_release = fields.optional("entry_release", checked(ReleaseId::new));
        let follows = fields.optional("follows", checked(CohortId::new));
        let fixed_salt = fields.optional("fixed_salt", checked_verbatim(Salt::from_hex));
        let default_policy = fields.optional("default_policy", policy::read_default);
        Some(Cohort { id: id?, product: product?, rules, entry_release, follows, fixed_salt, default_policy })
    }

    fn print(&self, map: Map) -> Map {
        map.text("id", &self.id)
            .text("product", &self.product)
            .some_list("rules", self.rules.iter().map(|rule| selector::print(rule).into_value()))
            .optional_text("entry_release", self.entry_release.as_ref())
            .optional_text("follows", self.follows.as_ref())
            .optional_text("fixed_salt", self.fixed_salt)
            .optional("default_policy", self.default_policy.as_ref().map(policy::print_default))
    }
}
