//! The apply rules of each object kind, beyond field validation.

mod attestation;
mod bundle;
mod cohort;
mod device;
mod exclusion;
mod failure;
mod findings;
mod hold;
mod overrides;
mod policy;
pub(super) mod product;
mod release;

use tidegate_model::{Invalid, ObjectRef, ObjectSpec, Spec, StoredBody, each_kind};

use self::findings::Findings;
use super::Item;
use crate::edit::{BumpRevision, Edit};
use crate::rejection::Cause;

/// An immutable field and its rule.
type ImmutableField = (&'static str, &'static str);

/// The rules of one kind.
trait Rules: ObjectSpec<Body: StoredBody> {
    /// The object to store. Omitted fields come from the stored object or the entry.
    fn complete(&self, edit: &Edit, stored: Option<&Self::Body>) -> Self::Body;

    /// Checks references, versions and unsupported features against the state after the apply.
    fn check(&self, _found: &mut Findings<'_>) {}

    /// Rejects changes of immutable fields. Key fields need no rule: they identify another object.
    fn check_change(&self, _edit: &Edit, _before: &Self::Body, _after: &Self::Body) -> Result<(), ImmutableField> {
        Ok(())
    }

    /// Warns of likely mistakes.
    fn warn(&self, _edit: &mut Edit, _name: &ObjectRef) {}

    /// Stores the object. An unchanged one keeps its revision.
    fn put(&self, edit: &mut Edit, seq: u32) {
        let stored = edit.stored::<Self::Body>(&self.target(&edit.author()));
        let body = self.complete(edit, stored.as_ref().map(|stored| &stored.body));
        if stored.is_none_or(|stored| stored.body != body) {
            edit.put_at(body, BumpRevision::Yes, seq);
        }
    }

    /// [`Self::check_change`] of an object that was there before.
    fn check_item(&self, edit: &Edit, item: &Item<'_>) -> Result<(), ImmutableField> {
        let before = item.before.as_ref().and_then(Self::Body::of);
        let after = edit.stored::<Self::Body>(&item.name);
        before.zip(after).map_or(Ok(()), |(before, after)| self.check_change(edit, &before.body, &after.body))
    }
}

pub(super) fn put(edit: &mut Edit, spec: &Spec, seq: u32) {
    each_kind!(Spec, spec, spec => spec.put(edit, seq));
}

/// The reference errors of a spec.
pub(super) fn check(edit: &Edit, spec: &Spec) -> Vec<Invalid> {
    let mut found = Findings { edit, errors: Vec::new() };
    each_kind!(Spec, spec, spec => spec.check(&mut found));
    found.errors
}

pub(super) fn check_change(edit: &Edit, item: &Item<'_>) -> Result<(), Cause> {
    let checked = each_kind!(Spec, item.spec, spec => spec.check_item(edit, item));
    checked.map_err(|(field, rule)| Cause::Immutable { object: item.name.clone(), field: field.to_owned(), rule })
}

pub(super) fn warn(edit: &mut Edit, spec: &Spec, name: &ObjectRef) {
    each_kind!(Spec, spec, spec => spec.warn(edit, name));
}
