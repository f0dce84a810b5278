//! Races around snapshot install and purge (ADR 0002), on one follower with virtual time and a log that the test can stall.
//!
//! Where a test expects `Path::Unguarded` to misbehave, it shows that openraft still has the race.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftLogStorage;
use openraft::{EntryPayload, RaftLogReader};
use tidegate_platform::spawn::Task;
use tidegate_platform::{Platform, Spawner, TokioSpawner};
use tidegate_store::{DataDir, LogWriter};
use tokio::sync::watch;

use super::conformance::{Counter, empty_store};
use super::installer::Installer;
use super::log::RaftLog;
use super::machine::Machine;
use super::snapshot::{Snapshot, SnapshotFiles};
use super::types::{Entry, LogId, Raft, SnapshotMeta, Types, Vote, log_id};
use crate::contacts::Contacts;
use crate::peer::network::Factory;
use crate::peer::peers::Peers;
use crate::peer::route::Identity;
use crate::runtime::Production;
use crate::status::Member;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Path {
    Guarded,
    Unguarded,
}

/// Runs blocking work in place, because virtual time would not wait for a thread.
struct Inline;

impl Spawner for Inline {
    fn spawn(&self, name: &'static str, task: Task) {
        TokioSpawner.spawn(name, task);
    }

    fn spawn_blocking(&self, _name: &'static str, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}

struct Follower {
    raft: Raft<Production, Machine>,
    installer: Installer<Production>,
    log: RaftLog,
    files: SnapshotFiles,
    applied: watch::Receiver<Option<u64>>,
    is_stalled: watch::Sender<bool>,
    _data_dir: DataDir,
}

impl Follower {
    async fn start() -> Self {
        let (data_dir, log, writer, files) = empty_store(Arc::new(Inline));
        let (is_stalled, stalled) = watch::channel(false);
        TokioSpawner.spawn("store-log", Box::pin(drive(writer, stalled)));
        let (machine, applied) = Machine::open(Box::new(Counter(0)), files.clone(), Arc::default()).await.unwrap();
        let Platform { network, spawner, clock, .. } = Platform::system();
        let identity = Identity { cluster_id: 1, epoch: 1, group: 0, me: Member::default() };
        let peers = Peers::new(identity, network, spawner, log.appended(), Arc::new(Contacts::new(clock)));
        let raft = Raft::new(2, Arc::default(), Factory { peers }, log.clone(), machine).await.unwrap();
        Self { installer: Installer::new(raft.clone()), raft, log, files, applied, is_stalled, _data_dir: data_dir }
    }

    /// The leader of `term` sends these entries, which are all of term 1.
    async fn append(&self, term: u64, indexes: Range<u64>, commit: Option<u64>) {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(term, 1),
            prev_log_id: indexes.start.checked_sub(1).map(|index| log_id(1, index)),
            entries: indexes.map(|index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank }).collect(),
            leader_commit: commit.map(|index| log_id(1, index)),
        };
        self.raft.append_entries(request).await.unwrap();
    }

    /// The leader of term 2 sends a snapshot. False if the follower has stopped.
    async fn install(&self, path: Path, snapshot: Snapshot) -> bool {
        let vote = Vote::new_committed(2, 1);
        let response = match path {
            Path::Guarded => self.installer.install(vote, snapshot).await.ok(),
            Path::Unguarded => self.raft.install_full_snapshot(vote, snapshot).await.ok().map(|response| response.vote),
        };
        response == Some(vote)
    }

    async fn applies(&self, index: u64) -> bool {
        completes(self.applied.clone().wait_for(|applied| *applied == Some(index))).await && *self.applied.borrow() == Some(index)
    }
}

async fn drive(writer: LogWriter, mut stalled: watch::Receiver<bool>) {
    let mut writing = pin!(writer.run_inline());
    while stalled.wait_for(|is_stalled| !is_stalled).await.is_ok() {
        tokio::select! {
            biased;
            Ok(()) = stalled.changed() => {}
            ended = &mut writing => return ended.unwrap(),
        }
    }
}

