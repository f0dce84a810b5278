//! The manifests of a test: inline, or included from files.

use tidegate_manifest::Source;
use tidegate_manifest::read::Context;
use tidegate_manifest::tree::{Budget, Data, Node, read};

use crate::script::Manifests;

/// Reads an included file, relative to the test's directory.
pub type ReadFile<'f> = dyn Fn(&str) -> Result<Source, String> + 'f;

pub(super) fn no_directory(_: &str) -> Result<Source, String> {
    Err("names a file, and this test has no directory".to_owned())
}

/// A file name, or a list of manifests and file names. Manifests are validated when applied.
pub(super) fn manifests(files: &ReadFile<'_>) -> impl FnOnce(&mut Context<'_>, &Node, &str) -> Option<Manifests> {
    move |context, node, path| {
        let items = match &node.data {
            Data::List(items) => items.as_slice(),
            Data::Scalar(_) => std::slice::from_ref(node),
            Data::Map(_) => {
                context.refuse(node, path, "must be a list of manifests, or names of files with manifests");
                return None;
            }
        };
        let mut manifests = Manifests::default();
        let mut budget = Budget::default();
        for item in items {
            match &item.data {
                Data::Scalar(name) => manifests.0.extend(in_file(context, item, path, &name.text, files, &mut budget)?),
                Data::Map(_) | Data::List(_) => manifests.0.push((None, item.clone())),
            }
        }
        Some(manifests)
    }
}

/// The manifests of one file, each with the name of the file.
fn in_file(
    context: &mut Context<'_>,
    item: &Node,
    path: &str,
    name: &str,
    files: &ReadFile<'_>,
    budget: &mut Budget,
) -> Option<Vec<(Option<String>, Node)>> {
    let source = files(name).map_err(|rule| context.refuse(item, path, rule)).ok()?;
    let (documents, parse_errors) = read(&source.name, &source.text, budget);
    if !parse_errors.is_empty() {
        parse_errors.into_iter().for_each(|error| context.push(error));
        return None;
    }
    let mut manifests = Vec::new();
    for document in documents {
        match document.data {
            Data::List(items) => manifests.extend(items.into_iter().map(|item| (Some(source.name.clone()), item))),
            Data::Map(_) | Data::Scalar(_) => manifests.push((Some(source.name.clone()), document)),
        }
    }
    if manifests.is_empty() {
        context.refuse(item, path, "has no manifest");
        return None;
    }
    Some(manifests)
}
