//! Builds trees from the parser's events. It uses an explicit stack, and checks the limits at every event.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, StrInput, Tag};
use tidegate_model::Invalid;

use super::{Data, Field, Mark, Node, Scalar, surrogates, typos};
use crate::error::ManifestError;
use crate::limits;

/// The remaining node and document limits, shared by all sources of a call.
#[derive(Clone, Debug)]
pub struct Budget {
    nodes: usize,
    documents: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self { nodes: limits::NODES_MAX, documents: limits::DOCUMENTS_MAX }
    }
}

/// Parses all YAML or JSON documents up to the first syntax error. A duplicate key is an error; its first value is kept.
#[must_use]
pub fn read(source_name: &str, text: &str, budget: &mut Budget) -> (Vec<Node>, Vec<ManifestError>) {
    let mut reader =
        Reader { source_name, budget, documents: Vec::new(), stack: Vec::new(), anchors: BTreeMap::new(), errors: Vec::new() };
    // Strip a BOM.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let text = surrogates::join(text);
    if let Err(ParseError(mark, invalid)) = reader.run(Parser::new_from_str(&text)) {
        match typos::above(&text, mark.line).filter(|_| invalid.rule.starts_with(NOT_YAML)) {
            Some((mark, rule)) => {
                // A map with a malformed first colon was parsed as a scalar document: drop it.
                let _text = reader.documents.pop_if(|last| matches!(last.data, Data::Scalar(_)));
                reader.report(ParseError::new(mark, rule));
            }
            None => reader.report(ParseError(mark, invalid)),
        }
    }
    (reader.documents, reader.errors)
}

/// Message prefix for syntax errors.
const NOT_YAML: &str = "is not YAML or JSON";

struct Reader<'a> {
    source_name: &'a str,
    budget: &'a mut Budget,
    documents: Vec<Node>,
    stack: Vec<Open>,
    // Anchored nodes with the number of nodes in each.
    anchors: BTreeMap<usize, (Node, usize)>,
    errors: Vec<ManifestError>,
}

/// A fatal error and its position.
struct ParseError(Mark, Invalid);

impl ParseError {
    /// An error that concerns no field or value.
    fn new(mark: Mark, rule: impl Into<String>) -> Self {
        Self(mark, Invalid::new("", "", rule))
    }
}

/// A list or map whose end has not been read.
struct Open {
    mark: Mark,
    anchor: usize,
    // Nodes read into it so far, itself included.
    nodes: usize,
    content: Content,
}

enum Content {
    List(Vec<Node>),
    Map { fields: Vec<Field>, names: BTreeSet<String>, key: Option<(Mark, String)> },
}

