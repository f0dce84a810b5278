//! A journal on a full or failing disk never discards stored data.

use super::super::flaky::{DiskMode, FlakyDisk};
use super::*;

fn append(journal: &Journal, index: u64) -> Result<(), JournalError> {
    journal.append(index, &[audit(index, 0)])
}

fn is_unusable(result: Result<(), JournalError>) -> bool {
    matches!(result, Err(JournalError::Unusable { .. }))
}

#[test]
fn a_full_disk_blocks_appends_but_not_reads() {
    let disk = FlakyDisk::default();
    let journal = disk.journal();
    append(&journal, 1).unwrap();
    disk.set_mode(DiskMode::Full);
    assert!(is_unusable(append(&journal, 2)));
    assert_eq!((journal.applied_to(), journal.has_failed()), (Some(1), false));
    assert_eq!(indexes(&journal, &all_audit()), [1]);
    disk.set_mode(DiskMode::Works);
    append(&journal, 2).unwrap();
    assert_eq!((indexes(&journal, &all_audit()), disk.quarantined()), (vec![1, 2], 0));
}

#[test]
fn a_reopened_journal_resumes_from_the_last_flush() {
    let disk = FlakyDisk::default();
    let journal = disk.journal();
    append(&journal, 1).unwrap();
    journal.flush().unwrap();
    append(&journal, 2).unwrap();
    disk.set_mode(DiskMode::Refuses);
    assert!(is_unusable(append(&journal, 3)));
    assert!(is_unusable(journal.reopen()), "the disk is still full");
    assert_eq!(indexes(&journal, &all_audit()), [1, 2], "what was there is still read");
    disk.set_mode(DiskMode::Works);
    assert!(is_unusable(append(&journal, 3)), "no row may be skipped");
    journal.reopen().unwrap();
    assert_eq!((journal.applied_to(), journal.needs_rebuild(), disk.quarantined()), (Some(1), false, 0));
    (2..=3).for_each(|index| append(&journal, index).unwrap());
    assert_eq!(indexes(&journal, &all_audit()), [1, 2, 3]);
}

#[test]
fn a_transient_read_error_is_not_corruption() {
    let disk = FlakyDisk::default();
    let journal = disk.journal();
    append(&journal, 1).unwrap();
    journal.flush().unwrap();
    disk.set_mode(DiskMode::IsUnreadable);
    assert!(journal.scan(&all_audit()).is_err());
    disk.set_mode(DiskMode::Works);
    journal.reopen().unwrap();
    assert_eq!((indexes(&journal, &all_audit()), disk.quarantined()), (vec![1], 0));
}

#[test]
fn a_corrupt_journal_is_quarantined_until_its_replacement_catches_up() {
    let disk = FlakyDisk::default();
    let journal = disk.journal();
    (1..=3).for_each(|index| append(&journal, index).unwrap());
    journal.flush().unwrap();
    disk.set_mode(DiskMode::IsUnreadable);
    assert!(journal.scan(&all_audit()).is_err());
    journal.reopen().unwrap();
    assert_eq!((journal.applied_to(), journal.needs_rebuild(), disk.quarantined()), (None, true, 1));
    append(&journal, 3).unwrap();
    journal.rebuilt().unwrap();
    journal.flush().unwrap();
    assert_eq!(disk.quarantined(), 1, "two records are missing");
    drop(journal);
    let journal = disk.journal();
    (4..=5).for_each(|index| append(&journal, index).unwrap());
    journal.flush().unwrap();
    assert_eq!(disk.quarantined(), 0, "as many records, up to the same entry and beyond");
    assert!(!journal.needs_rebuild());
}

#[test]
fn an_unwritable_directory_is_reported_and_unchanged() {
    let guard = tempfile::tempdir().unwrap();
    let dir = guard.path().join("journal");
    std::fs::write(&dir, "no folder").unwrap();
    let error = Journal::open(&dir).unwrap_err();
    assert!(matches!(&error, JournalError::Unusable { path, .. } if *path == dir), "{error}");
    assert_eq!(std::fs::read(&dir).unwrap(), b"no folder");
}
