//! The field `on_create`: values that apply only if the object does not exist yet.

use tidegate_model::{ObjectKind, OnCreate};

use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{flag, nested};
use crate::print::Value;
use crate::print::map::Map;

pub(crate) fn read(kind: ObjectKind, fields: &mut Fields<'_, '_, '_>) -> OnCreate {
    let read = match kind {
        ObjectKind::Release => fields.optional("on_create", nested(read_of_release)),
        ObjectKind::Product => fields.optional("on_create", nested(read_of_product)),
        _ => None, // Other kinds have no such field.
    };
    read.unwrap_or_default()
}

fn read_of_release(fields: &mut Fields<'_, '_, '_>) -> Option<OnCreate> {
    reject_empty(fields, &["disabled", "required"]);
    Some(OnCreate {
        disabled: fields.optional("disabled", flag),
        required: fields.optional("required", flag),
        ..OnCreate::default()
    })
}

fn read_of_product(fields: &mut Fields<'_, '_, '_>) -> Option<OnCreate> {
    Some(OnCreate { version_identifies_release: fields.optional("version_identifies_release", flag), ..OnCreate::default() })
}

pub(crate) fn print(OnCreate { disabled, required, version_identifies_release }: OnCreate, map: Map) -> Map {
    let flags = [("disabled", disabled), ("required", required), ("version_identifies_release", version_identifies_release)];
    let add = |map: Map, (name, value): (&str, Option<bool>)| map.optional(name, value.map(Value::Bool));
    map.some_map("on_create", flags.into_iter().fold(Map::default(), add))
}
