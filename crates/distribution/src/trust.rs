//! Sends product guards along a follow stream. They precede the probe response of the same state, so a revocation is as fresh as the
//! catalog.

use tidegate_eligibility::Stamp;
use tidegate_model::TrustTable;
use tidegate_proto::Malformed;
use tidegate_proto::edge::v1::TrustUpdate;
use tidegate_proto::types::v1::GuardedProduct;

use crate::scope::Scope;
use crate::stamp::encode_stamp;

/// The guards of one epoch. Within it, rows are never removed and their revisions only grow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guards {
    /// The cluster.
    pub cluster_id: u128,
    /// The epoch.
    pub epoch: u64,
    /// By product.
    pub products: TrustTable,
}

impl Guards {
    /// The messages that bring a follower from `sent` to these guards; none if nothing has changed.
    #[must_use]
    pub fn updates(&self, sent: Option<&Self>, scope: &Scope) -> Vec<TrustUpdate> {
        let sent = sent.filter(|sent| sent.epoch == self.epoch).map(|sent| &sent.products);
        if sent.is_some_and(|sent| sent.ptr_eq(&self.products)) {
            return Vec::new();
        }
        let changed = self.products.iter().filter(|(product, trust)| {
            scope.admits(Some(product))
                && sent.and_then(|sent| sent.get(*product)).is_none_or(|old| old.revision != trust.revision)
        });
        let mut updates: Vec<_> = changed
            .map(|(product, trust)| TrustUpdate { product: Some(GuardedProduct::new(product, trust)), stamp: None })
            .collect();
        let stamp = Some(encode_stamp(self.cluster_id, Stamp { epoch: self.epoch, ..Stamp::default() }));
        updates.extend((sent.is_none() || !updates.is_empty()).then_some(TrustUpdate { product: None, stamp }));
        updates
    }

    /// Collects a message in `pending`, and returns the update when it is complete.
    ///
    /// # Errors
    /// The message is invalid.
    pub fn collect(pending: &mut TrustTable, update: TrustUpdate) -> Result<Option<Self>, Malformed> {
        pending.extend(update.product.map(GuardedProduct::into_row).transpose()?);
        Ok(update.stamp.map(|stamp| Self {
            cluster_id: stamp.cluster_id[..].try_into().map_or(0, u128::from_be_bytes),
            epoch: stamp.epoch,
            products: std::mem::take(pending),
        }))
    }

    /// These guards after an update. An upstream that lags cannot undo a revocation.
    #[must_use]
    pub fn merged(&self, update: Self) -> Self {
        if update.cluster_id != self.cluster_id || update.epoch > self.epoch {
            return update;
        }
        let mut merged = self.clone();
        merged.products.extend(update.products.into_iter().filter(|(product, new)| {
            update.epoch == self.epoch && self.products.get(product).is_none_or(|old| old.revision < new.revision)
        }));
        merged
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tidegate_model::{IdentityMode, ProductId, ProductTrust};

    use super::*;

    fn guards(epoch: u64, revision: u64) -> Guards {
        let trust = Arc::new(ProductTrust { revision, identity: IdentityMode::Reports, ..ProductTrust::default() });
        Guards { cluster_id: 7, epoch, products: TrustTable::unit(ProductId::new("os").unwrap(), trust) }
    }

    #[test]
    fn only_a_newer_revision_or_epoch_replaces_guards() {
        let current = guards(2, 5);
        for (update, is_taken) in [(guards(2, 6), true), (guards(3, 1), true), (guards(2, 4), false), (guards(1, 9), false)] {
            assert_eq!(&current.merged(update.clone()), if is_taken { &update } else { &current });
        }
    }

    #[test]
    fn a_follower_gets_the_guards_of_only_its_own_products() {
        let (current, all, other) = (guards(1, 5), Scope::default(), Scope::of([ProductId::new("app").unwrap()].into()));
        assert_eq!([&all, &other].map(|scope| current.updates(Some(&guards(1, 4)), scope).len()), [2, 0]);
    }
}
