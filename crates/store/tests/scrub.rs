//! A scrub removes purged entries and older snapshots from all files.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::path::Path;

use bytes::Bytes;
use tidegate_platform::Platform;
use tidegate_store::{ClusterId, DataDir, Identity, LogId, LogOptions, LogRecord, LogStore as _, Op, SnapshotHeader, StoreUuid};

const MARKER: &[u8] = b"owner@example.org";

fn id(index: u64) -> LogId {
    LogId { term: 1, node: 0, index }
}

fn data_dir(path: &Path) -> DataDir {
    let mut dir = DataDir::open(Platform::system().vfs, path).unwrap();
    dir.initialize(Identity { cluster: ClusterId([1; 16]), node: 1, store: StoreUuid([2; 16]) }, 1, 0, &LogOptions::small())
        .unwrap();
    dir
}

fn count_marked(dir: &Path) -> usize {
    let files = std::fs::read_dir(dir).unwrap().map(|entry| std::fs::read(entry.unwrap().path()).unwrap());
    files.filter(|bytes| bytes.windows(MARKER.len()).any(|bytes| bytes == MARKER)).count()
}

#[test]
fn reused_segments_keep_no_entry_from_before_a_scrub() {
    let temp = tempfile::tempdir().unwrap();
    let (dir, files) = (data_dir(temp.path()), temp.path().join("group-0/log"));
    let (log, mut writer) = dir.open_log(0, &LogOptions::small()).unwrap();
    // The writer is never idle, so all its spares are purged segments.
    let mut run = |op| {
        log.submit(op, Box::new(|result| result.unwrap())).unwrap();
        writer.drive().unwrap();
    };
    let append = |index, payload: Vec<u8>| Op::Append(vec![LogRecord { id: id(index), payload: payload.into() }]);
    (1..=20).for_each(|index| run(append(index, MARKER.repeat(200))));
    run(Op::Purge { upto: id(20) });
    assert_eq!(count_marked(&files), 3, "the active segment and two spares");

    run(Op::Scrub);
    assert_eq!((log.unscrubbed_index(), count_marked(&files)), (None, 0));
    run(append(21, MARKER.to_vec()));
    run(Op::Scrub);
    run(append(22, b"kept".to_vec()));
    assert_eq!(log.unscrubbed_index(), Some(21));
    run(Op::Purge { upto: id(21) });
    assert_eq!((log.unscrubbed_index(), count_marked(&files)), (None, 0));

    drop((log, writer));
    let (log, _writer) = dir.open_log(0, &LogOptions::small()).unwrap();
    assert_eq!(log.get(0..30, u64::MAX).unwrap(), [LogRecord { id: id(22), payload: Bytes::from_static(b"kept") }]);
}

#[test]
fn older_snapshots_are_removed_once_no_transfer_is_in_progress() {
    let temp = tempfile::tempdir().unwrap();
    let snapshots = data_dir(temp.path()).open_snapshots(0).unwrap();
    for (index, record) in [(1, MARKER), (2, &b"kept"[..])] {
        let mut writer = snapshots.begin(&SnapshotHeader { epoch: 1, last: Some(id(index)), membership: Bytes::new() }).unwrap();
        writer.record(record).unwrap();
        snapshots.finish(writer).unwrap();
    }
    let mut incoming = snapshots.begin_install().unwrap();
    incoming.write(0, MARKER).unwrap();
    assert!(!snapshots.remove_older().unwrap());
    drop(incoming);
    assert!(snapshots.remove_older().unwrap());
    assert_eq!((snapshots.list().len(), count_marked(&temp.path().join("group-0/snapshots"))), (1, 0));
}
