//! Manifests with their source locations, to turn the document indexes in server errors into file and line.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_client::{Client, Error as ClientError, FieldViolation, Refusal, Run, Written};
use tidegate_manifest::tree::{self, Mark, Node};
use tidegate_manifest::{Located, Source};
use tidegate_model::{Command, Delete, Document, Manifest, ObjectRef, RequestId};

use crate::cli::{Acknowledge, Files};
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{files, names, prune};

/// Each object that manifests would create or change, as a whole.
pub type Merged = BTreeMap<ObjectRef, Document>;

/// All documents of one call.
#[derive(Debug)]
pub struct Manifests {
    /// In request order.
    pub documents: Vec<Manifest>,
    /// What `--prune` deletes.
    pub deletions: Vec<Delete>,
    known_failure: Acknowledge,
    locations: Vec<Located<ObjectRef>>,
    sources: Vec<Source>,
}

impl Manifests {
    /// Reads the `-f` paths, reporting all errors at once, and finds what `--prune` deletes.
    pub async fn read(client: &Client, files: &Files, known_failure: Acknowledge) -> Outcome<Self> {
        let skipped = files::skipped_directory(&files.files).filter(|_| !files.recursive);
        if let Some(skipped) = skipped.as_ref().filter(|_| !files.prune.is_empty()) {
            return Err(Failure::usage(format!(
                "--prune would delete what is defined in {}/: add --recursive",
                skipped.display()
            )));
        }
        let sources = if files.recursive { files::sources_recursively(&files.files) } else { files::sources(&files.files) };
        if skipped.is_some() {
            note("to read subdirectories, add --recursive");
        }
        let sources = sources?;
        let located = tidegate_manifest::parse_manifests(&sources)?;
        let mut manifests = Self { known_failure, ..Self::new(sources, located) };
        // A failed export can leave an empty file behind.
        manifests.empty().for_each(|name| note(format_args!("warning: {name}: has no document")));
        let named = manifests.locations.iter().map(|location| location.value.clone()).collect();
        manifests.deletions = prune::deletions(client, &files.prune, &named).await?;
        Ok(manifests)
    }

    /// The merge, followed by the deletions.
    pub fn commands(&self) -> Vec<Command> {
        let merge = self.known_failure.add_to(Command::Merge(self.documents.clone()));
        merge.parts().iter().cloned().chain(self.deletions.iter().cloned().map(Command::Delete)).collect()
    }

    /// Writes all changes as one log entry.
    pub async fn commit(&self, client: &Client, id: &RequestId) -> Outcome<Written> {
        client.batch(&self.commands(), id, Run::Commit).await.map_err(|error| self.locate_error(error))
    }

    /// Has the cluster merge and validate them, and changes nothing.
    pub async fn preview(&self, client: &Client, id: &RequestId) -> Outcome<(Written, Merged)> {
        let (written, merged) = client.preview_merge(&self.commands(), id).await.map_err(|error| self.locate_error(error))?;
        Ok((written, merged.into_iter().map(|document| (names::of_document(&document), document)).collect()))
    }

    /// Sources without a document.
    fn empty(&self) -> impl Iterator<Item = &str> {
        let full: BTreeSet<&str> = self.locations.iter().map(|location| location.source_name.as_str()).collect();
        self.sources.iter().map(|source| source.name.as_str()).filter(move |name| !full.contains(name))
    }

    fn new(sources: Vec<Source>, located: Vec<Located<Manifest>>) -> Self {
        let split = |Located { value, source_name, line, column }: Located<Manifest>| {
            let name = names::of_document(&value.document);
            (value, Located { value: name, source_name, line, column })
        };
        let (documents, locations) = located.into_iter().map(split).unzip();
        Self { documents, deletions: Vec::new(), known_failure: Acknowledge::default(), locations, sources }
    }

    /// Adds the file and line of each rejected document to an error.
    pub fn locate_error(&self, error: ClientError) -> Failure {
        let mut refusal = match error {
            ClientError::Refused(refusal) if refusal.code != "REVIEW_REQUIRED" => *refusal,
            other => return other.into(),
        };
        let lines = self.lines(&mut refusal);
        Failure::Refused(format!("{refusal}{lines}"))
    }

