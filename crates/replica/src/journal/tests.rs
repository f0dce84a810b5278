//! The journal as readers see it, including after gaps and disk failures.
#![allow(clippy::unwrap_used, reason = "tests")]

mod releases;

use tidegate_machine::{Genesis, State};
use tidegate_model::{
    Cohort, CohortId, Command, Delete, Document, Entry, Principal, ProductId, RequestId, Seed, SettingsChange, Spec, Timestamp,
};
use tidegate_platform::TokioSpawner;
use tidegate_store::journal::flaky::{DiskMode, FlakyDisk};

use super::*;

/// A state machine that produces rows.
struct Log {
    state: State,
    index: u64,
}

impl Log {
    fn new() -> Self {
        let genesis = Genesis { version_base: 0, epoch: 1, bare_signatures: false };
        Self { state: State::new(genesis), index: 0 }
    }

    fn rows(&mut self, command: Command) -> Rows {
        self.index += 1;
        let is_step = matches!(command, Command::ControllerStep(_));
        let entry = Entry {
            proposed_at: Timestamp::from_secs(1_700_000_000),
            principal: Principal::new(if is_step { tidegate_machine::settings::CONTROLLER } else { "anonymous" }).unwrap(),
            auth_epoch: 0,
            request_id: RequestId::new(&format!("q{}", self.index)).unwrap(),
            seed: Seed([7; 32]),
            command,
        };
        let applied = tidegate_machine::apply(&mut self.state, self.index, &entry);
        assert!(applied.result.is_ok(), "{:?}", applied.result);
        Rows::of(applied, self.state.config_version(), *self.state.settings())
    }
}

fn product() -> Document {
    let product = tidegate_proto::types::v1::Product {
        id: "os".to_owned(),
        version_scheme: tidegate_proto::types::v1::VersionScheme::Semver.into(),
        ..Default::default()
    };
    Document { spec: Spec::Product(product.try_into().unwrap()), expected_version: None }
}

fn cohort_ref() -> ObjectRef {
    ObjectRef::Cohort(ProductId::new("os").unwrap(), CohortId::new("stable").unwrap())
}

fn cohort(salt: u8) -> Document {
    let cohort = Cohort {
        fixed_salt: Some(tidegate_model::Salt([salt; 16])),
        ..Cohort::new(CohortId::new("stable").unwrap(), ProductId::new("os").unwrap())
    };
    Document { spec: Spec::Cohort(cohort), expected_version: None }
}

/// Creates a product and three revisions of a cohort, then deletes and recreates the cohort.
fn entries() -> Vec<Rows> {
    let mut log = Log::new();
    let mut rows = vec![log.rows(Command::Apply(vec![product()]))];
    rows.extend((1..=3).map(|salt| log.rows(Command::Apply(vec![cohort(salt)]))));
    rows.push(log.rows(Command::Delete(Delete { object: cohort_ref(), expected_version: None })));
    rows.push(log.rows(Command::Apply(vec![cohort(9)])));
    rows
}

fn journal(journal: Journal) -> (JournalWriter, JournalReader) {
    open(journal, &TokioSpawner)
}

const WAIT: Duration = Duration::from_secs(20);

fn versions(journal: &JournalReader) -> Vec<(u64, u64)> {
    journal.history(&cohort_ref(), None, 100).unwrap().iter().map(|row| (row.index, row.version)).collect()
}

#[tokio::test]
async fn history_and_audit_are_newest_first_and_survive_deletion() {
    let (mut writer, journal) = journal(Journal::in_memory());
    for rows in entries() {
        writer.write(rows);
    }
    journal.wait_for(6, WAIT).await.unwrap();
    assert_eq!(versions(&journal), [(6, 1), (5, 3), (4, 3), (3, 2), (2, 1)]);
    assert_eq!(journal.history(&cohort_ref(), Some(4), 1).unwrap()[0].index, 3);
    let audit: Vec<u64> = journal.audit(None, 3).unwrap().iter().map(|row| row.index).collect();
    assert_eq!(audit, [6, 5, 4]);
    assert_eq!(journal.audit(Some(2), 9).unwrap().len(), 1);
    assert_eq!(journal.audit(Some(0), 9).unwrap().len(), 0);
}

#[tokio::test]
async fn history_retention_follows_the_cluster_settings() {
    let (mut writer, journal) = open_inline(Journal::in_memory());
    let mut log = Log::new();
    let keep = |count| Command::Settings(SettingsChange { history_versions_max: Some(count), ..SettingsChange::default() });
    writer.write(log.rows(Command::Apply(vec![product()])));
    (1..=5).for_each(|salt| writer.write(log.rows(Command::Apply(vec![cohort(salt)]))));
    assert_eq!(versions(&journal).len(), 5);
    writer.write(log.rows(keep(2)));
    assert_eq!(versions(&journal).len(), 5, "an object loses versions when it changes");
    writer.write(log.rows(Command::Apply(vec![cohort(6)])));
    assert_eq!(versions(&journal), [(8, 6), (6, 5)]);
    writer.write(log.rows(keep(3)));
    writer.write(log.rows(Command::Apply(vec![cohort(7)])));
    assert_eq!(versions(&journal), [(10, 7), (8, 6), (6, 5)]);
}

