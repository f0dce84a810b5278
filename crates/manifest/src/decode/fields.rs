//! Decodes a map field by field and rejects unknown fields.

use super::context::Context;
use crate::error::UNKNOWN_FIELD;
use crate::tree::{Data, Node};

/// A map being decoded. Every valid field must be requested before [`Fields::finish`].
pub struct Fields<'c, 'a, 'n> {
    /// The error collector.
    pub context: &'c mut Context<'a>,
    /// The map itself.
    pub node: &'n Node,
    path: String,
    known: Vec<&'static str>,
}

/// Decodes the value at a field path; `None` after reporting an error.
pub trait Read<T>: FnOnce(&mut Context<'_>, &Node, &str) -> Option<T> {}

impl<T, F: FnOnce(&mut Context<'_>, &Node, &str) -> Option<T>> Read<T> for F {}

impl<'c, 'a, 'n> Fields<'c, 'a, 'n> {
    /// Starts decoding `node`, which must be a map.
    pub fn open(context: &'c mut Context<'a>, node: &'n Node, path: &str) -> Option<Self> {
        match &node.data {
            Data::Map(_) => Some(Self { context, node, path: path.to_owned(), known: Vec::new() }),
            Data::Scalar(_) | Data::List(_) => {
                context.refuse(node, path, "must be a map");
                None
            }
        }
    }

    /// The path of a field of this map.
    pub fn path(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) }
    }

    /// The fields requested so far.
    pub fn known(&self) -> &[&'static str] {
        &self.known
    }

    /// Accepts a field without decoding it, and returns its value unless that is absent or null.
    pub fn find(&mut self, name: &'static str) -> Option<&'n Node> {
        self.known.push(name);
        self.node.given(name)
    }

    /// Decodes an optional field.
    pub fn optional<T>(&mut self, name: &'static str, read: impl Read<T>) -> Option<T> {
        let value = self.find(name)?;
        let path = self.path(name);
        read(self.context, value, &path)
    }

    /// Decodes a required field.
    pub fn required<T>(&mut self, name: &'static str, read: impl Read<T>) -> Option<T> {
        if self.node.given(name).is_none() {
            self.context.report(self.node, tidegate_model::Invalid::new(self.path(name), "", "must be given"));
        }
        self.optional(name, read)
    }

    /// Reports that `node`, the value of the field `name`, breaks a rule.
    pub fn refuse(&mut self, node: &Node, name: &str, rule: impl Into<String>) {
        self.context.refuse(node, &self.path(name), rule);
    }

    /// Returns the name of the only one of these fields that is present, without decoding it.
    pub fn exactly_one(&mut self, names: &[&'static str]) -> Option<&'static str> {
        self.choice(names, "must")
    }

    /// Like [`Fields::exactly_one`], for a map that also has a short form, which the error then mentions.
    pub fn exactly_one_or(&mut self, names: &[&'static str], short_form: &str) -> Option<&'static str> {
        self.choice(names, &format!("must be {short_form}, or"))
    }

    fn choice(&mut self, names: &[&'static str], rule_start: &str) -> Option<&'static str> {
        self.known.extend(names);
        let present: Vec<_> = names.iter().copied().filter(|name| self.node.given(name).is_some()).collect();
        match present.as_slice() {
            [one] => Some(one),
            [] => {
                let rule = format!("{rule_start} have one of {}", names.join(", "));
                self.context.report(self.node, tidegate_model::Invalid::new(self.path.clone(), "", rule));
                None
            }
            [first, second, ..] => {
                self.refuse(self.node.get(second).unwrap_or(self.node), second, format!("must not be combined with {first}"));
                None
            }
        }
    }

    /// Rejects all fields that were not requested, suggesting the closest name.
    pub fn finish(self) {
        for field in self.node.fields().iter().filter(|field| !self.known.contains(&field.name.as_str())) {
            let whose = if self.path.is_empty() { String::new() } else { format!(" of {}", self.path) };
            let rule = match suggestion(&field.name, &self.known) {
                Some(nearest) => format!("{UNKNOWN_FIELD}{whose}; did you mean {nearest}?"),
                None => format!("{UNKNOWN_FIELD}{whose}; there are {}", self.known.join(", ")),
            };
            let key = Node { mark: field.mark, ..Node::unmarked(Data::List(Vec::new())) };
            self.context.report(&key, tidegate_model::Invalid::new(self.path(&field.name), &field.name, rule));
        }
    }
}

/// The closest candidate within an edit distance of a third of `name`'s length, or 1.
pub fn suggestion<'k>(name: &str, candidates: &[&'k str]) -> Option<&'k str> {
    // Edit distance is quadratic, and such long input is not a typo.
    if name.len() > 64 {
        return None;
    }
    let name = name.to_lowercase().replace('-', "_");
    candidates
        .iter()
        .map(|candidate| (strsim::osa_distance(&name, candidate), *candidate))
        .filter(|(distance, _)| *distance <= (name.chars().count() / 3).max(1))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}
