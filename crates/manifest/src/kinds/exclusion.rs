//! Exclusions.

use std::collections::BTreeSet;

use tidegate_eligibility::spelling::attribute_name;
use tidegate_model::{Exclusion, ExclusionId, ExclusionScope};

use super::{Manifest, selector};
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{checked, list, text, word};
use crate::print::map::Map;
use crate::print::value::Value;

impl Manifest for Exclusion {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(ExclusionId::new));
        let key = fields.required("key", text);
        let groups = fields.required("groups", list(selector::tidy_texts));
        reject_empty(fields, &["scope"]);
        let scope = fields
            .optional("scope", word(&[("product", ExclusionScope::Product), ("global", ExclusionScope::Global)]))
            .unwrap_or(ExclusionScope::Product);
        Some(Exclusion { id: id?, key: attribute_name(&key?).to_owned(), groups: groups?, scope })
    }

    fn print(&self, map: Map) -> Map {
        let group = |values: &BTreeSet<String>| Value::List(values.iter().map(Value::text).collect());
        map.text("id", &self.id)
            .text("key", &self.key)
            .put("groups", Value::List(self.groups.iter().map(group).collect()))
            .optional_text("scope", (self.scope == ExclusionScope::Global).then_some("global"))
    }
}
