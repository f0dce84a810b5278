//! Watches: catalog changes in order, without gaps, resumable on any node.

use std::collections::BTreeSet;

use tidegate_distribution::Batch;
use tidegate_model::{CatalogChange, ObjectKind, ProductId};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::convert::object_kind;
use tidegate_replica::{ChangeFeed, Published, RequestError, Result, codec};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::id;
use crate::limits::{WATCH_BUFFER_MAX, WATCH_CHANGES_MAX};
use crate::stream::{ResponseStream, Responses, spawn_stream};

impl Admin {
    /// Streams the changes after a config version.
    pub async fn watch(&self, caller: &Caller, request: admin::WatchRequest) -> Result<ResponseStream<admin::WatchResponse>> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let filter = WatchFilter::new(caller, &request)?;
        let slot = node.replica.watcher_slot()?;
        let published = node.replica.read_local()?;
        let epoch = published.state.epoch();
        if request.epoch != 0 && request.epoch != epoch {
            let floor = published.state.config_version();
            return Err(RequestError::Compacted { from: request.from_config_version, floor });
        }
        let from = match request.from_config_version {
            0 => published.state.config_version(),
            from => from,
        };
        let mut cursor = Cursor { feed: node.replica.changes.clone(), epoch, at: from };
        Ok(spawn_stream(&*node.replica.platform.spawner, "watch", WATCH_BUFFER_MAX, move |responses| async move {
            let _slot = slot;
            follow(&mut cursor, &filter, &responses).await
        }))
    }
}

/// Selects the changes of one watch.
struct WatchFilter {
    kinds: BTreeSet<ObjectKind>,
    product: Option<ProductId>,
    caller: Caller,
}

impl WatchFilter {
    fn new(caller: &Caller, request: &admin::WatchRequest) -> Result<Self> {
        request.product.iter().try_for_each(|product| caller.require(Some(product)))?;
        let kinds = request.kinds.iter().map(|kind| object_kind(*kind)).collect::<Result<_, _>>();
        let product = request.product.as_deref().map(|text| id("product", text, ProductId::new)).transpose()?;
        Ok(Self { kinds: kinds.map_err(codec::malformed)?, product, caller: caller.clone() })
    }

    /// The product of a deleted object may be unknown. Such a change is sent rather than missed.
    fn matches(&self, published: &Published, change: &CatalogChange, known: Option<Option<&ProductId>>) -> bool {
        let is_visible = match (known, change) {
            (Some(product), _) => self.caller.sees(product),
            (None, CatalogChange::Put(object)) => {
                object.owner().is_none()
                    || self.caller.terms.covers(published.state.catalog().product_of(object).as_ref().map(ProductId::as_str))
            }
            (None, CatalogChange::Remove(name)) => self.caller.sees(published.state.catalog().product_named(name).as_ref()),
        };
        let reference = change.reference();
        let is_kind = self.kinds.is_empty() || self.kinds.contains(&reference.kind());
        let product = published.state.catalog().product_named(&reference);
        is_visible && is_kind && (self.product.is_none() || product.is_none() || product == self.product)
    }
}

async fn follow(cursor: &mut Cursor, filter: &WatchFilter, sender: &Responses<admin::WatchResponse>) -> Result<()> {
    let epoch = cursor.epoch;
    let begin = admin::WatchResponse { epoch, config_version: cursor.at, ..admin::WatchResponse::default() };
    sender.send(begin).await.map_err(|_| cursor.too_slow())?;
    loop {
        for batch in cursor.next().await? {
            let published = cursor.feed.snapshots.load();
            let changes: Vec<_> = batch
                .with_products()
                .filter(|(change, known)| filter.matches(&published, change, *known))
                .map(|(change, _)| change.into())
                .collect();
            let count = changes.len().div_ceil(WATCH_CHANGES_MAX);
            for (number, part) in changes.chunks(WATCH_CHANGES_MAX).enumerate() {
                let is_partial = number + 1 < count;
                let config_version = batch.config_version;
                let message = admin::WatchResponse { epoch, config_version, changes: part.to_vec(), is_partial };
                sender.send(message).await.map_err(|_| cursor.too_slow())?;
            }
        }
    }
}

/// A position in this node's changes.
struct Cursor {
    feed: ChangeFeed,
    epoch: u64,
    /// The last config version returned.
    at: u64,
}

impl Cursor {
    /// Waits for the next changes. Fails if they are compacted or the node has stopped serving.
    async fn next(&mut self) -> Result<Vec<Batch>> {
        let mut versions = self.feed.snapshots.versions();
        loop {
            let (epoch, config_version) = *versions.borrow_and_update();
            if epoch != self.epoch || !self.feed.snapshots.is_servable() {
                return Err(RequestError::Compacted { from: self.at, floor: config_version });
            }
            let batches = self.feed.since(self.at).await?;
            if let Some(last) = batches.last() {
                self.at = last.config_version;
                return Ok(batches);
            }
            if versions.changed().await.is_err() {
                return Err(RequestError::NotReady);
            }
        }
    }

    fn too_slow(&self) -> RequestError {
        RequestError::Compacted { from: self.at, floor: self.feed.snapshots.load().state.config_version() }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use futures_util::StreamExt as _;
    use std::sync::Arc;
    use tidegate_eligibility::Snapshot;
    use tidegate_machine::{Genesis, State};
    use tidegate_model::ObjectRef;
    use tidegate_platform::TokioSpawner;
    use tidegate_replica::{SnapshotStore, journal};
    use tidegate_store::Journal;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stalled_watcher_gets_its_buffer_and_then_compacted() {
        let (_, journal) = journal::open_inline(Journal::in_memory());
        let state = State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: false });
        let caller = Caller::identify(&state, None, state.log_time()).unwrap();
        let snapshots = Arc::new(SnapshotStore::new(state, Snapshot::empty()));
        let change = CatalogChange::Remove(ObjectRef::Product(ProductId::new("os").unwrap()));
        let batches = (1..20).map(|config_version| Batch::bare(config_version, Arc::new([change.clone()])));
        snapshots.publish(Published::clone(&snapshots.load()), batches.collect());
        let mut cursor = Cursor { feed: ChangeFeed { snapshots, journal, spawner: Arc::new(TokioSpawner) }, epoch: 1, at: 0 };
        let (slot, released) = tokio::sync::oneshot::channel::<()>();
        let started = tokio::time::Instant::now();
        let stream = spawn_stream(&TokioSpawner, "watch", 4, move |responses| async move {
            let _slot = slot;
            follow(&mut cursor, &WatchFilter { kinds: BTreeSet::new(), product: None, caller }, &responses).await
        });

        released.await.unwrap_err();
        assert_eq!(started.elapsed(), crate::limits::STREAM_STALL_TIMEOUT);
        let items = stream.map(|item| item.map(|response| response.config_version).map_err(|error| error.code().to_owned()));
        assert_eq!(items.collect::<Vec<_>>().await, [Ok(0), Ok(1), Ok(2), Ok(3), Err("COMPACTED".to_owned())]);
    }
}
