//! Reads a TOML file into a fragment, keeping the line of every value.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::Problem;
use super::fragment::{Fragment, Origin, Raw, unknown};
use super::settings::Setting;
use crate::limits::{CONFIG_BYTES_MAX, CONFIG_DEPTH_MAX};

struct Reader<'a> {
    name: &'a str,
    text: &'a str,
    fragment: Fragment,
    problems: Vec<Problem>,
}

impl Fragment {
    /// Parses the TOML file called `name`. Reports syntax errors, unknown keys and unsupported types, each with its line.
    pub fn from_toml(name: &str, text: &str) -> Result<Self, Vec<Problem>> {
        let mut reader = Reader { name, text, fragment: Self::default(), problems: Vec::new() };
        if text.len() > CONFIG_BYTES_MAX {
            let rule = format!("file of {} bytes must be <= {CONFIG_BYTES_MAX} bytes", text.len());
            return Err(vec![reader.problem(0, "", rule)]);
        }
        match DeTable::parse(text) {
            Ok(table) => reader.table("", table.get_ref(), 0),
            Err(error) => {
                let at = error.span().map_or(0, |span| span.start);
                reader.problems.push(reader.problem(at, "", error.message().replace('\n', " ")));
            }
        }
        if reader.problems.is_empty() { Ok(reader.fragment) } else { Err(reader.problems) }
    }
}

impl Reader<'_> {
    fn origin(&self, at: usize) -> Origin {
        let line = self.text.as_bytes()[..at.min(self.text.len())].iter().filter(|byte| **byte == b'\n').count() + 1;
        Origin::File { name: self.name.to_owned(), line }
    }

    fn problem(&self, at: usize, key: &str, rule: impl Into<String>) -> Problem {
        let setting = if key.is_empty() { "file".to_owned() } else { key.to_owned() };
        Problem { origin: Some(self.origin(at)), setting, value: None, rule: rule.into() }
    }

    fn table(&mut self, prefix: &str, table: &DeTable<'_>, depth: usize) {
        if depth > CONFIG_DEPTH_MAX {
            self.problems.push(self.problem(0, prefix, format!("nesting must be <= {CONFIG_DEPTH_MAX} tables")));
            return;
        }
        for (name, value) in table {
            let key = if prefix.is_empty() { name.get_ref().to_string() } else { format!("{prefix}.{}", name.get_ref()) };
            self.value(&key, name.span().start, value, depth);
        }
    }

    fn value(&mut self, key: &str, key_at: usize, value: &Spanned<DeValue<'_>>, depth: usize) {
        let at = value.span().start;
        let setting = Setting::find(key);
        // Descend into unknown sections too, so that each key gets its own suggestion.
        if let (DeValue::Table(table), None) = (value.get_ref(), setting)
            && !table.is_empty()
        {
            return self.table(key, table, depth + 1);
        }
        let Some(setting) = setting else {
            let origin = self.origin(key_at);
            return self.problems.push(unknown(key, Some(origin)));
        };
        match raw(value.get_ref()) {
            Some(raw) => self.fragment.put(setting, raw, self.origin(at)),
            None => {
                let rule = format!("must be a value, not {}", value.get_ref().type_str());
                self.problems.push(self.problem(at, key, rule));
            }
        }
    }
}

/// The text of a value. It is validated later, in the same way for all sources.
fn raw(value: &DeValue<'_>) -> Option<Raw> {
    match value {
        DeValue::String(text) => Some(Raw::One(text.to_string())),
        DeValue::Integer(number) if number.radix() == 10 => Some(Raw::One(number.as_str().to_owned())),
        DeValue::Boolean(switch) => Some(Raw::One(switch.to_string())),
        DeValue::Array(items) => {
            items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect::<Option<_>>().map(Raw::Many)
        }
        DeValue::Integer(_) | DeValue::Float(_) | DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}
