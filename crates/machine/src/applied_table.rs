//! Which fields of each object `apply` has set, so that a later manifest resets those that it omits, and no others.

use std::sync::Arc;

use imbl::OrdMap;
use tidegate_model::{AppliedFields, Object, ObjectRef, Spec};

/// The [`AppliedFields`] of all objects that have any. It is outside the catalog, because no decision reads it, and a change of it
/// alone is no new revision. A clone is O(1).
#[derive(Clone, Debug, Default)]
pub struct AppliedTable {
    rows: OrdMap<ObjectRef, Arc<AppliedFields>>,
    /// The latest row. The devices of an inventory have equal ones, which share it.
    latest: Option<Arc<AppliedFields>>,
}

impl AppliedTable {
    /// The row of an object; `None` if `apply` has set none of its fields.
    #[must_use]
    pub fn get(&self, object: &ObjectRef) -> Option<&AppliedFields> {
        self.rows.get(object).map(Arc::as_ref)
    }

    /// All rows, by object.
    pub fn iter(&self) -> impl Iterator<Item = (&ObjectRef, &AppliedFields)> {
        self.rows.iter().map(|(object, fields)| (object, fields.as_ref()))
    }

    /// Replaces the row of an object.
    pub fn set(&mut self, object: &ObjectRef, fields: AppliedFields) {
        if fields == AppliedFields::default() {
            self.rows.remove(object);
        } else if self.get(object) != Some(&fields) {
            self.latest.take_if(|latest| **latest != fields);
            self.rows.insert(object.clone(), Arc::clone(self.latest.get_or_insert_with(|| Arc::new(fields))));
        }
    }

    /// Records a write. Another writer that changes a field takes its ownership from `apply`.
    pub(crate) fn note_write(&mut self, object: &ObjectRef, before: Option<&Object>, after: Option<&Object>) {
        let Some(applied) = self.get(object) else { return };
        let Some((old, new)) = before.zip(after).map(|(before, after)| (before.wanted(), after.wanted())) else {
            return self.set(object, AppliedFields::default());
        };
        if old == new {
            return;
        }
        let mut left = applied.clone();
        left.fields.retain(|field| !old.differs_in(&new, *field));
        if let (Spec::Device(old), Spec::Device(new)) = (&old, &new) {
            left.attributes.retain(|name| old.attributes.get(name) == new.attributes.get(name));
        }
        self.set(object, left);
    }
}
