//! After a scrub, no file has data that the application has deleted.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tidegate_consensus::{Application, Frozen, Handle, InstallError, Priority, Retention, Service};
use tidegate_platform::Platform;

use crate::support::{Echo, eventually, in_secs, settings};

const MARKER: &[u8] = b"owner@example.org";
/// Three entries fill a segment.
const RETENTION: Retention =
    Retention { snapshot_entries: 1_000, log_entries_kept: 4, segment_bytes: 16 * 1024, ..Retention::production() };

/// Keeps only the last entry.
#[derive(Clone, Default)]
struct Last(Vec<u8>);

impl Application for Last {
    fn apply(&mut self, _: u64, payload: &[u8]) -> Bytes {
        std::mem::replace(&mut self.0, payload.to_vec()).into()
    }

    fn publish(&mut self, _: u64) {}

    fn freeze(&self) -> Box<dyn Frozen> {
        Box::new(self.clone())
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        self.0 = records.collect::<io::Result<Vec<_>>>().map_err(InstallError::Read)?.concat();
        Ok(())
    }
}

impl Frozen for Last {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        sink(&self.0)
    }
}

async fn start(dir: &Path) -> Service {
    Service::start(settings(1, dir, 0, RETENTION), Platform::system(), Last::default(), Arc::new(Echo(1))).await.unwrap()
}

/// Returns the previous entry.
async fn propose(node: &Handle, payload: &[u8]) -> Bytes {
    let attempt = async || node.propose(Bytes::copy_from_slice(payload), Priority::Ordinary, in_secs(10)).await.ok();
    eventually("an acknowledged proposal", 20, attempt).await.response
}

fn files_with_marker(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files_with_marker(&path));
        // The log renames new spares meanwhile.
        } else if std::fs::read(&path).unwrap_or_default().windows(MARKER.len()).any(|bytes| bytes == MARKER) {
            found.push(path);
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scrub_leaves_old_entries_in_no_segment_spare_or_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let service = start(dir.path()).await;
    let node = service.handle();
    let me = node.discover(&service.local_addr().to_string(), in_secs(5)).await.unwrap();
    node.initialize(vec![me]).await.unwrap();
    for round in 1..=2 {
        for _ in 0..12 {
            propose(&node, &MARKER.repeat(200)).await;
        }
        node.build_snapshot().await;
        eventually("a purge", 10, async || (node.status().purged_index >= round * 12 - 4).then_some(())).await;
    }
    propose(&node, MARKER).await;
    propose(&node, b"kept").await;
    assert!(files_with_marker(dir.path()).len() >= 3, "two snapshots and the log have it");

    node.scrub().await.unwrap();
    assert_eq!(files_with_marker(dir.path()), Vec::<PathBuf>::new());
    node.scrub().await.unwrap();
    service.shutdown().await;
    let restarted = start(dir.path()).await;
    assert_eq!(propose(&restarted.handle(), b"next").await, "kept");
}
