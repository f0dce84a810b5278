//! The Raft application of the configuration: the state machine and its compiled snapshot.
//!
//! `tidegate-machine` applies the entries, in log order. This file passes the results to the proposer, to readers
//! ([`SnapshotStore`]) and to the journal ([`JournalWriter`]).

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use tidegate_consensus::{Application, Frozen, InstallError};
use tidegate_distribution::{Batch, Roots};
use tidegate_eligibility::Snapshot;
use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Genesis, State};
use tidegate_model::{CatalogChange, Object, ObjectRef, ProductId};
use tidegate_proto::LogEntry;
use tidegate_proto::types::v1 as types;

use crate::codec::{self, FrozenState};
use crate::journal::{JournalWriter, Rows};
use crate::limits::INLINE_COMPILE_CHANGES_MAX;
use crate::published::{Published, SnapshotStore};
#[cfg(any(test, feature = "testing"))]
use {crate::sabotage::Sabotage, tidegate_platform::Clock};

/// Applies log entries and publishes the resulting state.
pub struct ReplicatedState {
    state: State,
    /// The catalog's hashes at the last publication.
    roots: Roots,
    snapshot: Snapshot,
    snapshots: Arc<SnapshotStore>,
    journal: JournalWriter,
    cluster_id: u128,
    supported_version: u32,
    #[cfg(any(test, feature = "testing"))]
    sabotage: Option<(Sabotage, Arc<dyn Clock>)>,
    /// Whether the snapshot store shares the request table, which makes writes to it copy.
    shares_requests: bool,
    /// Changes since the last publication, in order.
    changes: Vec<CatalogChange>,
    /// The same, by config version.
    batches: Vec<Batch>,
    /// The products that they affect.
    touched: BTreeSet<Option<ProductId>>,
}

impl ReplicatedState {
    /// The state before the first entry.
    #[must_use]
    pub fn new(cluster_id: u128, epoch: u64, journal: JournalWriter) -> Self {
        let state = State::new(Genesis { version_base: 0, epoch, bare_signatures: false });
        let snapshot = Snapshot::of(state.catalog(), state.stamp());
        Self {
            snapshots: Arc::new(SnapshotStore::new(state.clone(), snapshot.clone())),
            roots: Roots::of(state.catalog()),
            state,
            snapshot,
            journal,
            cluster_id,
            supported_version: CLUSTER_VERSION_MAX,
            #[cfg(any(test, feature = "testing"))]
            sabotage: None,
            shares_requests: true,
            changes: Vec::new(),
            batches: Vec::new(),
            touched: BTreeSet::new(),
        }
    }

    /// Simulates another build.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn with_supported_version(self, supported_version: u32) -> Self {
        Self { supported_version, ..self }
    }

    /// Injects a defect. `clock` is this node's clock.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn with_sabotage(self, sabotage: Option<Sabotage>, clock: Arc<dyn Clock>) -> Self {
        Self { sabotage: sabotage.map(|sabotage| (sabotage, clock)), ..self }
    }

    /// Where the state is published.
    #[must_use]
    pub fn snapshots(&self) -> &Arc<SnapshotStore> {
        &self.snapshots
    }

    /// The state after the last entry, published or not.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The journal, for rows that come from no log entry.
    pub fn journal(&mut self) -> &mut JournalWriter {
        &mut self.journal
    }

    /// Must not hold a clone of the previous state, which would force copy-on-write.
    fn apply_command(&mut self, index: u64, entry: &tidegate_model::Entry) -> types::Result {
        if std::mem::take(&mut self.shares_requests) {
            self.snapshots.unshare_requests();
        }
        let applied = tidegate_machine::apply(&mut self.state, index, entry);
        let at = self.state.config_version();
        if !applied.changes.is_empty() {
            self.changes.extend(applied.changes.iter().cloned());
            let replaced = applied.replaced.iter().map(|replaced| &replaced.product);
            let changes = Arc::clone(&applied.changes);
            let batch = Batch::after(at, changes, replaced.clone(), self.state.catalog());
            self.touched.extend(replaced.chain(batch.products()).cloned());
            self.batches.push(batch);
        }
        let result = codec::result_out(&applied.result);
        self.journal.write(Rows::of(applied, at, *self.state.settings()));
        result
    }

    /// Shares the request table with readers until the next entry.
    fn share_requests(&mut self) {
        self.snapshots.share_requests(self.state.applied_index(), self.state.requests().clone());
        self.shares_requests = true;
    }

    /// Fails if the cluster version is newer than this build, which might then misread the state.
    fn check_version(&self, state: &State) -> Result<(), String> {
        let (version, supported) = (state.settings().cluster_version, self.supported_version);
        if version > supported {
            return Err(format!("the cluster is at cluster version {version}, this build supports up to {supported}"));
        }
        Ok(())
    }

    /// Applies an entry, or returns why this build cannot.
    fn try_apply(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, String> {
        let unsupported = |cause: String| format!("this build cannot apply log entry {index}: {cause}");
        match codec::decode_entry(payload) {
            Ok(LogEntry::Operation(operation)) => {
                self.journal.write(Rows::audit_only(tidegate_machine::record_operation(&mut self.state, index, operation)));
                Ok(Bytes::new())
            }
            #[allow(unused_mut, reason = "only sabotage changes the entry")]
            Ok(LogEntry::Command(mut entry)) => {
                #[cfg(any(test, feature = "testing"))]
                if let Some((sabotage, clock)) = &self.sabotage {
                    sabotage.inject(&**clock, &mut self.state, &mut entry);
                }
                let result = self.apply_command(index, &entry);
                self.check_version(&self.state)?;
                Ok(result.encode_to_vec().into())
            }
            Err(error) => {
                let source = std::error::Error::source(&error).map_or_else(String::new, |source| format!(": {source}"));
                Err(unsupported(format!("{error}{source}")))
            }
        }
    }
}