impl Reader<'_> {
    fn run(&mut self, mut parser: Parser<'_, StrInput<'_>>) -> Result<(), ParseError> {
        while let Some(event) = parser.next_event() {
            let (event, span) =
                event.map_err(|error| ParseError::new(mark(*error.marker()), format!("{NOT_YAML}: {}", error.info())))?;
            let mark = mark(span.start);
            match event {
                Event::Scalar(text, style, anchor, tag) => {
                    let quoted = style != ScalarStyle::Plain || tag.as_deref().is_some_and(is_text_tag);
                    self.check_tag(mark, tag.as_deref())?;
                    let text = if quoted { text.into_owned() } else { plain(mark, text)? };
                    let node = Node { mark, data: Data::Scalar(Scalar { text, quoted }) };
                    self.spend(mark, 1)?;
                    self.add(node, 1, anchor)?;
                }
                Event::SequenceStart(anchor, tag) => {
                    self.check_tag(mark, tag.as_deref())?;
                    self.open(mark, anchor, Content::List(Vec::new()))?;
                }
                Event::MappingStart(anchor, tag) => {
                    self.check_tag(mark, tag.as_deref())?;
                    self.open(mark, anchor, Content::Map { fields: Vec::new(), names: BTreeSet::new(), key: None })?;
                }
                Event::SequenceEnd | Event::MappingEnd => self.close(mark)?,
                Event::Alias(anchor) => self.expand(mark, anchor)?,
                Event::DocumentStart(_) => self.anchors.clear(),
                Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => {}
            }
        }
        Ok(())
    }

    fn open(&mut self, mark: Mark, anchor: usize, content: Content) -> Result<(), ParseError> {
        if self.stack.len() >= limits::DEPTH_MAX {
            return Err(ParseError::new(mark, format!("is nested deeper than {} levels", limits::DEPTH_MAX)));
        }
        self.spend(mark, 1)?;
        self.stack.push(Open { mark, anchor, nodes: 1, content });
        Ok(())
    }

    fn close(&mut self, mark: Mark) -> Result<(), ParseError> {
        let Some(open) = self.stack.pop() else {
            return Err(ParseError::new(mark, "is not YAML or JSON: unexpected end of a list or map"));
        };
        let data = match open.content {
            Content::List(items) => Data::List(items),
            Content::Map { fields, .. } => Data::Map(fields),
        };
        self.add(Node { mark: open.mark, data }, open.nodes, open.anchor)
    }

    fn expand(&mut self, mark: Mark, anchor: usize) -> Result<(), ParseError> {
        let Some((node, nodes)) = self.anchors.get(&anchor) else {
            return Err(ParseError::new(mark, "is a recursive alias"));
        };
        let (node, nodes) = (node.clone(), *nodes);
        if self.stack.len() + depth(&node) > limits::DEPTH_MAX {
            return Err(ParseError::new(mark, format!("is nested deeper than {} levels", limits::DEPTH_MAX)));
        }
        self.spend(mark, nodes)?;
        self.add(Node { mark, ..node }, nodes, 0)
    }

    /// Appends a complete node to the open list or map, or else as a document.
    fn add(&mut self, node: Node, nodes: usize, anchor: usize) -> Result<(), ParseError> {
        if anchor > 0 {
            // The copy for aliases counts against the budget, which bounds the memory of anchors.
            self.spend(node.mark, nodes)?;
            self.anchors.insert(anchor, (node.clone(), nodes));
        }
        let Some(open) = self.stack.last_mut() else {
            if self.budget.documents == 0 {
                let rule = format!("exceeds the document limit: at most {} in one call", limits::DOCUMENTS_MAX);
                return Err(ParseError::new(node.mark, rule));
            }
            self.budget.documents -= 1;
            // Skip empty documents, such as a comment between two separators.
            if !node.is_null() {
                self.documents.push(node);
            }
            return Ok(());
        };
        open.nodes += nodes;
        let (fields, names, key) = match &mut open.content {
            Content::List(items) => {
                items.push(node);
                return Ok(());
            }
            Content::Map { fields, names, key } => (fields, names, key),
        };
        match key.take() {
            None => match node.data {
                Data::Scalar(scalar) => {
                    let inner = if scalar.quoted { None } else { typos::unquoted(&scalar.text).map(str::to_owned) };
                    let Some(inner) = inner else {
                        *key = Some((node.mark, scalar.text));
                        return Ok(());
                    };
                    let rule = format!("is in typographic quotes: write {inner}");
                    *key = Some((node.mark, inner));
                    self.report(ParseError(node.mark, Invalid::new("", &scalar.text, rule)));
                }
                Data::List(_) | Data::Map(_) => {
                    return Err(ParseError(node.mark, Invalid::new("", node.quote(), "cannot be the name of a field")));
                }
            },
            Some((mark, name)) => {
                if names.insert(name.clone()) {
                    fields.push(Field { mark, name, value: node });
                } else {
                    // YAML parses two manifests without a `---` separator as one map.
                    let hint = if name == "kind" { "; separate documents with a line ---" } else { "" };
                    self.report(ParseError(mark, Invalid::new("", &name, format!("occurs twice in one map{hint}"))));
                }
            }
        }
        Ok(())
    }

    fn spend(&mut self, mark: Mark, nodes: usize) -> Result<(), ParseError> {
        let rule = || format!("exceeds the size limit: at most {} values in one call, aliases expanded", limits::NODES_MAX);
        self.budget.nodes = self.budget.nodes.checked_sub(nodes).ok_or_else(|| ParseError::new(mark, rule()))?;
        Ok(())
    }

    /// Rejects tags outside YAML's core schema, which would otherwise be silently ignored.
    fn check_tag(&self, mark: Mark, tag: Option<&Tag>) -> Result<(), ParseError> {
        match tag {
            Some(tag) if !tag.is_yaml_core_schema() => {
                Err(ParseError(mark, Invalid::new("", tag.to_string(), "is a YAML tag, which manifests do not support")))
            }
            _ => Ok(()),
        }
    }

    fn report(&mut self, ParseError(mark, invalid): ParseError) {
        self.errors.push(ManifestError::at(self.source_name, mark, invalid));
    }
}

