//! Adapts a manifest to the object that a cluster already has, so that applying it again undoes no operator's action.

use tidegate_model::{Bundle, BundleState, Document, Object, ObjectKind, Spec};

use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{flag, nested};
use crate::print::map::Map;

/// A parsed manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Desired {
    pub(crate) document: Document,
    pub(crate) on_create: OnCreate,
}

/// The field `on_create`: values that apply only if the object does not exist yet. An export uses it for what stands in for state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OnCreate {
    pub(crate) disabled: Option<bool>,
    pub(crate) required: Option<bool>,
    pub(crate) version_identifies_release: Option<bool>,
}

impl Desired {
    /// The document as written, without `on_create`.
    #[must_use]
    pub fn document(&self) -> &Document {
        &self.document
    }

    /// Whether [`Self::resolve`] needs the stored object.
    #[must_use]
    pub fn depends_on_state(&self) -> bool {
        self.on_create != OnCreate::default() || matches!(self.document.spec, Spec::Bundle(_))
    }

    /// The document to apply, given the object that the cluster has. A recalled bundle stays recalled.
    #[must_use]
    pub fn resolve(self, stored: Option<&Object>) -> Document {
        let Self { mut document, on_create } = self;
        match (&mut document.spec, stored) {
            (Spec::Bundle(bundle), Some(Object::Bundle(stored))) => keep_recall(bundle, &stored.body),
            (Spec::Release(release), None) => {
                release.disabled = on_create.disabled.or(release.disabled);
                release.required = on_create.required.unwrap_or(release.required);
            }
            (Spec::Product(product), None) => {
                product.version_identifies_release = on_create.version_identifies_release.or(product.version_identifies_release);
            }
            _ => {} // Nothing else depends on the stored object.
        }
        document
    }
}

fn keep_recall(bundle: &mut Bundle, stored: &Bundle) {
    if stored.state == BundleState::Recalled {
        bundle.state = BundleState::Recalled;
    }
}

impl OnCreate {
    pub(crate) fn read(kind: ObjectKind, fields: &mut Fields<'_, '_, '_>) -> Self {
        let read = match kind {
            ObjectKind::Release => fields.optional("on_create", nested(Self::read_of_release)),
            ObjectKind::Product => fields.optional("on_create", nested(Self::read_of_product)),
            _ => None, // Other kinds have no such field.
        };
        read.unwrap_or_default()
    }

    fn read_of_release(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        reject_empty(fields, &["disabled", "required"]);
        Some(Self { disabled: fields.optional("disabled", flag), required: fields.optional("required", flag), ..Self::default() })
    }

    fn read_of_product(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        Some(Self { version_identifies_release: fields.optional("version_identifies_release", flag), ..Self::default() })
    }

    pub(crate) fn print(self, map: Map) -> Map {
        let flags = [
            ("disabled", self.disabled),
            ("required", self.required),
            ("version_identifies_release", self.version_identifies_release),
        ];
        let add = |map: Map, (name, value): (&str, Option<bool>)| map.optional(name, value.map(crate::print::Value::Bool));
        map.some_map("on_create", flags.into_iter().fold(Map::default(), add))
    }
}
