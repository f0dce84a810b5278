//! Merges manifests with the stored objects, as Kubernetes' server-side apply does.
//!
//! A field that a manifest names gets its value. One that it omits returns to its default if `apply` has set it, and otherwise stays.
//! Lists and maps count as one field, except for a device's attributes.

use tidegate_model::{
    Access, AppliedFields, BundleState, Cohort, Device, Document, Field, Manager, Manifest, ObjectRef, Product, Spec, Timestamp,
};

use super::Origin;
use crate::edit::Edit;
use crate::rejection::Cause;

pub(in crate::commands) fn execute(edit: &mut Edit, manifests: &[Manifest]) -> Result<(), Cause> {
    let names: Vec<ObjectRef> = manifests.iter().map(|manifest| manifest.document.spec.reference(&edit.author())).collect();
    let mut documents: Vec<Document> = manifests.iter().zip(&names).map(|(manifest, name)| merge(edit, manifest, name)).collect();
    let cohorts = manifests.iter().zip(&documents).filter_map(|(manifest, merged)| implied_cohort(manifest, &merged.spec));
    let is_missing = |cohort: &Spec| {
        let name = cohort.reference(&edit.author());
        edit.get(&name).is_none() && !names.contains(&name)
    };
    let missing: Vec<Spec> = cohorts.filter(is_missing).collect();
    documents.extend(missing.into_iter().map(|spec| Document { spec, expected_version: None }));
    super::write(edit, &documents, Origin::Manifests)?;
    for (manifest, name) in manifests.iter().zip(&names) {
        // A later document may have replaced a draft.
        if manifest.manager == Manager::Apply && edit.get(name).is_some() {
            edit.applied.set(name, named_by(manifest));
        }
    }
    Ok(())
}

/// The whole object that a manifest asks for.
fn merge(edit: &Edit, manifest: &Manifest, name: &ObjectRef) -> Document {
    let (mut document, is_omitted) = (manifest.document.clone(), |field| !manifest.fields.contains(&field));
    let spec = &mut document.spec;
    // The defaults of all other kinds are the empty values that the document has.
    if let ObjectRef::Product(id) = name {
        let [empty, defaults] = [Product::new, Product::with_defaults].map(|product| Spec::Product(product(id.clone())));
        spec.copy_fields(&defaults, |field| is_omitted(field) && defaults.differs_in(&empty, field));
    }
    let Some(stored) = edit.get(name).map(|object| object.wanted()) else {
        manifest.on_create.apply_to(spec);
        return document;
    };
    if manifest.manager == Manager::Apply {
        let none = AppliedFields::default();
        let applied = edit.applied.get(name).unwrap_or(&none);
        spec.copy_fields(&stored, |field| field != Field::Attributes && is_omitted(field) && !applied.fields.contains(&field));
        if let (Spec::Device(device), Spec::Device(stored), true) = (&mut *spec, &stored, is_omitted(Field::Attributes)) {
            keep_attributes(device, stored, applied);
        }
    }
    finish(spec, &stored, is_omitted, edit.now);
    document
}

/// Adds the stored attributes that something else than `apply` has set, unless the manifest names them.
fn keep_attributes(device: &mut Device, stored: &Device, applied: &AppliedFields) {
    let kept = stored.attributes.iter().filter(|(name, _)| !applied.attributes.contains(*name));
    device.attributes = kept.chain(device.attributes.iter()).map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
}

/// Spells out the defaults of the fields whose absence in a whole spec means "unchanged", and keeps a bundle's state from going back.
fn finish(spec: &mut Spec, stored: &Spec, is_omitted: impl Fn(Field) -> bool, now: Timestamp) {
    let begun = |start: Option<Timestamp>| start.map(|start| start.min(now));
    match (spec, stored) {
        (Spec::Product(product), Spec::Product(stored)) => {
            let default = stored.version_identifies_release.map(|_| true);
            product.version_identifies_release = product.version_identifies_release.or(default);
            let chosen = product.access.filter(|access| *access != Access::PublicByDefault);
            product.access = chosen.or(stored.access.map(|_| Access::Private));
        }
        // Only `disabled: false` enables a release, and a copy that does not name the field follows its origin.
        (Spec::Release(release), _) if is_omitted(Field::Disabled) => release.disabled = None,
        (Spec::Hold(hold), Spec::Hold(stored)) => hold.from = hold.from.or(begun(stored.from)),
        (Spec::Override(pin), Spec::Override(stored)) => pin.starts_at = pin.starts_at.or(begun(stored.starts_at)),
        // Only a manifest that names the files completes an upload, because the node checks those that it names.
        (Spec::Bundle(bundle), Spec::Bundle(stored))
            if bundle.state != BundleState::Recalled
                && (stored.state == BundleState::Recalled || is_omitted(Field::Artifacts)) =>
        {
            bundle.state = stored.state;
        }
        _ => {} // The other kinds have no such field.
    }
}

/// The default cohort of a product whose manifest does not name one.
fn implied_cohort(manifest: &Manifest, merged: &Spec) -> Option<Spec> {
    let Spec::Product(product) = merged else { return None };
    let id = product.default_cohort.clone().filter(|_| !manifest.fields.contains(&Field::DefaultCohort))?;
    Some(Spec::Cohort(Cohort::new(id, product.id.clone())))
}

fn named_by(manifest: &Manifest) -> AppliedFields {
    let device = if let Spec::Device(device) = &manifest.document.spec { Some(device) } else { None };
    AppliedFields {
        fields: manifest.fields.iter().copied().filter(|field| *field != Field::Attributes).collect(),
        attributes: device.iter().flat_map(|device| device.attributes.iter()).map(|(name, _)| name.to_owned()).collect(),
    }
}
