//! Exports from an in-memory log to a real directory. `tests/cluster` covers `--follow`, and `interop/nats` the stream.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::RowAccessor as _;
use tidegate_client::Events;
use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_client::device::v1::{InstallEvent, InstallEventKind};

use super::checkpoints::matches;
use super::directory::Directory;
use super::error::{Error, Result};
use super::exporter::Exporter;
use super::sink::Sink as _;
use super::source::{Page, Source};
use crate::exit::Failure;

pub const ALL: EventFilter = EventFilter { product: None, device: None, release: None, kind: 0 };
/// The log from which an earlier version exported product `a` to [`legacy_directory`].
const LEGACY_LOG: &str = "ccbabab";

pub fn product(name: &str) -> EventFilter {
    EventFilter { product: Some(name.to_owned()), ..ALL }
}

pub fn failures() -> EventFilter {
    EventFilter { kind: InstallEventKind::Failed.into(), ..ALL }
}

/// An event of the product `letter`; a capital letter is a failure. A day has four events.
pub fn event(position: u64, letter: char) -> RecordedEvent {
    let kind = if letter.is_uppercase() { InstallEventKind::Failed } else { InstallEventKind::Succeeded };
    let event = InstallEvent { product: letter.to_lowercase().to_string(), kind: kind.into(), ..InstallEvent::default() };
    let taken_in_at_ms = 1_766_534_400_000 + i64::try_from(position % 1_024 / 4).unwrap() * 86_400_000;
    RecordedEvent { position, taken_in_at_ms, event: Some(event) }
}

/// A log with an event for each letter, in pages of two positions.
#[derive(Clone, Copy)]
struct Log {
    letters: &'static str,
    floor: u64,
    /// Reads after this position fail.
    outage_at: Option<u64>,
}

fn log(letters: &'static str) -> Log {
    Log { letters, floor: 0, outage_at: None }
}

impl Source for Log {
    async fn read(&mut self, after: Option<u64>, filter: &EventFilter, _: u32) -> Result<Page> {
        let (after, newest) = (after.unwrap_or(self.floor), self.floor + self.letters.len() as u64);
        if self.outage_at.is_some_and(|position| after >= position) {
            return Err(Error::Transient(Failure::Unreachable("down".to_owned())));
        }
        if after < self.floor {
            return Ok(Page::Compacted { floor: self.floor });
        }
        let next = newest.min(after + 2).max(after);
        let events = (self.floor + 1..).zip(self.letters.chars()).map(|(position, letter)| event(position, letter));
        let events = events.filter(|event| (after + 1..=next).contains(&event.position) && matches(filter, event)).collect();
        Ok(Page::Events(Events { events, next, newest }))
    }
}

/// The number of exported events, or the error message.
async fn export(log: Log, directory: &Path, filter: EventFilter) -> std::result::Result<usize, String> {
    let mut exporter = Exporter::new(log, Directory::open(directory, filter.clone()).unwrap(), filter);
    exporter.run_once().await.map_err(|error| Failure::from(error).to_string())?;
    Ok(exporter.written())
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = |path: &Path| fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = entries(directory).filter(|day| day.is_dir()).flat_map(|day| entries(&day)).collect();
    files.sort();
    files
}

/// The positions of all rows, sorted.
fn positions(directory: &Path) -> Vec<u64> {
    let mut positions = Vec::new();
    for file in files(directory) {
        let reader = SerializedFileReader::new(File::open(file).unwrap()).unwrap();
        positions.extend(reader.get_row_iter(None).unwrap().map(|row| row.unwrap().get_long(0).unwrap().unsigned_abs()));
    }
    positions.sort_unstable();
    positions
}

/// Holds the positions 4 and 6, without checkpoints.
fn legacy_directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let day = directory.path().join("day=2025-12-25");
    fs::create_dir(&day).unwrap();
    let sample = include_bytes!("../../../../tests/compat/export/events-legacy.parquet");
    fs::write(day.join(format!("events-{:020}-{:020}.parquet", 4, 7)), sample).unwrap();
    directory
}

