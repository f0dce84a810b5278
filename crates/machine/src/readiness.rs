//! Checks that a bundle can be published: uploaded, not recalled, signed and attested.

use tidegate_model::{AttestationKind, BundleId, BundleState, Object, ObjectRef};

use crate::edit::Edit;
use crate::rejection::{Cause, Code};

/// Refuses with the first of NOT_AVAILABLE, RECALLED, UNSIGNED, NOT_ATTESTED that applies.
pub(crate) fn check(edit: &Edit, subject: &ObjectRef, bundle: &BundleId) -> Result<(), Cause> {
    let refuse = |code, rule: String| Err(Cause::guard(code, subject.clone(), rule));
    let Some(stored) = edit.bundle(bundle) else {
        return refuse(Code::NotAvailable, format!("bundle {bundle} does not exist"));
    };
    match stored.body.state {
        BundleState::Ready => {}
        BundleState::Uploading => return refuse(Code::NotAvailable, format!("bundle {bundle} is still being uploaded")),
        BundleState::Recalled => return refuse(Code::Recalled, format!("bundle {bundle} is recalled")),
    }
    let Some(product) = edit.product(&stored.body.product) else { return Ok(()) };
    if !stored.body.is_signed(&product.body.trusted_keys) {
        return refuse(
            Code::Unsigned,
            format!(
                "bundle {bundle} has no signature by a trusted key that can be verified; replace trusted_keys with `tidegate trust init`"
            ),
        );
    }
    require_signed(edit, subject, bundle)?;
    match product.body.attestations().find(|kind| !is_attested(edit, bundle, kind)) {
        Some(kind) => refuse(Code::NotAttested, format!("bundle {bundle} has no attestation {kind}")),
        None => Ok(()),
    }
}

/// Fails if the edit links a release, or points an override, to a bundle that its product's repository does not list.
pub(crate) fn check_new_uses(edit: &Edit) -> Result<(), Cause> {
    if edit.trust.products.is_empty() {
        return Ok(());
    }
    let offered = |object: Option<&Object>| match object? {
        Object::Release(release) => release.body.linked.then(|| release.body.bundle.clone()),
        Object::Override(stored) => Some(stored.body.bundle.clone()),
        _ => None, // No other kind offers a bundle.
    };
    edit.changed().try_for_each(|(name, before, after)| match offered(after) {
        Some(bundle) if offered(before).as_ref() != Some(&bundle) => require_signed(edit, name, &bundle),
        Some(_) | None => Ok(()),
    })
}

fn require_signed(edit: &Edit, subject: &ObjectRef, id: &BundleId) -> Result<(), Cause> {
    let unsigned = edit.bundle(id).and_then(|bundle| {
        let repository = edit.trust.products.get(&bundle.body.product)?.repository.as_ref()?;
        Some(repository.unsigned_file(&bundle.body)?.name.clone())
    });
    let Some(file) = unsigned else { return Ok(()) };
    let rule = format!(
        "file {file} of bundle {id} is not signed; repeat the `deploy` or `release` with --sign KEYS, or run `tidegate bundle sign`"
    );
    Err(Cause::guard(Code::Unsigned, subject.clone(), rule))
}

fn is_attested(edit: &Edit, bundle: &BundleId, wanted: &AttestationKind) -> bool {
    edit.index()
        .users(&ObjectRef::Bundle(bundle.clone()))
        .any(|user| matches!(user, ObjectRef::Attestation(_, kind, _) if kind == wanted))
}
