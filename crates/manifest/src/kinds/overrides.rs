//! Overrides.

use tidegate_model::{BundleId, OverrideId, OverrideSpec, OverrideTarget, ProductId};

use super::{Manifest, selector};
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{checked, flag, instant, nested};
use crate::print::map::Map;
use crate::print::value::Value;

impl Manifest for OverrideSpec {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(OverrideId::new));
        let product = fields.required("product", checked(ProductId::new));
        let target = fields.exactly_one(&["devices", "selector"]).and_then(|name| match name {
            "devices" => fields.required("devices", selector::devices).map(OverrideTarget::Devices),
            _ => fields.required("selector", nested(selector::read)).map(OverrideTarget::Selector),
        });
        let bundle = fields.required("bundle", checked(BundleId::new));
        reject_empty(fields, &["starts_at", "ends_at", "force"]);
        Some(OverrideSpec {
            starts_at: fields.optional("starts_at", instant),
            ends_at: fields.optional("ends_at", instant),
            force: fields.optional("force", flag).unwrap_or(true),
            allow_downgrade: fields.optional("allow_downgrade", flag).unwrap_or(false),
            id: id?,
            product: product?,
            target: target?,
            bundle: bundle?,
        })
    }

    fn print(&self, map: Map) -> Map {
        let map = map.text("id", &self.id).text("product", &self.product);
        match &self.target {
            OverrideTarget::Devices(keys) => map.put("devices", Value::List(keys.iter().map(Value::text).collect())),
            OverrideTarget::Selector(who) => map.put("selector", selector::print(who).into_value()),
        }
        .text("bundle", &self.bundle)
        .optional_instant("starts_at", self.starts_at)
        .optional_instant("ends_at", self.ends_at)
        .optional("force", (!self.force).then_some(Value::Bool(false)))
        .flag("allow_downgrade", self.allow_downgrade)
    }
}
