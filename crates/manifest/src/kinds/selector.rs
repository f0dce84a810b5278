//! Device selectors.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::spelling::{Tidy as _, attribute_name, same_attribute, trimmed};
use tidegate_model::{DeviceKey, Selector};

use crate::decode::context::Context;
use crate::decode::fields::{Fields, Read};
use crate::decode::guards::reject_empty;
use crate::decode::values::{checked, map, nested, set, texts};
use crate::print::map::Map;
use crate::print::value::Value;
use crate::tree::{Data, Node};

/// `{attributes: {...}, tags: {any_of, all_of, none_of}, devices: [...]}`.
pub fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Selector> {
    reject_empty(fields, &["attributes", "tags", "devices"]);
    let attributes = fields.optional("attributes", attributes(texts)).unwrap_or_default();
    let tags = fields.optional(
        "tags",
        nested(|fields| {
            reject_empty(fields, &["any_of", "all_of", "none_of"]);
            reject_empty_list(fields, "any_of");
            let mut of = |name| fields.optional(name, texts).unwrap_or_default();
            Some((of("any_of"), of("all_of"), of("none_of")))
        }),
    );
    reject_empty_list(fields, "devices");
    let devices = fields.optional("devices", devices).unwrap_or_default();
    let (tags_any_of, tags_all_of, tags_none_of) = tags.unwrap_or_default();
    Some(Selector { attributes, tags_any_of, tags_all_of, tags_none_of, devices }.tidied())
}

/// Empty if the selector matches all devices.
pub fn print(selector: &Selector) -> Map {
    let tags = Map::default()
        .some_texts("any_of", &selector.tags_any_of)
        .some_texts("all_of", &selector.tags_all_of)
        .some_texts("none_of", &selector.tags_none_of);
    Map::default()
        .some_map("attributes", accepted(&selector.attributes))
        .some_map("tags", tags)
        .some_texts("devices", &selector.devices)
}

/// For each key, the accepted values.
pub fn accepted(attributes: &BTreeMap<String, BTreeSet<String>>) -> Map {
    let list = |values: &BTreeSet<String>| Value::List(values.iter().map(Value::text).collect());
    attributes.iter().fold(Map::default(), |map, (name, values)| map.put(name, list(values)))
}

/// A map of attributes with normalized names.
pub fn attributes<T>(read: impl Fn(&mut Context<'_>, &Node, &str) -> Option<T>) -> impl Read<BTreeMap<String, T>> {
    move |context: &mut Context<'_>, node: &Node, path: &str| {
        let written = map(read)(context, node, path)?;
        let names: Vec<_> = written.keys().map(String::as_str).collect();
        if let Some((one, other)) = same_attribute(&names) {
            context.refuse(node, path, format!("must not name one attribute twice: {one:?} and {other:?} are the same"));
            return None;
        }
        Some(written.into_iter().map(|(name, value)| (attribute_name(&name).to_owned(), value)).collect())
    }
}

/// Tags or attribute values, trimmed.
pub fn tidy_texts(context: &mut Context<'_>, node: &Node, path: &str) -> Option<BTreeSet<String>> {
    let written = texts(context, node, path)?;
    Some(written.iter().map(|text| trimmed(text).to_owned()).collect())
}

/// An empty list would match all devices, like an omitted one: dangerous for a generated list of canaries.
fn reject_empty_list(fields: &mut Fields<'_, '_, '_>, name: &str) {
    if let Some(node) = fields.node.get(name).filter(|node| matches!(&node.data, Data::List(items) if items.is_empty())) {
        fields.refuse(node, name, "must name at least one, or be left out");
    }
}

/// A list of device keys.
pub fn devices(context: &mut Context<'_>, node: &Node, path: &str) -> Option<BTreeSet<DeviceKey>> {
    set(checked(DeviceKey::new))(context, node, path)
}