impl Application for ReplicatedState {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        if self.snapshots.poison_reason().is_some() {
            return Bytes::new();
        }
        // Skipping an entry would make this node diverge, so it stops instead.
        self.try_apply(index, payload).map_err(|reason| self.snapshots.poison(reason)).unwrap_or_default()
    }

    fn is_publish_slow(&self) -> bool {
        // A product change may recompile everything in the product.
        let is_of_product = |change: &CatalogChange| {
            matches!(change, CatalogChange::Put(Object::Product(_)) | CatalogChange::Remove(ObjectRef::Product(_)))
        };
        self.changes.len() > INLINE_COMPILE_CHANGES_MAX || self.changes.iter().any(is_of_product)
    }

    fn publish(&mut self, applied_index: u64) {
        if self.snapshots.poison_reason().is_some() {
            return;
        }
        if applied_index > self.state.applied_index() {
            tidegate_machine::skip(&mut self.state, applied_index);
        }
        let changes = std::mem::take(&mut self.changes);
        self.roots.update(self.state.catalog(), &std::mem::take(&mut self.touched));
        let stamp = self.state.stamp();
        self.snapshot = tidegate_eligibility::compile(&self.snapshot, self.state.catalog(), &changes, stamp);
        let (state, snapshot, roots) = (self.state.without_requests(), self.snapshot.clone(), self.roots.clone());
        let mut batches = std::mem::take(&mut self.batches);
        if let Some(last) = batches.last_mut() {
            last.set_roots(roots.clone());
        }
        self.snapshots.publish(Published { state, snapshot, roots }, batches);
        self.share_requests();
        self.journal.reached(applied_index);
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        self.journal.gate_snapshot(FrozenState::new(self.state.clone(), self.cluster_id), self.state.applied_index())
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        let state = codec::read_state(records, self.cluster_id)?;
        if let Err(reason) = self.check_version(&state) {
            self.snapshots.poison(reason);
            return Ok(());
        }
        let snapshot = Snapshot::of(state.catalog(), state.stamp());
        self.journal.snapshot_installed(state.applied_index());
        self.changes.clear();
        self.batches.clear();
        self.touched.clear();
        self.roots = Roots::of(state.catalog());
        let visible = state.without_requests();
        self.snapshots.replace(Published { state: visible, snapshot: snapshot.clone(), roots: self.roots.clone() });
        self.state = state;
        self.snapshot = snapshot;
        self.share_requests();
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use futures_util::FutureExt as _;
    use tidegate_model::{Command, Digest, Entry, Principal, RequestId, Seed, SettingsChange, Timestamp};
    use tidegate_platform::BootTime;
    use tidegate_store::Journal;

    use super::*;
    use crate::journal;

    fn application() -> (ReplicatedState, Arc<SnapshotStore>) {
        let (writer, _reader) = journal::open_inline(Journal::in_memory());
        let application = ReplicatedState::new(1, 1, writer);
        let snapshots = Arc::clone(application.snapshots());
        (application, snapshots)
    }

    fn payload(request_id: &str, command: Command) -> Bytes {
        codec::encode_entry(&Entry {
            proposed_at: Timestamp::from_secs(1_700_000_000),
            principal: Principal::new("anonymous").unwrap(),
            auth_epoch: 0,
            request_id: RequestId::new(request_id).unwrap(),
            seed: Seed([1; 32]),
            command,
        })
    }

    fn product(id: &str) -> Command {
        let product =
            types::Product { id: id.into(), version_scheme: types::VersionScheme::Semver.into(), ..types::Product::default() };
        let document = types::Document { expected_version: None, spec: Some(types::document::Spec::Product(product)) };
        Command::Apply(vec![document.try_into().unwrap()])
    }

    /// The snapshot records of `source`.
    fn records(source: &ReplicatedState) -> impl Iterator<Item = io::Result<Vec<u8>>> {
        let mut records = Vec::new();
        let mut keep = |record: &[u8]| {
            records.push(Ok(record.to_vec()));
            Ok(())
        };
        source.freeze().write(&mut keep).unwrap();
        records.into_iter()
    }

    #[tokio::test]
    async fn only_expensive_batches_are_compiled_off_the_raft_thread() {
        let (mut application, _snapshots) = application();
        assert!(!application.is_publish_slow());
        application.apply(2, &payload("a", product("os")));
        assert!(application.is_publish_slow(), "a product change may recompile all its objects");
        application.publish(2);
        assert!(!application.is_publish_slow());
        application.apply(3, &payload("b", Command::Settings(SettingsChange::default())));
        assert!(!application.is_publish_slow());
        application.changes = vec![
            CatalogChange::Remove(ObjectRef::Hold(tidegate_model::HoldId::new("h").unwrap()));
            INLINE_COMPILE_CHANGES_MAX + 1
        ];
        assert!(application.is_publish_slow(), "a large batch");
    }

    #[tokio::test]
    async fn readers_see_a_batch_when_it_is_published_and_not_before() {
        let (mut application, snapshots) = application();
        application.apply(2, &payload("a", product("os")));
        application.apply(3, &payload("b", Command::Settings(SettingsChange::default())));
        assert_eq!(snapshots.load().state.applied_index(), 0);
        assert!(snapshots.load().snapshot.product("os").is_none());

        application.publish(4);
        let published = snapshots.load();
        assert_eq!((published.state.applied_index(), published.state.config_version()), (4, 2));
        let stamp = published.snapshot.stamp();
        assert_eq!((stamp.applied_index, stamp.config_version), (4, 2));
        assert!(published.snapshot.product("os").is_some());
        assert_eq!(published.snapshot.digest(), published.state.catalog().digest());
        assert_eq!(snapshots.digest_at(2), Some(published.snapshot.digest()));
        let batches = snapshots.recent_since(0).unwrap();
        assert_eq!(batches.iter().map(|batch| batch.config_version).collect::<Vec<_>>(), [2]);
    }

    #[tokio::test]
    async fn the_request_table_is_readable_between_batches() {
        let (mut application, snapshots) = application();
        let (principal, first) = (Principal::new("anonymous").unwrap(), RequestId::new("a").unwrap());
        application.apply(1, &payload("a", product("os")));
        // A reader gets the request table only at the end of the batch.
        let mut waiting = Box::pin(snapshots.load_with_requests());
        assert!((&mut waiting).now_or_never().is_none());
        application.publish(1);
        let complete = waiting.await.unwrap();
        assert!(complete.state.requests().get(&principal, &first).is_some());
        assert_eq!(complete.state.digest(), application.state().digest());
        // Ordinary readers see the size of the table, but hold none of its rows.
        let visible = snapshots.load();
        assert_eq!((visible.state.requests().len(), visible.state.requests().iter().count()), (1, 0));
        assert_eq!(visible.state.digest(), application.state().digest());

        application.apply(2, &payload("b", product("app")));
        assert_eq!(complete.state.requests().len(), 1, "what was shown does not change");
        application.publish(2);
        assert_eq!(snapshots.load_with_requests().await.unwrap().state.requests().iter().count(), 2);

        application.apply(3, &payload("c", product("other")));
        let mut waiting = Box::pin(snapshots.load_with_requests());
        assert!((&mut waiting).now_or_never().is_none());
        snapshots.poison("an entry of another build".to_owned());
        assert!(waiting.await.is_none(), "poisoning wakes waiting readers");
    }

    #[tokio::test]
    async fn an_entry_of_a_newer_build_stops_everything_and_is_not_skipped() {
        let (mut application, snapshots) = application();
        application.apply(1, &payload("a", product("os")));
        application.publish(1);
        // An unknown command decodes as an empty one.
        let mut envelope =
            <tidegate_proto::storage::v1::EntryEnvelope as Message>::decode(&payload("b", product("b"))[..]).unwrap();
        envelope.command = Some(types::Command { op: None });
        assert!(application.apply(2, &envelope.encode_to_vec()).is_empty());
        assert!(application.apply(3, &payload("c", product("c"))).is_empty());
        application.publish(3);

        let reason = snapshots.poison_reason().unwrap();
        assert!(reason.starts_with("this build cannot apply log entry 2: "), "{reason}");
        assert_eq!(snapshots.when_poisoned().await, reason);
        assert_eq!(snapshots.load().state.applied_index(), 1, "nothing after it was applied or shown");
        assert!(snapshots.load().snapshot.product("c").is_none());
    }

    #[tokio::test]
    async fn a_build_older_than_the_cluster_stops_before_it_shows_anything() {
        let refused = "the cluster is at cluster version 1, this build supports up to 0";
        let (mut source, _) = application();
        source.apply(1, &payload("a", product("os")));
        source.publish(1);
        let (target, by_snapshot) = application();
        target.with_supported_version(0).install(&mut records(&source)).unwrap();
        let (target, by_log) = application();
        let mut target = target.with_supported_version(0);
        target.apply(1, &payload("a", product("os")));
        target.publish(1);
        for snapshots in [by_snapshot, by_log] {
            assert_eq!(snapshots.poison_reason().unwrap(), refused);
            assert!(snapshots.load().snapshot.product("os").is_none());
        }
    }

    struct FixedClock(i64);

    impl Clock for FixedClock {
        fn boot(&self) -> BootTime {
            BootTime(std::time::Duration::ZERO)
        }

        fn wall_ms(&self) -> i64 {
            self.0
        }
    }

    /// Applies the same request twice. Returns the state digest and both responses.
    fn apply_twice(sabotage: Option<Sabotage>, wall_ms: i64) -> (Digest, [Bytes; 2]) {
        let (application, _snapshots) = application();
        let mut application = application.with_sabotage(sabotage, Arc::new(FixedClock(wall_ms)));
        let responses = [1, 2].map(|index| application.apply(index, &payload("a", product("os"))));
        (application.state().digest(), responses)
    }

    #[test]
    fn nodes_converge_unless_they_read_their_own_clocks() {
        let states = |sabotage| [1_800_000_000_000, 1_800_000_000_001].map(|wall_ms| apply_twice(sabotage, wall_ms).0);
        let [first, second] = states(None);
        assert_eq!(first, second);
        let [first, second] = states(Some(Sabotage::ApplyReadsClock));
        assert_ne!(first, second);
    }

    #[test]
    fn a_retry_is_deduplicated_unless_its_id_is_ignored() {
        let (_, [first, second]) = apply_twice(None, 0);
        assert_eq!(first, second);
        let (_, [first, second]) = apply_twice(Some(Sabotage::RequestIdIgnored), 0);
        assert_ne!(first, second, "what is there already is not created again");
    }

    #[tokio::test]
    async fn installing_a_snapshot_replaces_the_state_and_recent_changes() {
        let (mut source, _) = application();
        source.apply(1, &payload("a", product("os")));
        source.apply(2, &payload("b", product("app")));
        source.publish(2);

        let (mut target, snapshots) = application();
        target.apply(1, &payload("x", product("other")));
        target.publish(1);
        target.install(&mut records(&source)).unwrap();
        let published = snapshots.load();
        assert_eq!(published.state.digest(), source.state.digest());
        assert_eq!(published.snapshot.digest(), source.snapshot.digest());
        assert!(published.snapshot.product("other").is_none());
        assert!(snapshots.recent_since(1).is_none(), "what led here is not known");
        assert!(snapshots.recent_since(2).unwrap().is_empty());

        let before = snapshots.load().state.digest();
        target.install(&mut std::iter::once(Ok(vec![1, 2, 3]))).unwrap_err();
        assert_eq!(snapshots.load().state.digest(), before, "all or nothing");
    }
}
