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

fn puts(round: u32) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> {
    batch(round).into_iter().map(|(key, value)| (key, Some(value)))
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
            views.push((scratch.write(puts(round)).unwrap(), expected.clone()));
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
    let first = scratch.write([(vec![0, 0, 1, 0, 9], Some(b"garbage".to_vec()))]).unwrap();
    for round in 0..8 {
        scratch.write(puts(round)).unwrap();
        compact(&scratch, |_, value| value == b"garbage");
    }
    assert_eq!(rows(&first).len(), 1);
    drop(first);
    for round in 8..60 {
        assert!(!rows(&scratch.write(puts(round)).unwrap()).values().any(|value| value == b"garbage"));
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
    let first = scratch.write(puts(0)).unwrap();
    // The tree cannot create the file that would list the new table.
    let obstacles: Vec<_> = (2..5).map(|version| path.join(format!("v{version}"))).collect();
    obstacles.iter().for_each(|path| std::fs::create_dir(path).unwrap());
    assert!(scratch.write(puts(1)).is_err());
    assert_eq!((files(&path), rows(&first)), (1, batch(0)));
    obstacles.iter().for_each(|path| std::fs::remove_dir(path).unwrap());
    assert_eq!(rows(&scratch.write(puts(2)).unwrap()), batch(0).into_iter().chain(batch(2)).collect());
}

#[test]
fn writes_without_compaction_become_a_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let scratch = create(&dir.path().join("db"));
    assert!((0..100).any(|round| scratch.write(puts(round)).is_ok() && scratch.is_backlogged()));
    compact(&scratch, |_, _| false);
    assert!(!scratch.is_backlogged());
}

#[test]
fn a_deleted_row_leaves_the_files_once_no_view_has_it() {
    let dir = tempfile::tempdir().unwrap();
    let (path, key) = (dir.path().join("db"), b"a device's key".to_vec());
    let has_key = || {
        let mut files = std::fs::read_dir(path.join("tables")).unwrap().map(|file| std::fs::read(file.unwrap().path()).unwrap());
        files.any(|bytes| bytes.windows(key.len()).any(|window| window == key))
    };
    let (scratch, is_garbage): (_, IsGarbage) = (create(&path), Arc::new(|_, _| false));
    let first = scratch.write(puts(0).chain([(key.clone(), Some(vec![1]))])).unwrap();
    let second = scratch.write([(key.clone(), None)]).unwrap();
    assert!(first.get(&key).unwrap().is_some() && second.get(&key).unwrap().is_none() && has_key());
    assert!(scratch.oldest_view() < scratch.newest_view());
    drop(first);
    scratch.compact_all(&is_garbage).unwrap();
    let third = scratch.write([]).unwrap();
    drop(second);
    scratch.delete_replaced_files().unwrap();
    assert_eq!((has_key(), rows(&third)), (false, batch(0)));
}
