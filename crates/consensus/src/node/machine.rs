//! Adapts the application to openraft. Each batch is published before its proposers get responses.

use std::collections::BTreeSet;
use std::io;
use std::mem::take;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use tokio::sync::watch;

use super::live_counters::LiveCounters;
use super::snapshot::{Snapshot, SnapshotData, SnapshotFiles};
use super::types::{Entry, LogId, Membership, SnapshotMeta, StoredMembership, Types};
use crate::application::{Application, Frozen, InstallError};
use crate::limits::{APPLY_BATCH_BYTES_MAX, APPLY_BATCH_ENTRIES_MAX, APPLY_INLINE_BYTES_MAX};
use crate::loading::Loading;
use crate::runtime::Runtime;

/// The application and its Raft metadata.
pub(crate) struct Machine {
    /// `None` only during blocking work. The mutex is never locked: it makes the field `Sync`.
    application: Mutex<Option<Box<dyn Application>>>,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Ids that must not be reused.
    pub(crate) retired: Retired,
    files: SnapshotFiles,
    published: watch::Sender<Option<u64>>,
    counters: Arc<LiveCounters>,
}

/// Ids of removed members, according to the applied entries. Clones share the set.
#[derive(Clone, Default)]
pub(crate) struct Retired(Arc<ArcSwap<BTreeSet<u64>>>);

impl Retired {
    pub(crate) fn contains(&self, node: u64) -> bool {
        self.0.load().contains(&node)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.load().len()
    }

    /// Records the members removed by a change. One that an older build added again is no longer retired.
    fn follow(&self, before: &Membership, after: &Membership) {
        let is_member = |id: &u64| after.nodes().any(|(member, _)| member == id);
        let left = before.nodes().map(|(id, _)| *id).filter(|id| !is_member(id));
        let retired: BTreeSet<u64> = self.0.load().iter().copied().chain(left).filter(|id| !is_member(id)).collect();
        self.0.store(Arc::new(retired));
    }
}

/// Why the state machine could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("cannot read the newest snapshot")]
    Read(#[source] io::Error),
    #[error("cannot install the newest snapshot")]
    Install(#[source] InstallError),
}

impl Machine {
    /// Loads the newest snapshot, if there is one, into `application`.
    pub(crate) async fn open(
        application: Box<dyn Application>,
        files: SnapshotFiles,
        counters: Arc<LiveCounters>,
    ) -> Result<(Self, watch::Receiver<Option<u64>>), OpenError> {
        let (published, receiver) = watch::channel(None);
        let mut machine = Self {
            application: Mutex::new(Some(application)),
            applied: None,
            membership: StoredMembership::default(),
            retired: Retired::default(),
            files,
            published,
            counters,
        };
        if let Some((meta, data)) = machine.files.latest().await.map_err(OpenError::Read)? {
            machine.replace(&meta, data).await?;
        }
        Ok((machine, receiver))
    }

    fn application(&mut self) -> &mut dyn Application {
        let slot = self.application.get_mut().expect("this mutex is never locked, so it cannot be poisoned");
        &mut **slot.as_mut().expect("openraft makes one call at a time, and installing puts the application back")
    }

    /// Applies and publishes a batch with `bytes` of payloads, then responds to the proposers.
    async fn apply_batch<Rt: Runtime>(&mut self, batch: Vec<EntryResponder<Types<Rt>>>, bytes: usize) -> io::Result<()> {
        let (entries, responders): (Vec<Entry>, Vec<_>) = batch.into_iter().unzip();
        let loading = Arc::clone(&self.files.loading);
        let work = move |application: &mut dyn Application| {
            let responses = entries.iter().map(|entry| apply_entry(application, entry, &loading)).collect::<io::Result<Vec<_>>>();
            (entries, responses)
        };
        let (entries, responses) =
            if bytes > APPLY_INLINE_BYTES_MAX { self.run_blocking("apply", work).await? } else { work(self.application()) };
        let responses = responses?;
        entries.iter().for_each(|entry| self.record_applied(entry));
        self.publish().await?;
        for (responder, response) in responders.into_iter().zip(responses) {
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn publish(&mut self) -> io::Result<()> {
        let Some(index) = self.applied.map(|id| id.index) else { return Ok(()) };
        if self.application().is_publish_slow() {
            self.run_blocking("publish", move |application| application.publish(index)).await?;
        } else {
            self.application().publish(index);
        }
        self.published.send_replace(Some(index));
        self.counters.batches_published.increment();
        Ok(())
    }

    /// Lends the application to a blocking thread.
    async fn run_blocking<T: Send + 'static>(
        &mut self,
        name: &'static str,
        work: impl FnOnce(&mut dyn Application) -> T + Send + 'static,
    ) -> io::Result<T> {
        let slot = self.application.get_mut().expect("this mutex is never locked, so it cannot be poisoned");
        let mut application = slot.take().expect("openraft makes one call at a time");
        let work = move || {
            let done = work(&mut *application);
            (application, done)
        };
        let (application, done) = self.files.blocking(name, work).await?;
        *self.application.get_mut().expect("this mutex is never locked, so it cannot be poisoned") = Some(application);
        Ok(done)
    }

    fn record_applied(&mut self, entry: &Entry) {
        if let EntryPayload::Membership(membership) = &entry.payload {
            self.retired.follow(self.membership.membership(), membership);
            self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
        }
        self.applied = Some(entry.log_id);
        self.counters.entries_applied.increment();
    }

    /// Installs a snapshot into the application, on a blocking thread.
    async fn replace(&mut self, meta: &SnapshotMeta, data: SnapshotData) -> Result<(), OpenError> {
        let retired = data.retired().map_err(OpenError::Read)?;
        let loading = Arc::clone(&self.files.loading);
        let install = move |application: &mut dyn Application| {
            let records = data.records().map_err(InstallError::Read)?;
            let count = |record: &Vec<u8>| loading.count_record(record.len());
            application.install(&mut records.map(|record| loading.check().and(record).inspect(count)))
        };
        let result = self.run_blocking("install-snapshot", install).await.map_err(OpenError::Read)?;
        result.map_err(OpenError::Install)?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.retired.0.store(Arc::new(retired));
        self.publish().await.map_err(OpenError::Read)
    }
}

/// Returns the response for the entry's proposer. Fails only if the node is stopping.
fn apply_entry(application: &mut dyn Application, entry: &Entry, loading: &Loading) -> io::Result<Bytes> {
    loading.check()?;
    let response = match &entry.payload {
        EntryPayload::Normal(payload) => application.apply(entry.log_id.index, &payload.0),
        EntryPayload::Blank | EntryPayload::Membership(_) => Bytes::new(),
    };
    loading.count_entry(entry.log_id.index);
    Ok(response)
}

/// A frozen state on its way into a snapshot file.
pub(crate) struct Builder {
    frozen: Mutex<Option<Box<dyn Frozen>>>,
    meta: SnapshotMeta,
    retired: Arc<BTreeSet<u64>>,
    files: SnapshotFiles,
    counters: Arc<LiveCounters>,
}

impl<Rt: Runtime> RaftSnapshotBuilder<Types<Rt>> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let frozen = self.frozen.get_mut().expect("this mutex is never locked, so it cannot be poisoned").take();
        let frozen = frozen.ok_or_else(|| io::Error::other("a snapshot is built once"))?;
        let snapshot = self.files.build(self.meta.clone(), Arc::clone(&self.retired), frozen).await?;
        self.counters.snapshots_built.increment();
        Ok(Snapshot { meta: self.meta.clone(), snapshot })
    }
}

