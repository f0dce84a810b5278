//! Declarative, atomic apply of several documents.
//!
//! Forward references are allowed, so all objects are stored first and validated afterwards. The passes follow the precedence of
//! error codes: expected revisions, fields and references, immutability, lifecycle, graph. The first failing pass rejects.

mod gate_rules;
mod kinds;
pub(super) mod links;
pub(super) mod merge;
mod policy;
mod versions;

use std::collections::BTreeSet;

use tidegate_model::{Document, Invalid, Object, ObjectRef, ReleaseId, Spec};

use crate::commands::delete::{self, check_version};
use crate::default_policy;
use crate::edit::Edit;
use crate::follows;
use crate::index::cohort_of;
use crate::limits;
use crate::rejection::{Cause, FieldError};

/// A document being applied.
struct Item<'a> {
    spec: &'a Spec,
    name: ObjectRef,
    /// The object as it was before this apply.
    before: Option<Object>,
}

impl Item<'_> {
    /// True if the apply leaves the object as it was.
    fn is_unchanged(&self, edit: &Edit) -> bool {
        self.before.is_some() && self.before == edit.get(&self.name)
    }

    /// The release that this document creates.
    fn new_release(&self) -> Option<&tidegate_model::ReleaseSpec> {
        match self.spec {
            Spec::Release(spec) if self.before.is_none() => Some(spec),
            _ => None, // It is there, or of another kind.
        }
    }
}

/// Where documents come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A program that sends whole objects.
    Objects,
    /// A merge of manifests.
    Manifests,
}

pub(super) fn execute(edit: &mut Edit, documents: &[Document]) -> Result<(), Cause> {
    write(edit, documents, Origin::Objects)
}

fn write(edit: &mut Edit, documents: &[Document], origin: Origin) -> Result<(), Cause> {
    let (count, max) = (documents.len(), limits::DOCUMENTS_MAX);
    super::rule(count <= max, "documents", count, || format!("must be at most {max}"))?;
    let documents = &*gate_rules::normalize(edit, versions::normalize(edit, documents));
    let items: Vec<Item<'_>> = documents
        .iter()
        .map(|document| {
            let name = document.spec.reference(&edit.author());
            Item { spec: &document.spec, before: edit.get(&name), name }
        })
        .collect();
    check_versions(documents, &items)?;
    put_all(edit, &items, origin);
    check_values(edit, &items)?;
    items.iter().filter(|item| !item.is_unchanged(edit)).try_for_each(|item| kinds::check_change(edit, item))?;
    for item in &items {
        if let Spec::Policy(policy) = item.spec {
            policy::apply_edit(edit, policy, item)?;
        }
    }
    check_places(edit, &items)?;
    replace_drafts(edit, &items)?;
    links::adopt(edit, &items)?;
    items.iter().filter_map(Item::new_release).for_each(|spec| default_policy::assign(edit, &spec.id));
    let explicit: BTreeSet<&ReleaseId> = items.iter().filter_map(sets_disabled).collect();
    items.iter().for_each(|item| disable_copies(edit, item, &explicit));
    for item in items.iter().filter(|item| !item.is_unchanged(edit)).collect::<Vec<_>>() {
        kinds::warn(edit, item.spec, &item.name);
    }
    Ok(())
}

fn sets_disabled<'a>(item: &Item<'a>) -> Option<&'a ReleaseId> {
    match item.spec {
        Spec::Release(spec) if spec.disabled.is_some() => Some(&spec.id),
        _ => None, // Only releases can be disabled.
    }
}

/// Propagates a change of `disabled` to the release's copies, except those that set it explicitly in the same apply.
fn disable_copies(edit: &mut Edit, item: &Item<'_>, explicit: &BTreeSet<&ReleaseId>) {
    let (Some(Object::Release(before)), Spec::Release(spec)) = (&item.before, item.spec) else { return };
    let Some(after) = edit.release(&spec.id) else { return };
    if before.body.disabled != after.body.disabled {
        follows::set_disabled(edit, &after.body, after.body.disabled, explicit);
    }
}

/// Checks all expected revisions, and reports the error whose code has precedence.
fn check_versions(documents: &[Document], items: &[Item<'_>]) -> Result<(), Cause> {
    let failed = documents.iter().zip(items).filter_map(|(document, item)| {
        check_version(&item.name, document.expected_version, item.before.as_ref().map(Object::version)).err()
    });
    failed.min_by_key(Cause::code).map_or(Ok(()), Err)
}

/// Stores all objects by kind. Their creation order is that of the documents.
fn put_all(edit: &mut Edit, items: &[Item<'_>], origin: Origin) {
    let first_seq = edit.reserve_order(items.len());
    let mut order: Vec<usize> = (0..items.len()).collect();
    order.sort_by_key(|i| items[*i].name.kind());
    for i in order {
        let seq = first_seq.saturating_add(u32::try_from(i).unwrap_or(u32::MAX));
        match items[i].spec {
            Spec::Product(product) if origin == Origin::Objects => {
                kinds::put(edit, &Spec::Product(kinds::product::with_stored_features(edit, product)), seq);
            }
            spec => kinds::put(edit, spec, seq),
        }
    }
    items.iter().for_each(|item| edit.name(item.name.clone()));
}

/// Collects the field and reference errors of all documents.
fn check_values(edit: &Edit, items: &[Item<'_>]) -> Result<(), Cause> {
    let mut errors = Vec::new();
    let mut seen = BTreeSet::new();
    for (i, item) in items.iter().enumerate() {
        let mut invalid = item.spec.validate();
        if !seen.insert(&item.name) {
            invalid.push(Invalid::new("id", item.name.id(), "must not occur twice in one apply"));
        }
        invalid.extend(kinds::check(edit, item.spec));
        let document = Some(i);
        errors.extend(invalid.into_iter().map(|invalid| FieldError { document, object: Some(item.name.clone()), invalid }));
    }
    if errors.is_empty() { Ok(()) } else { Err(Cause::Invalid(errors)) }
}

/// A draft's predecessors and successor must be in its cohort.
fn check_places(edit: &Edit, items: &[Item<'_>]) -> Result<(), Cause> {
    for item in items {
        let Spec::Release(spec) = item.spec else { continue };
        let Some(release) = edit.release(&spec.id).filter(|release| !release.body.linked && !spec.adopt) else { continue };
        for id in spec.previous.iter().chain(&spec.next) {
            let other = edit.release(id);
            if other.is_some_and(|other| cohort_of(&other.body) != cohort_of(&release.body)) {
                return Err(crate::graph::invalid(&release.body, format!("{id} is in another cohort")));
            }
        }
    }
    Ok(())
}

/// A new draft with `replace` discards older drafts with the same placement.
fn replace_drafts(edit: &mut Edit, items: &[Item<'_>]) -> Result<(), Cause> {
    for spec in items.iter().filter_map(Item::new_release).filter(|spec| spec.replace) {
        let Some(release) = edit.release(&spec.id) else { continue };
        let older: Vec<ReleaseId> = edit
            .index()
            .drafts(&cohort_of(&release.body), &release.body.place)
            .filter(|id| **id != spec.id)
            .filter(|id| edit.release(id).is_some_and(|other| other.created < release.created))
            .cloned()
            .collect();
        for id in older {
            delete::remove_draft(edit, &id)?;
        }
    }
    Ok(())
}
