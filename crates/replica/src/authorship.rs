//! Attributes approvals and attestations to the authenticated caller. A different name in `by` is kept as a note.
//!
//! The command is rewritten before it is proposed, not when it is applied. Old logs therefore replay to the same state, and the rule
//! holds at every cluster version.

use std::collections::BTreeMap;

use tidegate_machine::settings::ANONYMOUS;
use tidegate_model::{Catalog, Command, Document, ObjectRef, Principal, Spec, Transition, Verb};

/// Makes `caller` the author of every approval and new attestation in `command`. Idempotent. Without tokens nobody is authenticated,
/// and `by` counts as given.
pub(crate) fn bind(command: &mut Command, caller: &Principal, catalog: &Catalog) {
    if caller.as_str() == ANONYMOUS {
        return;
    }
    match command {
        Command::Transition(Transition { verb: Verb::Approve { by, .. }, reason, .. }) => {
            if let Some(name) = by.take_if(|name| name != caller) {
                *reason = Some(with_note(&name, reason.as_deref().unwrap_or_default()));
            }
        }
        Command::Apply(documents) => bind_attestations(documents, |document| document, caller, catalog),
        Command::Merge(manifests) => bind_attestations(manifests, |manifest| &mut manifest.document, caller, catalog),
        Command::Batch(commands) => commands.iter_mut().for_each(|command| bind(command, caller, catalog)),
        _ => {} // No other command names an author.
    }
}

fn bind_attestations<T>(items: &mut Vec<T>, document: fn(&mut T) -> &mut Document, caller: &Principal, catalog: &Catalog) {
    let mut has_renamed = false;
    for Document { spec, expected_version } in items.iter_mut().map(document) {
        let Spec::Attestation(attestation) = spec else { continue };
        let Some(name) = attestation.by.clone().filter(|name| name != caller) else { continue };
        let reference = ObjectRef::Attestation(attestation.bundle.clone(), attestation.kind.clone(), name.clone());
        if let Some(stored) = catalog.get(&reference).filter(|_| *expected_version != Some(0)) {
            // Applying an export again stays a no-op. The revision ensures that the document cannot recreate a deleted
            // attestation.
            expected_version.get_or_insert(stored.version());
        } else {
            attestation.by = Some(caller.clone());
            attestation.evidence = with_note(&name, &attestation.evidence);
            has_renamed = true;
        }
    }
    if has_renamed {
        merge_attestations(items, document, caller);
    }
}

/// Merges attestations that now have the same bundle, type and author, keeping the evidence of all.
fn merge_attestations<T>(items: &mut Vec<T>, document: fn(&mut T) -> &mut Document, caller: &Principal) {
    let mut positions = BTreeMap::new();
    for mut item in std::mem::take(items) {
        let spec = &document(&mut item).spec;
        if let Spec::Attestation(next) = spec {
            let position = *positions.entry(spec.reference(caller)).or_insert(items.len());
            if let Some(Document { spec: Spec::Attestation(first), .. }) = items.get_mut(position).map(document) {
                first.evidence = format!("{}; {}", first.evidence, next.evidence);
                continue;
            }
        }
        items.push(item);
    }
}

fn with_note(name: &Principal, text: &str) -> String {
    if text.is_empty() { format!("on behalf of {name}") } else { format!("on behalf of {name}: {text}") }
}