#[tokio::test]
async fn a_replayed_log_changes_nothing() {
    let (mut writer, journal) = journal(Journal::in_memory());
    for rows in entries() {
        writer.write(rows);
    }
    journal.wait_for(6, WAIT).await.unwrap();
    // As after a restart: the log is applied again from its start.
    writer.last = 0;
    for rows in entries() {
        writer.write(rows);
    }
    writer.reached(7);
    journal.wait_for(7, WAIT).await.unwrap();
    assert_eq!(journal.audit(None, 100).unwrap().len(), 6);
    assert_eq!(versions(&journal).len(), 5);
}

#[tokio::test]
async fn missing_rows_are_backfilled_in_order() {
    let (mut full_writer, full) = journal(Journal::in_memory());
    for rows in entries() {
        full_writer.write(rows);
    }
    full.wait_for(6, WAIT).await.unwrap();

    // A snapshot brought this node to entry 4; it has the rows of what came after.
    let (mut writer, journal) = journal(Journal::in_memory());
    writer.snapshot_installed(4);
    for rows in entries().split_off(4) {
        writer.write(rows);
    }
    let mut gaps = journal.shared.gap.subscribe();
    let gap = tokio::time::timeout(WAIT, gaps.wait_for(Option::is_some)).await.unwrap().unwrap().unwrap();
    assert_eq!(gap, Gap { from: 1, to: 4 });
    assert_eq!(journal.applied_to(), 0);

    journal.writer.send(Message::Page(full.rows(gap.from, gap.to).unwrap()));
    journal.wait_for(6, WAIT).await.unwrap();
    assert_eq!(versions(&journal), versions(&full));
    assert_eq!(journal.audit(None, 100).unwrap(), full.audit(None, 100).unwrap());
    assert!(journal.shared.gap.borrow().is_none());
}

#[tokio::test]
async fn a_gap_that_no_peer_can_fill_is_skipped() {
    let (mut writer, journal) = journal(Journal::in_memory());
    writer.snapshot_installed(4);
    for rows in entries().split_off(4) {
        writer.write(rows);
    }
    journal.writer.send(Message::SkipGap);
    journal.wait_for(6, WAIT).await.unwrap();
    assert_eq!(versions(&journal), [(6, 1), (5, 3)]);
}

#[tokio::test]
async fn waiting_for_rows_times_out() {
    let (_writer, journal) = journal(Journal::in_memory());
    let refused = journal.wait_for(1, Duration::from_millis(5)).await.unwrap_err();
    assert_eq!(refused.code(), "REBUILDING");
}

/// An empty state.
struct EmptyState;

impl tidegate_consensus::Frozen for EmptyState {
    fn write(&self, _sink: &mut dyn FnMut(&[u8]) -> std::io::Result<()>) -> std::io::Result<()> {
        Ok(())
    }
}

fn written(writer: &JournalWriter, index: u64) -> std::io::Result<()> {
    writer.gate_snapshot(EmptyState, index).write(&mut |_| Ok(()))
}

/// Without peers, the writer itself must restore the rows that the database lost.
#[tokio::test]
async fn rows_are_stored_after_the_disk_recovers() {
    for mode in [DiskMode::Full, DiskMode::Refuses] {
        let disk = FlakyDisk::default();
        let (mut writer, journal) = journal(disk.journal());
        let mut entries = entries().into_iter();
        (0..3).for_each(|_| writer.write(entries.next().unwrap()));
        journal.wait_for(3, WAIT).await.unwrap();
        disk.set_mode(mode);
        entries.for_each(|rows| writer.write(rows));
        journal.wait_for(6, Duration::from_millis(100)).await.unwrap_err();
        assert_eq!(journal.audit(None, 100).unwrap().len(), 3, "{mode:?}: what was there is read");
        assert!(written(&writer, 6).is_err(), "{mode:?}: no snapshot goes ahead of its rows");
        disk.set_mode(DiskMode::Works);
        journal.wait_for(6, WAIT).await.unwrap();
        assert_eq!(versions(&journal), [(6, 1), (5, 3), (4, 3), (3, 2), (2, 1)], "{mode:?}");
        assert_eq!(journal.audit(None, 100).unwrap().len(), 6);
        written(&writer, 6).unwrap();
        assert_eq!(disk.quarantined(), 0);
    }
}

/// A read detects the corruption. The old rows are backfilled, and newer ones are not lost.
#[tokio::test]
async fn a_damaged_journal_is_filled_again() {
    let (mut full_writer, full) = journal(Journal::in_memory());
    entries().into_iter().for_each(|rows| full_writer.write(rows));
    full.wait_for(6, WAIT).await.unwrap();
    let disk = FlakyDisk::default();
    {
        let (mut writer, journal) = open_inline(disk.journal());
        entries().into_iter().take(5).for_each(|rows| writer.write(rows));
        journal.flush().unwrap();
    }
    let (mut writer, journal) = journal(disk.journal());
    writer.snapshot_installed(5);
    journal.wait_for(5, WAIT).await.unwrap();
    disk.set_mode(DiskMode::IsUnreadable);
    assert!(journal.audit(None, 100).is_err());
    entries().into_iter().skip(5).for_each(|rows| writer.write(rows));
    let mut gaps = journal.shared.gap.subscribe();
    let gap = tokio::time::timeout(WAIT, gaps.wait_for(Option::is_some)).await.unwrap().unwrap().unwrap();
    assert_eq!((gap, disk.quarantined()), (Gap { from: 1, to: 5 }, 1));
    journal.writer.send(Message::Page(full.rows(gap.from, gap.to).unwrap()));
    journal.wait_for(6, WAIT).await.unwrap();
    assert_eq!((versions(&journal), journal.audit(None, 100).unwrap().len()), (versions(&full), 6));
}
