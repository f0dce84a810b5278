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

use tidegate_model::{Document, Manifest};

use self::context::{Context, Errors};
use crate::error::ManifestError;
use crate::tree::{self, Data, Mark, Node};
use crate::{Located, Source, limits};

/// Like [`parse_manifests`], for a program that sends whole objects: omitted fields have their empty values, as in the gRPC API.
///
/// # Errors
/// As for [`parse_manifests`].
pub fn parse(sources: &[Source]) -> Result<Vec<Located<Document>>, Vec<ManifestError>> {
    let whole = |Located { value: Manifest { mut document, on_create, .. }, source_name, line, column }| {
        on_create.apply_to(&mut document.spec);
        Located { value: document, source_name, line, column }
    };
    Ok(parse_manifests(sources)?.into_iter().map(whole).collect())
}

/// Reads manifests: any number of YAML documents, or JSON, each a map with `kind` or a list of such maps. The order is kept, source
/// by source.
///
/// # Errors
/// All of them, over all documents, at most [`limits::ERRORS_MAX`].
pub fn parse_manifests(sources: &[Source]) -> Result<Vec<Located<Manifest>>, Vec<ManifestError>> {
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
pub fn decode(source_name: &str, node: &Node) -> Result<Vec<Located<Manifest>>, Vec<ManifestError>> {
    let (mut documents, mut errors) = (Vec::new(), Errors::default());
    decode_into(source_name, node, &mut documents, &mut errors);
    errors.into_result(documents)
}

fn decode_into(source_name: &str, node: &Node, documents: &mut Vec<Located<Manifest>>, errors: &mut Errors) {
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
