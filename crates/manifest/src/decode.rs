//! Decodes trees to object specs, collecting the errors of all documents.
//!
//! The model's validation runs here so that errors have line numbers, and again in the state machine. Start with [`document`];
//! [`values`] decodes single values and [`fields`] maps.

pub mod context;
pub mod document;
pub mod fields;
pub mod guards;
#[cfg(test)]
mod tests;
pub mod values;

use tidegate_model::Document;

use self::context::{Context, Errors};
use crate::error::ManifestError;
use crate::reconcile::Desired;
use crate::tree::{self, Data, Mark, Node};
use crate::{Located, Source, limits};

/// Reads manifests: any number of YAML documents, or JSON, each a map with `kind` or a list of such maps. The order is
/// kept, source by source. The documents are those for a cluster that has none of their objects.
///
/// # Errors
/// All of them, over all documents, at most [`limits::ERRORS_MAX`].
pub fn parse(sources: &[Source]) -> Result<Vec<Located<Document>>, Vec<ManifestError>> {
    parse_desired(sources).map(for_creation)
}

fn for_creation(documents: Vec<Located<Desired>>) -> Vec<Located<Document>> {
    let locate = |Located { value, source_name, line, column }: Located<Desired>| Located {
        value: value.resolve(None),
        source_name,
        line,
        column,
    };
    documents.into_iter().map(locate).collect()
}

/// As [`parse`], for a cluster that may have some of the objects already.
///
/// # Errors
/// As for [`parse`].
pub fn parse_desired(sources: &[Source]) -> Result<Vec<Located<Desired>>, Vec<ManifestError>> {
    let mut errors = Errors::default();
    let mut documents = Vec::new();
    let bytes: usize = sources.iter().map(|source| source.text.len()).sum();
    if bytes > limits::MANIFEST_BYTES_MAX {
        let name = sources.first().map_or("", |source| source.name.as_str());
        let rule = format!("{bytes} bytes of manifests must be at most {} in one call", limits::MANIFEST_BYTES_MAX);
        errors.push(ManifestError::of_source(name, rule));
        return errors.into_result(documents);
    }
    let mut budget = tree::Budget::default();
    for source in sources {
        let (nodes, parse_errors) = tree::read(&source.name, &source.text, &mut budget);
        for node in &nodes {
            decode_into(&source.name, node, &mut documents, &mut errors);
        }
        parse_errors.into_iter().for_each(|error| errors.push(error));
    }
    errors.into_result(documents)
}

/// Decodes one node of a tree that the caller has read: a map with `kind`, or a list of such maps.
///
/// # Errors
/// All of them, at most [`limits::ERRORS_MAX`].
pub fn decode(source_name: &str, node: &Node) -> Result<Vec<Located<Document>>, Vec<ManifestError>> {
    let (mut documents, mut errors) = (Vec::new(), Errors::default());
    decode_into(source_name, node, &mut documents, &mut errors);
    errors.into_result(for_creation(documents))
}

fn decode_into(source_name: &str, node: &Node, documents: &mut Vec<Located<Desired>>, errors: &mut Errors) {
    let items = match &node.data {
        Data::List(items) => items.as_slice(),
        Data::Map(_) | Data::Scalar(_) => std::slice::from_ref(node),
    };
    for item in items {
        if documents.len() >= limits::DOCUMENTS_MAX {
            let rule = format!("exceeds the document limit: at most {} in one call", limits::DOCUMENTS_MAX);
            errors.push(ManifestError::at(source_name, item.mark, tidegate_model::Invalid::new("", "", rule)));
            return;
        }
        let mut context = Context::new(source_name, errors);
        if let Some(document) = document::document(&mut context, item) {
            let Mark { line, column } = item.mark;
            documents.push(Located { value: document, source_name: source_name.to_owned(), line, column });
        }
    }
}
