//! The commands that delete published releases. They need cluster version 8, and cannot be part of a batch.

use crate::canonical::Canonical;
use crate::{ProductId, ReleaseId, Span};

/// Deletes published releases with their policies and bundles, and the holds and attestations of those.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PruneReleases {
    /// Their product.
    pub product: ProductId,
    /// It is refused if any of them is still needed.
    pub releases: Vec<ReleaseId>,
}

/// Which releases stay although nothing needs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionRule {
    /// So many of the newest of each cohort.
    pub keep: u32,
    /// Those that were published within this time.
    pub min_age: Span,
}

/// Sets the rule by which the cluster prunes a product's releases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetentionChange {
    /// The product.
    pub product: ProductId,
    /// Without one, nothing is deleted automatically.
    pub rule: Option<RetentionRule>,
}

impl Default for RetentionRule {
    fn default() -> Self {
        Self { keep: 10, min_age: Span::ZERO }
    }
}

impl Canonical for PruneReleases {
    fn encode(&self, out: &mut Vec<u8>) {
        (&self.product, &self.releases).encode(out);
    }
}

impl Canonical for RetentionChange {
    fn encode(&self, out: &mut Vec<u8>) {
        (&self.product, self.rule.map(|RetentionRule { keep, min_age }| (keep, min_age))).encode(out);
    }
}
