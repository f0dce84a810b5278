//! Field documentation, parsed from the manifest reference, which a test keeps in sync with the parser.
//!
//! A link from a field's type to a section with a field table denotes nested fields.

use tidegate_manifest::tree::{Budget, read};
use tidegate_model::ObjectKind;

use super::plain;

const PAGE: &str = include_str!("../../../../../docs/reference/manifests.md");

/// A row of a field table.
struct Field {
    name: String,
    value: String,
    default: String,
    meaning: String,
    /// Anchors of the sections with its nested fields.
    children: Vec<String>,
}

/// A section with a table of fields.
struct Section {
    /// The section's content other than field tables.
    text: String,
    fields: Vec<Field>,
}

/// The canonical name and documentation of a kind or field, e.g. `policy.stages.gate`.
pub fn find(query: &str) -> Option<(String, String)> {
    let query = query.trim().trim_matches('.').to_lowercase().replace("[]", "");
    let (first, rest) = query.split_once('.').unwrap_or((&query, ""));
    let kind = crate::names::kind(first).map_or(first, |kind| kind.as_str());
    let mut section = section(kind)?;
    let (mut path, mut rest) = (kind.to_owned(), rest);
    while !rest.is_empty() {
        let field = section.fields.iter().filter(|field| starts_with(rest, &field.name)).max_by_key(|field| field.name.len())?;
        path = format!("{path}.{}", field.name);
        rest = rest[field.name.len()..].trim_start_matches('.');
        if rest.is_empty() {
            return Some((path.clone(), of_field(&path, field, &section)));
        }
        section = field.children.iter().find_map(|children| self::section(children))?;
    }
    Some((path.clone(), of_kind(&path, &section)))
}

/// All kinds and their top-level fields.
pub fn names() -> Vec<String> {
    let of = |kind: ObjectKind| {
        let fields = section(kind.as_str()).map_or(Vec::new(), |section| section.fields);
        let fields = fields.into_iter().map(move |field| format!("{}.{}", kind.as_str(), field.name));
        std::iter::once(kind.as_str().to_owned()).chain(fields)
    };
    ObjectKind::ALL.into_iter().flat_map(of).collect()
}

fn starts_with(path: &str, name: &str) -> bool {
    path.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn of_kind(path: &str, section: &Section) -> String {
    let mut out = format!("# {path}\n\n{}", section.text);
    for field in &section.fields {
        out.push_str(&line(&field.name, field));
    }
    if let Some(example) = example(path) {
        out.push_str(&format!("\nExample:\n\n{example}"));
    }
    out
}

fn of_field(path: &str, field: &Field, section: &Section) -> String {
    let mut out = format!("# {path}\n\n{}", line(path.rsplit('.').next().unwrap_or(path), field));
    // Nested fields are either dotted names in the same table, or in a linked section.
    let nested =
        section.fields.iter().filter(|other| other.name.len() > field.name.len() && starts_with(&other.name, &field.name));
    let mut children: String = nested.map(|other| line(&other.name, other)).collect();
    for section in field.children.iter().filter_map(|children| self::section(children)) {
        children.push_str(&section.text);
        children.extend(section.fields.iter().map(|field| line(&field.name, field)));
    }
    if !children.is_empty() {
        out.push_str(&format!("\nFields:\n\n{children}"));
    }
    out
}

fn line(name: &str, field: &Field) -> String {
    let Field { value, default, meaning, .. } = field;
    let value = if value.is_empty() { "see below" } else { value };
    let default = match default.as_str() {
        "" => String::new(),
        "required" => "; required".to_owned(),
        default => format!("; default: {default}"),
    };
    let meaning = if meaning.is_empty() { String::new() } else { format!("      {meaning}\n") };
    format!("  {name}: {value}{default}\n{meaning}")
}

fn section(name: &str) -> Option<Section> {
    let anchor = |title: &str| title.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    let mut lines = PAGE.lines().skip_while(|line| !line.starts_with('#') || anchor(line) != name);
    lines.next()?;
    let (mut text, mut fields, mut is_table_of_fields, mut is_code) = (String::new(), Vec::new(), false, false);
    for line in lines.take_while(|line| !line.starts_with('#')) {
        is_code ^= line.starts_with("```");
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        match cells.as_slice() {
            ["", "Field", ..] => is_table_of_fields = true,
            ["", first, ..] if first.starts_with("--") => {}
            ["", name, value, default, meaning, ""] if is_table_of_fields => fields.push(field(name, value, default, meaning)),
            ["", cells @ .., ""] if !cells.is_empty() => {
                text.push_str(&format!("  {}\n", plain(&cells.join("  ").replace('`', ""))))
            }
            _ if is_code || line.starts_with("```") => {}
            _ => {
                is_table_of_fields = false;
                text.push_str(&format!("{}\n", plain(&line.replace('`', ""))));
            }
        }
    }
    let text = text.trim().to_owned();
    (!fields.is_empty()).then(|| Section { text: if text.is_empty() { text } else { format!("{text}\n\n") }, fields })
}

fn field(name: &str, value: &str, default: &str, meaning: &str) -> Field {
    let children = value.split("](#").skip(1).filter_map(|rest| rest.split(')').next()).map(str::to_owned).collect();
    let text = |cell: &str| plain(&cell.replace('`', ""));
    Field { name: name.replace(['`', '*'], ""), value: text(value), default: text(default), meaning: text(meaning), children }
}

/// The page's example manifests of this kind.
fn example(kind: &str) -> Option<String> {
    let blocks = PAGE.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let documents = blocks.flat_map(|block| block.split("---\n"));
    let has_kind = |document: &&str| {
        let (nodes, _) = read("example", document, &mut Budget::default());
        nodes.first().and_then(|node| node.get("kind")).is_some_and(|found| found.quote() == kind)
    };
    let found: Vec<&str> = documents.filter(has_kind).collect();
    (!found.is_empty()).then(|| found.join("---\n"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_explained_with_fields_and_an_example() {
        for kind in ObjectKind::ALL {
            let (name, text) = find(kind.as_str()).unwrap();
            assert_eq!(name, kind.as_str());
            assert!(text.contains("Example:\n\nkind: ") && text.contains("; required\n"), "{text}");
        }
    }

    #[test]
    fn every_field_that_is_named_is_found() {
        for name in names() {
            assert_eq!(find(&name).map(|(name, _)| name), Some(name));
        }
    }

    #[test]
    fn a_field_is_found_by_its_path() {
        let bake = find("policy.stages.gate.bake").unwrap();
        assert_eq!(bake.0, "policy.stages.gate.bake");
        assert!(bake.1.contains("  bake: duration; default: 0s\n"), "{}", bake.1);
        assert!(find("Policies.stages").unwrap().1.contains("Fields:"), "a kind is taken as it is typed");
        assert!(find("release.urgency").unwrap().1.contains("urgency.critical_below: version; required"));
        assert!(
            find("release.urgency.critical_below").is_some() && find("release.colour").is_none() && find("nothing").is_none()
        );
    }
}
