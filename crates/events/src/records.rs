//! This node's evidence, shared by ingestion, readers and the controller loop.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use tidegate_fleet::FleetState;
use tidegate_model::Timestamp;
use tidegate_platform::Spawner;
use tidegate_proto::storage::v1::WebhookState;
use tokio::sync::Notify;

use crate::erasures::Erasures;
use crate::fleet_store::FleetStore;
use crate::limits::DIGESTS_MAX;
use crate::log_state::LogState;

/// The state after the last applied entry. A change copies what it shares with readers, so it is published only once per batch.
#[derive(Default)]
pub(crate) struct Writer {
    pub(crate) state: LogState,
    /// Without one, all rows stay in memory.
    pub(crate) store: Option<Arc<FleetStore>>,
}

impl Writer {
    fn has(&self, store: &Arc<FleetStore>) -> bool {
        self.store.as_ref().is_some_and(|own| Arc::ptr_eq(own, store))
    }
}

/// Evidence, registers and webhook states. Readers never wait for an entry to be applied.
#[derive(Default)]
pub struct Records {
    /// What readers see.
    current: Mutex<Arc<LogState>>,
    writer: Mutex<Writer>,
    /// The digests at the latest indexes, oldest first.
    digests: Mutex<VecDeque<(u64, u64)>>,
    changed: Notify,
}

impl Records {
    /// How far a webhook's messages were delivered.
    #[must_use]
    pub fn webhook_state(&self, id: &str) -> Option<WebhookState> {
        self.current().webhooks.get(id).cloned()
    }

    /// The recent erasures.
    #[must_use]
    pub fn erasures(&self) -> Erasures {
        self.current().erasures.clone()
    }

    /// A cheap clone of the event log's evidence.
    #[must_use]
    pub fn replicated(&self) -> FleetState {
        self.current().fleet_state.clone()
    }

    /// Reads the event log's evidence, without a clone.
    pub fn with_replicated<T>(&self, read: impl FnOnce(&FleetState) -> T) -> T {
        read(&self.current().fleet_state)
    }

    /// The time of the last entry.
    #[must_use]
    pub fn log_time(&self) -> Timestamp {
        self.current().log_time
    }

    /// The time of the last entry or, if a gap between entries has ended since `started_at`, when that gap began.
    pub(crate) fn quiet_since(&self, started_at: Timestamp) -> Timestamp {
        let state = self.current();
        state.gap.filter(|(_, ended_at)| *ended_at >= started_at).map_or(state.log_time, |(began_at, _)| began_at)
    }

    fn current(&self) -> Arc<LogState> {
        Arc::clone(&lock(&self.current))
    }

    pub(crate) fn writer(&self) -> MutexGuard<'_, Writer> {
        lock(&self.writer)
    }

    /// Shows the writer's state to readers, unless a read of the fleet store has failed.
    pub(crate) fn publish(&self, writer: &Writer) {
        if writer.state.fleet_state.is_intact() {
            let next = Arc::new(writer.state.clone());
            // Freed without the readers' lock.
            let _previous = std::mem::replace(&mut *lock(&self.current), next);
        }
    }

    pub(crate) fn is_flush_due(&self) -> bool {
        let Writer { state, store } = &*self.writer();
        store.as_ref().is_some_and(|store| store.is_flush_due(state))
    }

    /// The store of the writer's state.
    pub(crate) fn store(&self) -> Option<Arc<FleetStore>> {
        self.writer().store.clone()
    }

    /// Begins to write the changed rows to the fleet store, if that is due. Blocks until the previous write has ended.
    pub(crate) fn start_flush(self: &Arc<Self>, spawner: &dyn Spawner) {
        let Some(store) = self.store().filter(|_| self.is_flush_due()) else { return };
        let write = |records: &Self, store: &Arc<FleetStore>| {
            records.write_sealed(store).inspect_err(|error| records.postpone_flush(error)).is_ok()
        };
        if write(self, &store) {
            self.seal(&store);
            let records = Arc::clone(self);
            spawner.spawn_blocking("fleet store flush", Box::new(move || _ = write(&records, &store)));
        }
    }

    /// Writes the present state to the fleet store, and returns that. Blocks.
    pub(crate) fn flush(&self) -> io::Result<Arc<FleetStore>> {
        let store = self.store().ok_or_else(|| io::Error::other("the event log is not running"))?;
        self.write_sealed(&store)?;
        self.seal(&store);
        self.write_sealed(&store).map(|()| store)
    }

    /// Reports a failed write.
    pub(crate) fn postpone_flush(&self, error: &io::Error) {
        let Writer { state, store } = &*self.writer();
        store.iter().for_each(|store| store.postpone(state, error));
    }

    fn seal(&self, store: &Arc<FleetStore>) {
        store.seal(|| {
            Some(self.writer()).filter(|writer| writer.has(store)).map(|mut writer| store.write_path.seal(&mut writer.state))
        });
    }

    fn write_sealed(&self, store: &Arc<FleetStore>) -> io::Result<()> {
        store.write_sealed(|files| {
            let mut writer = self.writer();
            if writer.has(store) {
                store.write_path.set_written(&mut writer.state, files);
                self.publish(&writer);
            }
        })
    }

    /// Replaces the state and the store that has its rows, and returns the previous store.
    pub(crate) fn install(&self, state: LogState, store: Option<Arc<FleetStore>>) -> Option<Arc<FleetStore>> {
        let mut writer = self.writer();
        let previous = std::mem::replace(&mut *writer, Writer { state, store });
        self.publish(&writer);
        lock(&self.digests).clear();
        previous.store
    }

    /// Whether the state already has the effect of an entry.
    pub(crate) fn has_applied(&self, index: u64) -> bool {
        index < self.writer().state.next_index
    }

    /// Records that the log is applied up to `index`, and remembers the digest of the writer's state, which may be further.
    pub(crate) fn note_applied(&self, index: u64) {
        let (index, digest) = {
            let state = &mut self.writer().state;
            state.next_index = state.next_index.max(index + 1);
            (state.next_index - 1, state.fleet_state.digest())
        };
        let mut digests = lock(&self.digests);
        while digests.back().is_some_and(|(last, _)| *last >= index) {
            digests.pop_back();
        }
        digests.push_back((index, digest));
        if digests.len() > DIGESTS_MAX {
            digests.pop_front();
        }
    }

    pub(crate) fn digests(&self) -> Vec<(u64, u64)> {
        lock(&self.digests).iter().copied().collect()
    }

    /// Wakes the controller loop.
    pub(crate) fn notify_changed(&self) {
        self.changed.notify_one();
    }

    /// Resolves once the evidence has changed since the last call. Supports only one waiter.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic happens under this lock")
}