impl<Rt: Runtime> RaftStateMachine<Types<Rt>> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types<Rt>>, io::Error>> + Unpin + Send,
    {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            if let EntryPayload::Normal(payload) = &entry.payload {
                bytes += payload.0.len();
            }
            batch.push((entry, responder));
            if batch.len() >= APPLY_BATCH_ENTRIES_MAX || bytes >= APPLY_BATCH_BYTES_MAX {
                self.apply_batch::<Rt>(take(&mut batch), take(&mut bytes)).await?;
                // A node that is catching up must still serve its peers.
                tokio::task::yield_now().await;
            }
        }
        self.apply_batch::<Rt>(batch, bytes).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        let frozen = self.application().freeze();
        let (files, counters, retired) = (self.files.clone(), Arc::clone(&self.counters), self.retired.0.load_full());
        Builder { frozen: Mutex::new(Some(frozen)), meta, retired, files, counters }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        let stored = self.files.persist(snapshot).await?;
        self.replace(meta, stored).await.map_err(io::Error::other)?;
        self.counters.snapshots_installed.increment();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let latest = self.files.latest().await?;
        Ok(latest.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::mpsc;
    use std::thread::{self, ThreadId};

    use futures_util::stream;
    use tidegate_platform::TokioSpawner;

    use super::*;
    use crate::node::conformance::{Counter, empty_store};
    use crate::node::types::{Payload, log_id};
    use crate::runtime::Production;

    /// Reports the thread that applies each index.
    struct ThreadReporter(mpsc::Sender<(u64, ThreadId)>);

    impl Application for ThreadReporter {
        fn apply(&mut self, index: u64, _payload: &[u8]) -> Bytes {
            self.0.send((index, thread::current().id())).unwrap();
            Bytes::new()
        }

        fn publish(&mut self, _applied_index: u64) {}

        fn freeze(&self) -> Box<dyn Frozen> {
            Box::new(Counter(0))
        }

        fn install(&mut self, _records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_large_batch_does_not_occupy_the_raft_thread() {
        let ((_data_dir, _log, _writer, files), (sender, applied)) = (empty_store(Arc::new(TokioSpawner)), mpsc::channel());
        let (mut machine, published) = Machine::open(Box::new(ThreadReporter(sender)), files, Arc::default()).await.unwrap();
        for indexes in [1..=2, 3..=5] {
            let payload = Payload(vec![0; APPLY_INLINE_BYTES_MAX / 2].into());
            let entry = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(payload.clone()) };
            let entries = stream::iter(indexes.map(|index| Ok((entry(index), None))));
            RaftStateMachine::<Types<Production>>::apply(&mut machine, entries).await.unwrap();
        }
        let is_inline: Vec<_> = applied.try_iter().map(|(index, thread)| (index, thread == thread::current().id())).collect();
        assert_eq!(is_inline, [(1, true), (2, true), (3, false), (4, false), (5, false)]);
        assert_eq!(*published.borrow(), Some(5));
    }
}
