//! The names used in a catalog. A value in a device list that matches none may have been mangled by a spreadsheet.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_manifest::print::{self, Value};
use tidegate_model::{Object, ObjectKind, VersionScheme};

/// Names in a catalog.
#[derive(Clone, Debug, Default)]
pub struct Names {
    /// Attributes used by selectors, requirements, domains and exclusions.
    pub attributes: BTreeSet<String>,
    /// The catalog's spellings of attribute values and tags, keyed by [`normalize`].
    pub values: BTreeMap<String, BTreeSet<String>>,
    /// Versions of releases and bundles.
    pub versions: BTreeSet<String>,
    /// Releases.
    pub releases: BTreeSet<String>,
    /// Bundles.
    pub bundles: BTreeSet<String>,
    /// Products and their version schemes.
    pub products: BTreeMap<String, VersionScheme>,
}

impl Names {
    /// Collects names. Devices are skipped: they have attributes but match on none.
    pub fn of(objects: impl IntoIterator<Item = Object>) -> Self {
        let mut names = Self::default();
        for object in objects {
            match &object {
                Object::Device(_) => continue,
                Object::Product(product) => {
                    names.products.insert(product.body.id.to_string(), product.body.version_scheme);
                }
                Object::Release(release) => {
                    names.releases.insert(release.body.id.to_string());
                }
                Object::Bundle(bundle) => {
                    names.bundles.insert(bundle.body.id.to_string());
                }
                _ => {} // Device lists do not refer to other kinds.
            }
            names.collect(&print::manifest(&object), object.reference().kind());
        }
        names
    }

    fn collect(&mut self, value: &Value, kind: ObjectKind) {
        match value {
            Value::List(items) => items.iter().for_each(|item| self.collect(item, kind)),
            Value::Map(fields) => {
                for (name, value) in fields {
                    match (name.as_str(), value) {
                        ("attributes", Value::Map(attributes)) => {
                            self.attributes.extend(attributes.iter().map(|(name, _)| name.clone()));
                            attributes.iter().for_each(|(_, values)| self.collect_values(values));
                        }
                        ("tags", tags) => self.collect_values(tags),
                        ("key", Value::Text(key)) if matches!(kind, ObjectKind::Policy | ObjectKind::Exclusion) => {
                            self.attributes.insert(key.clone());
                        }
                        ("version", Value::Text(version)) => {
                            self.versions.insert(version.clone());
                        }
                        _ => self.collect(value, kind),
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Text(_) => {}
        }
    }

    fn collect_values(&mut self, value: &Value) {
        match value {
            Value::Text(text) => {
                self.values.entry(normalize(text)).or_default().insert(text.clone());
            }
            Value::List(items) => items.iter().for_each(|item| self.collect_values(item)),
            Value::Map(fields) => fields.iter().for_each(|(_, value)| self.collect_values(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// The catalog's spelling of a value or tag, if it differs from `text` only before normalization.
    pub fn other_spelling(&self, text: &str) -> Option<&str> {
        let spelling = self.values.get(&normalize(text)).filter(|spelling| !spelling.contains(text))?;
        spelling.first().map(String::as_str)
    }

    /// Resolves a header to an attribute: exactly, or else ignoring case if that is unambiguous. Unknown names pass unchanged.
    pub fn attribute(&self, spelling: &str) -> Result<String, String> {
        if self.attributes.contains(spelling) {
            return Ok(spelling.to_owned());
        }
        let lower = spelling.to_lowercase();
        let like: Vec<_> = self.attributes.iter().filter(|name| name.to_lowercase() == lower).collect();
        match like.as_slice() {
            [] => Ok(spelling.to_owned()),
            [one] => Ok((*one).clone()),
            [one, other, ..] => Err(format!("may mean the attribute {one} or {other}: use the catalog's spelling")),
        }
    }
}

/// Maps look-alikes to one key: `Internal`, `internal.`, `ｉｎｔｅｒｎａｌ`.
fn normalize(text: &str) -> String {
    if text.is_ascii() {
        return text.trim_end_matches('.').to_ascii_lowercase();
    }
    tidegate_manifest::text::normalize_nfkc(text).trim_end_matches('.').to_lowercase()
}
