//! Field-by-field diff of two manifests.

use tidegate_manifest::print::Value;
use tidegate_model::ObjectRef;

/// Write-only fields: they are never stored, so there is nothing to compare.
const WRITE_ONLY: [&str; 5] = ["previous", "next", "adopt", "replace", "expected_version"];

/// Prints added (`+`), removed (`-`) and changed (`~`) fields, if any.
pub fn show(reference: &ObjectRef, current: Option<&Value>, wanted: &Value) {
    let lines = lines(current, wanted);
    if lines.is_empty() {
        return;
    }
    println!("{reference}{}", if current.is_none() { " (new)" } else { "" });
    lines.iter().for_each(|line| println!("  {line}"));
}

fn lines(current: Option<&Value>, wanted: &Value) -> Vec<String> {
    let (current, wanted) = (current.map(fields).unwrap_or_default(), fields(wanted));
    let find = |list: &[(String, String)], name: &str| list.iter().find(|(n, _)| n == name).map(|(_, v)| v.clone());
    let mut lines = Vec::new();
    for (name, value) in &wanted {
        match find(&current, name) {
            None => lines.push(format!("+ {name}: {value}")),
            Some(old) if old != *value => lines.push(format!("~ {name}: {old} -> {value}")),
            Some(_) => {}
        }
    }
    for (name, old) in &current {
        if find(&wanted, name).is_none() {
            lines.push(format!("- {name}: {old}"));
        }
    }
    lines
}

fn fields(value: &Value) -> Vec<(String, String)> {
    match value {
        Value::Map(fields) => fields
            .iter()
            .filter(|(name, _)| !WRITE_ONLY.contains(&name.as_str()))
            .map(|(name, value)| (name.clone(), value.to_json()))
            .collect(),
        other => vec![(String::new(), other.to_json())],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(entries: &[(&str, &str)]) -> Value {
        Value::Map(entries.iter().map(|(name, value)| ((*name).to_owned(), Value::text(value))).collect())
    }

    #[test]
    fn a_diff_names_added_changed_and_removed_fields() {
        let current = map(&[("id", "a"), ("notes", "old"), ("gone", "x")]);
        let wanted = map(&[("id", "a"), ("notes", "new"), ("more", "y"), ("adopt", "completed")]);
        assert_eq!(lines(Some(&current), &wanted), ["~ notes: \"old\" -> \"new\"", "+ more: \"y\"", "- gone: \"x\""]);
        assert!(lines(Some(&current), &current).is_empty());
        assert_eq!(lines(None, &map(&[("id", "a")])), ["+ id: \"a\""]);
    }
}