#[tokio::test]
async fn any_two_filters_export_each_of_their_events_once() {
    let filters = [product("a"), product("b"), failures(), ALL];
    let (earlier, later) = (log("aBbA"), log("aBbAbaB"));
    for (first, second) in filters.iter().flat_map(|first| filters.iter().map(move |second| (first, second))) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        export(earlier, path, first.clone()).await.unwrap();
        export(later, path, second.clone()).await.unwrap();
        export(later, path, first.clone()).await.unwrap();
        assert_eq!(export(later, path, second.clone()).await, Ok(0));
        let events = (1..).zip(later.letters.chars()).map(|(position, letter)| event(position, letter));
        let expected = events.filter(|event| matches(first, event) || matches(second, event)).map(|event| event.position);
        assert_eq!(positions(path), expected.collect::<Vec<_>>(), "{first:?}, then {second:?}");
    }
}

#[tokio::test]
async fn files_hold_one_day_and_older_ones_may_be_removed() {
    let directory = tempfile::tempdir().unwrap();
    let (path, log) = (directory.path(), log("baaaa"));
    assert_eq!(export(log, path, product("b")).await, Ok(1));
    assert_eq!(export(log, path, product("a")).await, Ok(4));
    let name = |day, first: u64, last: u64| path.join(format!("day=2025-12-{day}/events-{first:020}-{last:020}.parquet"));
    assert_eq!(files(path), [name(24, 1, 5), name(24, 2, 3), name(25, 4, 5)]);
    fs::remove_dir_all(path.join("day=2025-12-24")).unwrap();
    assert_eq!(export(log, path, ALL).await, Ok(0));
}

#[tokio::test]
async fn concurrent_exporters_write_an_event_once() {
    let directory = tempfile::tempdir().unwrap();
    let mut slow = Directory::open(directory.path(), ALL).unwrap();
    slow.load().await.unwrap();
    assert_eq!(export(log("aba"), directory.path(), product("a")).await, Ok(2));
    let mut written = 0;
    slow.write(&[event(1, 'a'), event(2, 'b')], 2, &mut written).await.unwrap();
    assert_eq!((written, positions(directory.path())), (1, vec![1, 2, 3]));
}

#[tokio::test]
async fn an_interrupted_export_keeps_what_it_read_and_resumes() {
    let directory = tempfile::tempdir().unwrap();
    let (path, log) = (directory.path(), log("aaaaa"));
    assert_eq!(export(Log { outage_at: Some(2), ..log }, path, ALL).await, Err("down".to_owned()));
    assert_eq!(positions(path), [1, 2]);
    fs::write(path.join("day=2025-12-24/.events-3-4.parquet.unfinished"), "PAR1").unwrap();
    assert_eq!(export(log, path, ALL).await, Ok(3));
    assert_eq!(positions(path), [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn a_restored_cluster_continues_and_one_that_is_behind_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let (path, restored) = (directory.path(), Log { floor: 1 << 40, ..log("ba") });
    assert_eq!(export(log("aba"), path, product("a")).await, Ok(2));
    assert_eq!(export(restored, path, product("a")).await, Ok(1));
    assert_eq!(export(restored, path, ALL).await, Ok(1));
    assert_eq!(positions(path), [1, 3, (1 << 40) + 1, (1 << 40) + 2]);
    assert!(export(log("abac"), path, product("c")).await.unwrap_err().contains("written from another cluster"));
}

#[tokio::test]
async fn a_legacy_directory_gets_exactly_the_events_that_it_lacks() {
    for (filter, expected) in [(product("a"), vec![4, 6]), (product("c"), vec![1, 2, 4, 6]), (ALL, (1..=7).collect())] {
        let directory = legacy_directory();
        export(log(LEGACY_LOG), directory.path(), filter.clone()).await.unwrap();
        assert_eq!(positions(directory.path()), expected, "{filter:?}");
        export(log("ccbababa"), directory.path(), product("a")).await.unwrap();
        export(log("ccbababa"), directory.path(), ALL).await.unwrap();
        assert_eq!(positions(directory.path()), [1, 2, 3, 4, 5, 6, 7, 8], "{filter:?}");
    }
}

#[tokio::test]
async fn events_that_were_removed_from_a_legacy_directory_stay_removed() {
    let directory = legacy_directory();
    assert_eq!(export(log("aabababa"), directory.path(), product("a")).await, Ok(1));
    assert_eq!(positions(directory.path()), [4, 6, 8]);
}

#[tokio::test]
async fn a_corrupt_file_is_named() {
    let directory = legacy_directory();
    let file = files(directory.path()).remove(0);
    fs::write(&file, "PAR1").unwrap();
    let error = export(log(LEGACY_LOG), directory.path(), ALL).await.unwrap_err();
    assert!(error.starts_with(&format!("cannot resume from {}: ", file.display())), "{error}");
}
