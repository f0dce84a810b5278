//! Signs and renews the TUF snapshot and timestamp of each product.

use std::sync::Arc;
use std::time::Duration;

use tidegate_model::{MetadataUpdate, OnlineMetadata, ProductChange, ProductId, Repository, TrustChange};
use tidegate_platform::Backoff;
use tidegate_replica::{ErrorClass, Replica, RequestError, Result};
use tidegate_tuf::{Key, Online, Root, Targets, is_renewal_due};

/// The interval between passes, which grows while renewals fail.
const POLL_INTERVAL: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(60));

/// The online metadata after version `previous`.
pub(crate) async fn sign(replica: &Replica, root: &Root, targets: &Targets, previous: u64) -> Result<OnlineMetadata> {
    let mut online = Online::new(root, targets.version, previous, replica.decision_time());
    for draft in &mut online.drafts {
        let keys: Vec<_> = draft.keys.iter().filter_map(Key::ed25519).collect();
        if !replica.sign(keys.into_iter(), &draft.message).await.is_some_and(|(_, signature)| draft.add_signature(&signature)) {
            return Err(refused("root.json lists the key of no running node; run `tidegate trust rotate` to add their keys"));
        }
    }
    Ok(online.finish())
}

pub(crate) fn refused(cause: impl ToString) -> RequestError {
    RequestError::Relayed { code: "UNSIGNED".to_owned(), message: cause.to_string(), class: ErrorClass::FailedPrecondition }
}

/// On the leader: renews metadata that is a day old, or that a restore has brought back. Devices may have seen later versions of that.
pub(crate) async fn renew_metadata(replica: Arc<Replica>) {
    let mut interval = POLL_INTERVAL;
    loop {
        let (products, base) = {
            let state = &replica.snapshots.peek().state;
            (state.trust().products.clone(), state.genesis().version_base)
        };
        let mut has_failed = false;
        for (product, trust) in products {
            let task = format!("renew the TUF timestamp of product {product}");
            let is_due =
                |repository: &&Repository| trust.revision < base || is_renewal_due(&repository.online, replica.decision_time());
            let result = match trust.repository.as_ref().filter(is_due).filter(|_| replica.is_leader() && replica.is_fresh()) {
                Some(repository) => renew(&replica, &product, repository).await,
                None => Ok(()),
            };
            has_failed |= replica.report_task(&task, result).is_none();
        }
        if !has_failed {
            interval.reset();
        }
        tokio::time::sleep(interval.next_delay()).await;
    }
}

async fn renew(replica: &Replica, product: &ProductId, repository: &Repository) -> Result<()> {
    let (root, expected_version) = (Root::verify(&repository.roots).map_err(refused)?, repository.online.version);
    let targets = Targets::verify(&root, product.as_str(), &repository.targets.json).map_err(refused)?;
    let update = MetadataUpdate {
        expected_version,
        roots: Vec::new(),
        targets: None,
        online: sign(replica, &root, &targets, expected_version).await?,
    };
    replica.write_as_node(TrustChange::Product { product: product.clone(), change: ProductChange::Metadata(update) }).await
}