    /// Moves the field violations out of `refusal` into lines with locations. Without any, locates the rejected object.
    fn lines(&self, refusal: &mut Refusal) -> String {
        let fields = std::mem::take(&mut refusal.fields);
        let (located, others): (Vec<_>, _) = fields.into_iter().partition(|field| self.location(field).is_some());
        refusal.fields = others;
        let mut read = Trees::default();
        let mut of_field = |field: &FieldViolation| {
            let location = self.location(field)?;
            let Mark { line, column } = read.find(&self.sources, location, &field.field);
            let FieldViolation { field, value, rule, .. } = field;
            let value = if value.is_empty() { String::new() } else { format!("{value:?} ") };
            Some(format!("\n  {}:{line}:{column}: {}: {field}: {value}{rule}", location.source_name, location.value))
        };
        let lines: String = located.iter().filter_map(&mut of_field).collect();
        if !lines.is_empty() {
            return lines;
        }
        let named = refusal.object.as_ref().and_then(|object| {
            let is_same = |location: &&Located<ObjectRef>| location.value == *object;
            // A rejection that names a release may concern its policy.
            let has_same_id = |location: &&Located<ObjectRef>| location.value.id() == object.id();
            self.locations.iter().find(is_same).or_else(|| self.locations.iter().find(has_same_id))
        });
        named
            .map(|location| format!("\n  {}:{}:{}: {}", location.source_name, location.line, location.column, location.value))
            .unwrap_or_default()
    }

    fn location(&self, field: &FieldViolation) -> Option<&Located<ObjectRef>> {
        self.locations.get(usize::try_from(field.document?).ok()?)
    }
}

/// Cache of re-parsed sources.
#[derive(Default)]
struct Trees(BTreeMap<String, Vec<Node>>);

impl Trees {
    /// The position of a field, or of its nearest existing ancestor.
    fn find(&mut self, sources: &[Source], location: &Located<ObjectRef>, field: &str) -> Mark {
        let documents = self.0.entry(location.source_name.clone()).or_insert_with(|| {
            let source = sources.iter().find(|source| source.name == location.source_name);
            source.map(|source| tree::read(&source.name, &source.text, &mut tree::Budget::default()).0).unwrap_or_default()
        });
        let here = Mark { line: location.line, column: location.column };
        let mut items = documents.iter().flat_map(|document| match &document.data {
            tree::Data::List(items) => items.as_slice(),
            tree::Data::Map(_) | tree::Data::Scalar(_) => std::slice::from_ref(document),
        });
        items.find(|item| item.mark == here).map_or(here, |item| item.locate(field).mark)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::ReleaseId;

    use super::*;

    fn parse(sources: Vec<Source>) -> Manifests {
        let located = tidegate_manifest::parse_manifests(&sources).unwrap();
        Manifests::new(sources, located)
    }

    fn manifests() -> Manifests {
        let source = |name: &str, text: &str| Source { name: name.to_owned(), text: text.to_owned() };
        let release = "kind: release\nid: r1\nproduct: p\ncohort: c\nbundle: b\n";
        parse(vec![
            source("a.yaml", "kind: product\nid: p\n"),
            source("b.yaml", &format!("# two\n- {{kind: cohort, id: c, product: p}}\n- {}", release.replace('\n', "\n  "))),
        ])
    }

    fn refusal() -> Refusal {
        Refusal {
            code: "INVALID_OBJECT".to_owned(),
            status: 3.into(),
            message: "release r1: bundle: \"b\" does not exist".to_owned(),
            object: None,
            current_version: None,
            fields: Vec::new(),
            floor: None,
            leader: None,
        }
    }

    fn blamed(refusal: Refusal) -> String {
        manifests().locate_error(ClientError::Refused(Box::new(refusal))).to_string()
    }

    #[test]
    fn a_refusal_names_the_line_of_the_field() {
        let field = |document, field: &str| FieldViolation {
            document,
            field: field.to_owned(),
            value: "b".to_owned(),
            rule: "does not exist".to_owned(),
        };
        let text = blamed(Refusal { fields: vec![field(Some(2), "bundle"), field(None, "call")], ..refusal() });
        assert!(text.lines().any(|line| line == "  b.yaml:7:11: release r1: bundle: \"b\" does not exist"), "{text}");
        assert!(text.contains("\n  call: `b` does not exist") && !text.contains("document"), "{text}");
    }

    #[test]
    fn a_refusal_without_fields_names_the_line_of_the_object() {
        let object = Some(ObjectRef::Release(ReleaseId::new("r1").unwrap()));
        let text = blamed(Refusal { object, ..refusal() });
        assert!(text.lines().any(|line| line == "  b.yaml:3:3: release r1"), "{text}");
        assert!(!blamed(refusal()).contains(".yaml"));
    }

    #[test]
    fn files_without_a_document_are_known() {
        let source = |name: &str, text: &str| Source { name: name.to_owned(), text: text.to_owned() };
        let manifests = parse(vec![source("a.yaml", "# nothing\n"), source("b.yaml", "kind: product\nid: p\n")]);
        assert_eq!(manifests.empty().collect::<Vec<_>>(), ["a.yaml"]);
    }
}
