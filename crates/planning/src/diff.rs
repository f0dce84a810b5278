//! Field-by-field diff of two manifests.

use std::fmt;

use tidegate_manifest::print::{Value, view};
use tidegate_model::Object;

/// Fields that depend on when a write is committed, so a preview cannot know them.
const BOOKKEEPING: [&str; 7] = [
    "status.flag",
    "status.held",
    "status.version",
    "status.created",
    "status.salt",
    "status.activated_at",
    "status.stage_opened_at",
];

/// A field that differs. It is `None` where the manifest omits it.
pub struct Field {
    /// Its name.
    pub name: String,
    /// The stored value.
    pub before: Option<Value>,
    /// The wanted value.
    pub after: Option<Value>,
}

impl Field {
    /// For JSON and YAML output.
    pub fn to_value(&self) -> Value {
        let [before, after] = [&self.before, &self.after].map(|value| value.clone().unwrap_or(Value::Null));
        let fields = [("field", Value::text(&self.name)), ("before", before), ("after", after)];
        Value::Map(fields.map(|(name, value)| (name.to_owned(), value)).into())
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match [&self.before, &self.after].map(|value| value.as_ref().map(Value::to_json)) {
            [Some(before), Some(after)] => write!(f, "~ {name}: {before} -> {after}"),
            [Some(before), None] => write!(f, "- {name}: {before}"),
            [None, after] => write!(f, "+ {name}: {}", after.unwrap_or_default()),
        }
    }
}

impl Field {
    /// The field as YAML in three parts with their signs: the lines before the first difference, the old lines, and the new lines.
    #[must_use]
    pub fn hunks(&self) -> [(char, String); 3] {
        let [old, new] = [&self.before, &self.after]
            .map(|value| value.clone().map(|value| Value::Map(vec![(self.name.clone(), value)]).to_yaml()).unwrap_or_default());
        let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
        let head = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
        let tail = old[head..].iter().rev().zip(new[head..].iter().rev()).take_while(|(a, b)| a == b).count();
        [(' ', &old[..head]), ('-', &old[head..old.len() - tail]), ('+', &new[head..new.len() - tail])]
            .map(|(sign, lines)| (sign, lines.join("\n")))
    }
}

/// The fields that differ between the manifests of two whole objects.
pub fn fields(current: Option<&Value>, wanted: &Value) -> Vec<Field> {
    let (current, wanted) = (current.map_or(&[][..], entries), entries(wanted));
    let find = |list: &[(String, Value)], name: &str| list.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone());
    let omitted = current.iter().filter(|(name, _)| find(wanted, name).is_none());
    let names = wanted.iter().chain(omitted).map(|(name, _)| name);
    let fields = names.map(|name| Field { name: name.clone(), before: find(current, name), after: find(wanted, name) });
    fields.filter(|field| field.before != field.after).collect()
}

/// The fields that differ between two revisions of an object, with those of its status.
pub fn between(before: Option<&Object>, after: Option<&Object>) -> Vec<Field> {
    let mut fields: Vec<Field> = Vec::new();
    for (object, is_after) in [(before, false), (after, true)] {
        let Some(view) = object.map(view) else { continue };
        let (status, own): (Vec<_>, Vec<_>) = entries(&view).iter().partition(|(name, _)| name == "status");
        let status = status.iter().flat_map(|(_, status)| entries(status)).map(|(name, value)| (format!("status.{name}"), value));
        for (name, value) in own.iter().map(|(name, value)| (name.clone(), value)).chain(status) {
            let index = fields.iter().position(|field| field.name == name).unwrap_or_else(|| {
                fields.push(Field { name, before: None, after: None });
                fields.len() - 1
            });
            *if is_after { &mut fields[index].after } else { &mut fields[index].before } = Some(value.clone());
        }
    }
    fields.retain(|field| field.before != field.after && !BOOKKEEPING.contains(&field.name.as_str()));
    fields
}

fn entries(manifest: &Value) -> &[(String, Value)] {
    if let Value::Map(entries) = manifest { entries } else { &[] }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(current: Option<&[(&str, &str)]>, wanted: &[(&str, &str)]) -> Vec<String> {
        let map = |entries: &[(&str, &str)]| {
            Value::Map(entries.iter().map(|(name, value)| ((*name).to_owned(), Value::text(value))).collect())
        };
        fields(current.map(map).as_ref(), &map(wanted)).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_diff_names_added_changed_and_removed_fields() {
        let current = [("id", "a"), ("notes", "old"), ("gone", "x")];
        let wanted = [("id", "a"), ("notes", "new"), ("more", "y")];
        assert_eq!(lines(Some(&current), &wanted), ["~ notes: \"old\" -> \"new\"", "+ more: \"y\"", "- gone: \"x\""]);
        assert!(lines(Some(&current), &current).is_empty());
        assert_eq!(lines(None, &[("id", "a")]), ["+ id: \"a\""]);
    }
}