/// Trims a plain scalar. Rejects quotes after a non-ASCII space, which YAML treats as content.
fn plain(mark: Mark, text: Cow<'_, str>) -> Result<String, ParseError> {
    let trimmed = typos::trimmed(&text);
    if trimmed.len() == text.len() {
        return Ok(text.into_owned());
    }
    if trimmed.starts_with(['"', '\'']) {
        let rule = "has a non-ASCII space before its quotes: write a plain one";
        return Err(ParseError(mark, Invalid::new("", &text, rule)));
    }
    Ok(trimmed.to_owned())
}

fn is_text_tag(tag: &Tag) -> bool {
    tag.is_yaml_core_schema() && tag.suffix == "str"
}

fn mark(marker: Marker) -> Mark {
    Mark { line: marker.line(), column: marker.col() + 1 }
}

/// The nesting depth. The recursion is bounded, because the node was parsed within the depth limit.
fn depth(node: &Node) -> usize {
    match &node.data {
        Data::Scalar(_) => 0,
        Data::List(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Data::Map(fields) => 1 + fields.iter().map(|field| depth(&field.value)).max().unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    fn check(text: &str, expected: &Expect) {
        let (documents, errors) = read("f", text, &mut Budget::default());
        let mut lines: Vec<_> = documents.iter().map(show).collect();
        lines.extend(errors.iter().map(ToString::to_string));
        expected.assert_eq(&lines.join("\n"));
    }

    fn show(node: &Node) -> String {
        match &node.data {
            Data::Scalar(Scalar { text, quoted }) => {
                if *quoted {
                    format!("{text:?}")
                } else {
                    text.clone()
                }
            }
            Data::List(items) => format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(",")),
            Data::Map(fields) => {
                let fields: Vec<_> = fields.iter().map(|field| format!("{}:{}", field.name, show(&field.value))).collect();
                format!("{{{}}}", fields.join(","))
            }
        }
    }

    #[test]
    fn documents_lists_and_json() {
        check(
            "a: 1\n---\n- b\n- 'c'\n",
            &expect![[r#"
            {a:1}
            [b,"c"]"#]],
        );
        check("# nothing\n---\n---\na: !!str 5\n", &expect![[r#"{a:"5"}"#]]);
        check(
            "{\"a\": \"\\ud83d\\ude00 \\/ \\u00fc\\t\",\n\t\"b\":[1.50,null,true],\"c\":{}}",
            &expect![[r#"{a:"😀 / ü\t",b:[1.50,null,true],c:{}}"#]],
        );
        check("{\n\t\"a\":\"x\",\n\t\t\"b\": {\"url\":\"https://x/y\"}\n}", &expect![[r#"{a:"x",b:{url:"https://x/y"}}"#]]);
        check("a: &x [1, 2]\nb: *x\n", &expect!["{a:[1,2],b:[1,2]}"]);
        check("a:\n  b: |\n    two\n    lines\n", &expect![[r#"{a:{b:"two\nlines\n"}}"#]]);
    }

    #[test]
    fn errors_of_form_have_a_place() {
        check(
            "a: 1\na: 2\nb: {c: 1, c: 2}\n",
            &expect![[r#"
            {a:1,b:{c:1}}
            f:2:1: "a" occurs twice in one map
            f:3:11: "c" occurs twice in one map"#]],
        );
        check("a: [1\nb: 2\n", &expect!["f:2:2: is not YAML or JSON: illegal placement of ':' indicator"]);
        check(
            "a: 1\n--- \nb: }\n",
            &expect![[r#"
            {a:1}
            f:3:4: is not YAML or JSON: misplaced bracket"#]],
        );
        check("a: !secret x\n", &expect![[r#"f:1:4: "!secret" is a YAML tag, which manifests do not support"#]]);
        check("? [a]\n: b\n", &expect![[r#"f:1:3: "[...]" cannot be the name of a field"#]]);
        check("a: &x [*x]\n", &expect!["f:1:8: is a recursive alias"]);
        check("a: *nobody\n", &expect!["f:1:4: is not YAML or JSON: while parsing node, found unknown anchor"]);
        check(&"[".repeat(200_000), &expect!["f:1:256: is not YAML or JSON: recursion limit exceeded"]);
        check(&"- ".repeat(2_000), &expect!["f:1:65: is nested deeper than 32 levels"]);
    }

    #[test]
    fn aliases_cannot_multiply_without_bound() {
        let mut text = "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n".to_owned();
        for level in 1..12 {
            let below = format!("*a{},", level - 1).repeat(10);
            text += &format!("a{level}: &a{level} [{below}]\n");
        }
        check(&text, &expect!["f:6:5: exceeds the size limit: at most 2000000 values in one call, aliases expanded"]);
    }
}
