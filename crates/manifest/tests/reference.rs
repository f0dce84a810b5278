//! The reference page of manifests keeps up with the decoder: each field has its row, and each row its field.
//!
//! Nothing is listed here. The decoder names the fields of a map when it meets one that it does not know, and the page is
//! followed as its readers follow it: where the value of a field links to a section with a table of fields, those are the
//! fields within it.

use std::collections::BTreeSet;

use tidegate_manifest::{ManifestError, Source, parse};
use tidegate_model::ObjectKind;

const PAGE: &str = include_str!("../../../docs/reference/manifests.md");
/// The section with what every manifest may have.
const EVERY_KIND: &str = "fields-of-every-kind";
/// Too long for a suggestion, so that the decoder lists all fields.
const UNKNOWN: &str = "a_name_that_is_far_too_long_to_be_a_slip_for_any_of_the_fields_there_are";

#[test]
fn every_field_has_its_row_and_every_row_its_field() {
    for kind in ObjectKind::ALL {
        let known = known(kind);
        assert!(known.len() > 5, "the decoder names its fields: {known:?}");
        let mut described = BTreeSet::new();
        [EVERY_KIND, kind.as_str()].iter().for_each(|section| describe(section, "", &mut described));
        let (kind, page) = (kind.as_str(), "docs/reference/manifests.md");
        // The star of a field that must not be empty is a part of its name here.
        let missing: Vec<_> = known.difference(&described).collect();
        assert!(missing.is_empty(), "{page} has no row for these fields of a {kind}: {missing:?}");
        let unknown: Vec<_> = described.difference(&known).collect();
        assert!(unknown.is_empty(), "{page} describes fields that a {kind} does not have: {unknown:?}");
    }
}

#[test]
fn every_example_is_read() {
    let examples: Vec<_> = PAGE.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert!(!examples.is_empty(), "the page has examples");
    for text in examples {
        assert_eq!(parse(&[Source { name: "example".to_owned(), text: text.to_owned() }]).err(), None, "{text}");
    }
}

/// All fields that the decoder knows, those within others too: `retry.limit`, `stages.gate.bake*`.
fn known(kind: ObjectKind) -> BTreeSet<String> {
    let (mut found, mut open) = (BTreeSet::new(), vec![String::new()]);
    while let Some(outer) = open.pop() {
        let refused = errors(kind, &outer, &format!("{{{UNKNOWN}: 1}}"));
        let about = |error: &&ManifestError| [outer.as_str(), &within(&outer, UNKNOWN)].contains(&error.field.as_str());
        let lists = refused.iter().filter(about).filter_map(|error| {
            let named = |words| error.rule.split_once(words).map(|(_, names)| names.split(", "));
            named("there are ").or_else(|| named("have one of "))
        });
        for name in lists.flatten() {
            let path = within(&outer, name);
            let is_guard = errors(kind, &path, "").iter().any(|error| error.field == path && error.rule.contains("not be empty"));
            // One index stands for a whole list.
            if found.insert(format!("{}{}", path.replace("[0]", ""), if is_guard { "*" } else { "" })) {
                open.extend([format!("{path}[0]"), path]);
            }
        }
    }
    found
}

/// What is wrong with a manifest that has nothing but this value in this field.
fn errors(kind: ObjectKind, path: &str, value: &str) -> Vec<ManifestError> {
    let put = |value: String, name: &str| match name.strip_suffix("[0]") {
        Some(list) => format!("{{{list}: [{value}]}}"),
        None => format!("{{{name}: {value}}}"),
    };
    let fields = path.split('.').rev().filter(|name| !name.is_empty()).fold(value.to_owned(), put);
    let text = format!("{{kind: {}, {}", kind.as_str(), fields.trim_start_matches('{'));
    parse(&[Source { name: String::new(), text }]).err().unwrap_or_default()
}

/// Adds the fields of a section's table, and of the sections that their values link to.
fn describe(section: &str, outer: &str, found: &mut BTreeSet<String>) {
    let anchor = |title: &str| title.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    let lines = PAGE.lines().skip_while(|line| !line.starts_with('#') || anchor(line) != section).skip(1);
    let table = lines.take_while(|line| !line.starts_with('#')).skip_while(|line| !line.starts_with("| Field |"));
    for row in table.skip(2).take_while(|line| line.starts_with('|')) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let name = cells[1].replace('`', "");
        let path = within(outer, name.trim_end_matches('*'));
        found.insert(within(outer, &name));
        for link in cells[2].split("](#").skip(1).filter_map(|rest| rest.split(')').next()) {
            describe(link, &path, found);
        }
    }
}

fn within(outer: &str, name: &str) -> String {
    if outer.is_empty() { name.to_owned() } else { format!("{outer}.{name}") }
}