/// Virtual time advances only when no task can run, so a timeout means that the future is blocked.
async fn completes(future: impl Future) -> bool {
    tokio::time::timeout(Duration::from_secs(1), future).await.is_ok()
}

async fn snapshot(last: LogId) -> Snapshot {
    let (_data_dir, _, _, files) = empty_store(Arc::new(Inline));
    let meta = SnapshotMeta { last_log_id: Some(last), ..SnapshotMeta::default() };
    Snapshot { snapshot: files.build(meta.clone(), Arc::default(), Box::new(Counter(0))).await.unwrap(), meta }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_committed_entries_is_acknowledged_only_when_they_are_durable() {
    for path in [Path::Unguarded, Path::Guarded] {
        let follower = Follower::start().await;
        follower.append(2, 0..1, None).await;
        follower.is_stalled.send_replace(true);
        assert!(!completes(follower.append(2, 1..10, Some(9))).await);
        let is_early = completes(follower.install(path, snapshot(log_id(1, 5)).await)).await;
        assert_eq!(is_early, path == Path::Unguarded, "{path:?}");
        follower.is_stalled.send_replace(false);
        assert!(follower.install(path, snapshot(log_id(1, 5)).await).await);
    }
}

#[tokio::test(start_paused = true)]
async fn entries_after_a_snapshot_that_ends_inside_the_log_are_applied() {
    for path in [Path::Unguarded, Path::Guarded] {
        let follower = Follower::start().await;
        follower.append(2, 0..10, None).await;
        // Unguarded, an invariant check of openraft stops a debug build here.
        if follower.install(path, snapshot(log_id(1, 5)).await).await {
            assert!(follower.applies(5).await);
            follower.append(2, 10..10, Some(9)).await;
        }
        assert_eq!(follower.applies(9).await, path == Path::Guarded, "{path:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn snapshots_that_queue_behind_other_commands_are_installed() {
    for (path, yields) in (0..8).flat_map(|yields| [(Path::Unguarded, yields), (Path::Guarded, yields)]) {
        let follower = Follower::start().await;
        follower.append(1, 0..10, None).await;
        let (first, second) = (snapshot(log_id(1, 20)).await, snapshot(log_id(1, 30)).await);
        let installs = async {
            for _ in 0..yields {
                tokio::task::yield_now().await;
            }
            tokio::join!(follower.install(path, first), follower.install(path, second));
        };
        tokio::join!(follower.append(2, 4..4, None), follower.append(2, 8..8, None), follower.append(2, 10..12, None), installs);
        follower.append(2, 31..33, Some(32)).await;
        assert!(follower.applies(32).await, "{path:?} after {yields} yields");
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_stored_only_after_conflicting_entries_are_durably_truncated() {
    let follower = Follower::start().await;
    follower.append(1, 0..10, None).await;
    follower.append(2, 1..1, None).await;
    follower.is_stalled.send_replace(true);
    assert!(!completes(follower.install(Path::Guarded, snapshot(log_id(2, 5)).await)).await);
    assert!(follower.files.store().latest().is_none());
    follower.is_stalled.send_replace(false);
    assert!(follower.applies(5).await);
}

#[tokio::test(start_paused = true)]
async fn replication_reads_nothing_across_a_purge() {
    let follower = Follower::start().await;
    follower.append(1, 0..10, None).await;
    let mut log = follower.log.clone();
    RaftLogStorage::<Types<Production>>::purge(&mut log, log_id(1, 5)).await.unwrap();
    for (start, count) in [(3, 0), (5, 0), (6, 4)] {
        let entries = RaftLogReader::<Types<Production>>::limited_get_log_entries(&mut log, start, 10).await.unwrap();
        assert_eq!(entries.len(), count, "from {start}");
    }
}
