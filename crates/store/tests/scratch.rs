//! The scratch store against a map in memory.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tidegate_platform::StdVfs;
use tidegate_store::{IsGarbage, Scratch, ScratchView};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

fn create(path: &Path) -> Arc<Scratch> {
    Scratch::create(Arc::new(StdVfs), path, 64 * 1024).unwrap()
}

fn batch(round: u32) -> Rows {
    (0..200)
        .map(|number: u32| (((number * 7 + round * 31) % 1_000).to_be_bytes().to_vec(), round.to_be_bytes().to_vec()))
        .collect()
}

fn rows(view: &ScratchView) -> Rows {
    view.range(Vec::new(), vec![0xff]).map(|row| row.unwrap().map(|part| part.as_ref().to_vec()).into()).collect()
}

fn compact(scratch: &Scratch, is_garbage: impl Fn(&[u8], &[u8]) -> bool + Send + Sync + 'static) {
    let is_garbage: IsGarbage = Arc::new(is_garbage);
    while scratch.compact(&is_garbage).unwrap() {}
}

fn files(path: &Path) -> usize {
    std::fs::read_dir(path.join("tables")).unwrap().count()
}

#[test]
fn a_view_is_unaffected_by_later_writes_and_concurrent_compactions() {
    let dir = tempfile::tempdir().unwrap();
    let (scratch, mut expected, mut views) = (create(&dir.path().join("db")), Rows::new(), Vec::new());
    std::thread::scope(|scope| {
        for round in 0..40 {
            expected.extend(batch(round));
            views.push((scratch.write(batch(round)).unwrap(), expected.clone()));
            views.drain(..views.len().saturating_sub(10));
            scope.spawn(|| compact(&scratch, |_, _| false));
            for (view, expected) in &views {
                let (key, value) = expected.iter().nth(round as usize).unwrap();
                assert_eq!((view.get(key).unwrap().unwrap().as_ref(), &rows(view)), (&value[..], expected));
                assert!(view.get(b"absent").unwrap().is_none());
            }
        }
    });
}

#[test]
fn garbage_and_replaced_files_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let scratch = create(&path);
    let first = scratch.write([(vec![0, 0, 1, 0, 9], b"garbage".to_vec())]).unwrap();
    for round in 0..8 {
        scratch.write(batch(round)).unwrap();
        compact(&scratch, |_, value| value == b"garbage");
    }
    assert_eq!(rows(&first).len(), 1);
    drop(first);
    for round in 8..60 {
        assert!(!rows(&scratch.write(batch(round)).unwrap()).values().any(|value| value == b"garbage"));
        compact(&scratch, |_, _| false);
    }
    assert!(files(&path) <= 10, "{} files", files(&path));
    drop(scratch);
    assert!(!path.exists());
}

#[test]
fn a_failed_write_leaves_nothing_and_can_be_retried() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let scratch = create(&path);
    let first = scratch.write(batch(0)).unwrap();
    // The tree cannot create the file that would list the new table.
    let obstacles: Vec<_> = (2..5).map(|version| path.join(format!("v{version}"))).collect();
    obstacles.iter().for_each(|path| std::fs::create_dir(path).unwrap());
    assert!(scratch.write(batch(1)).is_err());
    assert_eq!((files(&path), rows(&first)), (1, batch(0)));
    obstacles.iter().for_each(|path| std::fs::remove_dir(path).unwrap());
    assert_eq!(rows(&scratch.write(batch(2)).unwrap()), batch(0).into_iter().chain(batch(2)).collect());
}

#[test]
fn writes_without_compaction_become_a_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let scratch = create(&dir.path().join("db"));
    assert!((0..100).any(|round| scratch.write(batch(round)).is_ok() && scratch.is_backlogged()));
    compact(&scratch, |_, _| false);
    assert!(!scratch.is_backlogged());
}
