//! Fields that restrict a release must not be empty: an unset template variable would silently lift the restriction.

use super::fields::Fields;

/// Rejects each of these fields that is present but null.
pub fn reject_empty(fields: &mut Fields<'_, '_, '_>, names: &[&str]) {
    reject_empty_with_hint(fields, names, "leave the field out");
}

/// `instead` is how to write "no restriction".
pub fn reject_empty_with_hint(fields: &mut Fields<'_, '_, '_>, names: &[&str], instead: &str) {
    for name in names {
        if let Some(node) = fields.node.get(name).filter(|node| node.is_null()) {
            let rule = format!("must not be empty (is a template variable unset?): write a value, or {instead}");
            fields.refuse(node, name, rule);
        }
    }
}
