//! Bundles.

use tidegate_model::{Bundle, BundleState};

use super::{Findings, ImmutableField, Rules};
use crate::edit::Edit;

impl Rules for Bundle {
    fn complete(&self, _edit: &Edit, _stored: Option<&Self>) -> Self {
        self.clone()
    }

    fn check(&self, found: &mut Findings<'_>) {
        found.product(&self.product);
        found.versions(self, &self.product);
        // Signatures are not verified yet.
        let bare = self.signatures.iter().enumerate().filter(|(_, signature)| signature.signature.is_none());
        for (i, signature) in bare.filter(|_| !found.edit.bare_signatures).collect::<Vec<_>>() {
            let rule = "must have a signature: only rollout tests may omit it";
            found.rule(false, &format!("signatures[{i}].signature"), &signature.key, rule);
        }
    }

    /// Content is immutable. Signatures may change, and the state only advances.
    fn check_change(&self, _edit: &Edit, before: &Self, after: &Self) -> Result<(), ImmutableField> {
        for (field, is_same) in [
            ("product", before.product == after.product),
            ("version", before.version == after.version),
            ("artifacts", before.artifacts == after.artifacts),
            ("requires", before.requires == after.requires),
            ("provides", before.provides == after.provides),
            ("security_epoch", before.security_epoch == after.security_epoch),
        ] {
            if !is_same {
                return Err((field, "of a bundle is immutable: create a new bundle"));
            }
        }
        match (before.state, after.state) {
            (BundleState::Uploading, _) | (_, BundleState::Recalled) | (BundleState::Ready, BundleState::Ready) => Ok(()),
            (BundleState::Ready, BundleState::Uploading)
            | (BundleState::Recalled, BundleState::Uploading | BundleState::Ready) => Err(("recalled", "cannot be undone")),
        }
    }
}
