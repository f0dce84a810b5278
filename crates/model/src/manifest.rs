//! A manifest: the part of an object that a user has written down. `tidegate-machine` merges it with the stored object.

use std::collections::BTreeSet;

use crate::canonical::{encode_fields, encode_variants};
use crate::{Document, Field, Spec};

/// The desired values of some fields of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The values, with empty ones for the fields that it omits.
    pub document: Document,
    /// The fields that it names. A device's attributes are named one by one, by being in the document, so [`Field::Attributes`]
    /// means "these and no others".
    pub fields: BTreeSet<Field>,
    /// Values that count only if the object does not exist yet.
    pub on_create: OnCreate,
    /// Who wrote it.
    pub manager: Manager,
}

/// Who wrote a manifest, which decides what an omitted field means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manager {
    /// `apply`: an omitted field is reset if an earlier `apply` has set it, and otherwise stays.
    Apply,
    /// An editor that showed the whole object: an omitted field was deleted, and is reset.
    Editor,
}

/// The field `on_create`. An export uses it for what stands in for state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OnCreate {
    /// Of a release.
    pub disabled: Option<bool>,
    /// Of a release.
    pub required: Option<bool>,
    /// Of a product.
    pub version_identifies_release: Option<bool>,
}

impl OnCreate {
    /// Writes its values into the spec of a new object.
    pub fn apply_to(self, spec: &mut Spec) {
        match spec {
            Spec::Release(release) => {
                release.disabled = self.disabled.or(release.disabled);
                release.required = self.required.unwrap_or(release.required);
            }
            Spec::Product(product) => {
                product.version_identifies_release = self.version_identifies_release.or(product.version_identifies_release);
            }
            _ => {} // Other kinds have no such field.
        }
    }
}

/// The fields of an object that the last `apply` named, and that nothing else has changed since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedFields {
    /// Top-level fields.
    pub fields: BTreeSet<Field>,
    /// The names of a device's attributes.
    pub attributes: BTreeSet<String>,
}

encode_fields! {
    Manifest { document, fields, on_create, manager }
    OnCreate { disabled, required, version_identifies_release }
}

encode_variants! { Manager { 1 Apply, 2 Editor } }
