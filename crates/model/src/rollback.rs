//! The commands for rollbacks. They cannot be part of a batch.

use crate::canonical::Canonical;
use crate::{ProductId, ReleaseId, Span};

/// Withdraws a release, and sends its devices back to an earlier one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// The bad release.
    pub release: ReleaseId,
    /// The release that its devices go back to.
    pub to: ReleaseId,
    /// The other releases that it was planned to withdraw. After a review has stopped them, they no longer follow from the state.
    pub others: Vec<ReleaseId>,
    /// Continues a rollback that was halted because the old version failed too.
    pub acknowledge: bool,
    /// For the rollout and the audit log.
    pub reason: Option<String>,
}

/// How a product's releases are rolled back. The default changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RollbackSettings {
    /// Whether a failed gate rolls the release back.
    pub is_automatic: bool,
    /// Whether it does so even if devices need no credential to report.
    pub trusts_anonymous_reports: bool,
    /// Under review: for how long after a release's current stage opened its default rollback needs no approval.
    pub without_review_for: Span,
}

/// Replaces the settings of a product, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollbackSettingsChange {
    /// The product.
    pub product: ProductId,
    /// Its new settings.
    pub settings: RollbackSettings,
}

impl Canonical for Rollback {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { release, to, others, acknowledge, reason } = self;
        (((release, to), others), (acknowledge, reason)).encode(out);
    }
}

impl Canonical for RollbackSettingsChange {
    fn encode(&self, out: &mut Vec<u8>) {
        let RollbackSettings { is_automatic, trusts_anonymous_reports, without_review_for } = self.settings;
        ((&self.product, is_automatic), (trusts_anonymous_reports, without_review_for)).encode(out);
    }
}
