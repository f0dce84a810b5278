//! The sorted store against a map in memory.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tidegate_platform::StdVfs;
use tidegate_store::{IncomingStore, IsGarbage, SortedStore, SortedView};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

fn create(path: &Path) -> Arc<SortedStore> {
    SortedStore::create(Arc::new(StdVfs), path, 64 * 1024).unwrap()
}

fn batch(round: u32) -> Rows {
    (0..200)
        .map(|number: u32| (((number * 7 + round * 31) % 1_000).to_be_bytes().to_vec(), round.to_be_bytes().to_vec()))
        .collect()
}

fn puts(round: u32) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> {
    batch(round).into_iter().map(|(key, value)| (key, Some(value)))
}

fn rows(view: &SortedView) -> Rows {
    view.range(Vec::new(), vec![0xff]).map(|row| row.unwrap().map(|part| part.as_ref().to_vec()).into()).collect()
}

fn compact(store: &SortedStore, is_garbage: impl Fn(&[u8], &[u8]) -> bool + Send + Sync + 'static) {
    let is_garbage: IsGarbage = Arc::new(is_garbage);
    while store.compact(&is_garbage).unwrap() {}
}

fn files(path: &Path) -> usize {
    std::fs::read_dir(path.join("tables")).unwrap().count()
}

#[test]
fn a_view_is_unaffected_by_later_writes_and_concurrent_compactions() {
    let dir = tempfile::tempdir().unwrap();
    let (store, mut expected, mut views) = (create(&dir.path().join("db")), Rows::new(), Vec::new());
    std::thread::scope(|scope| {
        for round in 0..40 {
            expected.extend(batch(round));
            views.push((store.write(puts(round)).unwrap(), expected.clone()));
            views.drain(..views.len().saturating_sub(10));
            scope.spawn(|| compact(&store, |_, _| false));
            for (view, expected) in &views {
                let (key, value) = expected.iter().nth(round as usize).unwrap();
                assert_eq!((view.get(key).unwrap().unwrap().as_ref(), &rows(view)), (&value[..], expected));
                assert!(view.get(b"absent").unwrap().is_none());
            }
        }
    });
}

#[test]
fn no_key_is_lost_while_key_filters_are_built_beside_writes() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir.path().join("db"));
    let keys = |round: u32| (0..100).map(move |number: u32| [number, round].map(u32::to_be_bytes).concat());
    let mut built = 0;
    for round in 0..40 {
        std::thread::scope(|scope| {
            let refresh = scope.spawn(|| store.refresh_key_filter().unwrap());
            let written = store.write(keys(round).map(|key| (key, Some(vec![1])))).unwrap();
            built += u32::from(refresh.join().unwrap());
            for view in [written, store.view()] {
                assert!((0..=round).flat_map(keys).step_by(7).all(|key| view.get(&key).unwrap().is_some()), "{round}");
                assert!(keys(round + 1).all(|key| view.get(&key).unwrap().is_none()));
            }
        });
        compact(&store, |_, _| false);
    }
    assert!((4..=7).contains(&built), "one for each doubling, not {built}");
}

#[test]
fn garbage_and_replaced_files_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let store = create(&path);
    let first = store.write([(vec![0, 0, 1, 0, 9], Some(b"garbage".to_vec()))]).unwrap();
    for round in 0..8 {
        store.write(puts(round)).unwrap();
        compact(&store, |_, value| value == b"garbage");
    }
    assert_eq!(rows(&first).len(), 1);
    drop(first);
    for round in 8..60 {
        assert!(!rows(&store.write(puts(round)).unwrap()).values().any(|value| value == b"garbage"));
        compact(&store, |_, _| false);
    }
    assert!(files(&path) <= 10, "{} files", files(&path));
    store.discard();
    drop(store);
    assert!(!path.exists());
}

#[test]
fn a_failed_write_leaves_nothing_and_can_be_retried() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let store = create(&path);
    let first = store.write(puts(0)).unwrap();
    // The tree cannot create the file that would list the new table.
    let obstacles: Vec<_> = (2..5).map(|version| path.join(format!("v{version}"))).collect();
    obstacles.iter().for_each(|path| std::fs::create_dir(path).unwrap());
    assert!(store.write(puts(1)).is_err());
    assert_eq!((files(&path), rows(&first)), (1, batch(0)));
    obstacles.iter().for_each(|path| std::fs::remove_dir(path).unwrap());
    assert_eq!(rows(&store.write(puts(2)).unwrap()), batch(0).into_iter().chain(batch(2)).collect());
}

#[test]
fn writes_without_compaction_become_a_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let store = create(&dir.path().join("db"));
    assert!((0..100).any(|round| store.write(puts(round)).is_ok() && store.is_backlogged()));
    compact(&store, |_, _| false);
    assert!(!store.is_backlogged());
}

#[test]
fn merged_files_are_deleted_before_the_next_merge_is_due() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let store = create(&path);
    let reader = (0..10).map(|round| store.write(puts(round)).unwrap()).reduce(|_, newer| newer);
    compact(&store, |_, _| false);
    assert_eq!(files(&path), 11);
    drop(reader);
    compact(&store, |_, _| false);
    assert_eq!(files(&path), 1);
}

#[test]
fn a_deleted_row_leaves_the_files_once_no_view_has_it() {
    let dir = tempfile::tempdir().unwrap();
    let (path, key) = (dir.path().join("db"), b"a device's key".to_vec());
    let has_key = || {
        let mut files = std::fs::read_dir(path.join("tables")).unwrap().map(|file| std::fs::read(file.unwrap().path()).unwrap());
        files.any(|bytes| bytes.windows(key.len()).any(|window| window == key))
    };
    let (store, is_garbage): (_, IsGarbage) = (create(&path), Arc::new(|_, _| false));
    let first = store.write(puts(0).chain([(key.clone(), Some(vec![1]))])).unwrap();
    let second = store.write([(key.clone(), None)]).unwrap();
    assert!(first.get(&key).unwrap().is_some() && second.get(&key).unwrap().is_none() && has_key());
    assert!(store.oldest_view() < store.newest_view());
    drop(first);
    store.compact_all(&is_garbage).unwrap();
    let third = store.write([]).unwrap();
    drop(second);
    store.delete_replaced_files().unwrap();
    assert_eq!((has_key(), rows(&third)), (false, batch(0)));
}

fn open(path: &Path) -> std::io::Result<Arc<SortedStore>> {
    SortedStore::open(Arc::new(StdVfs), path, 64 * 1024)
}

#[test]
fn a_reopened_store_has_its_rows_and_later_writes_replace_them() {
    let dir = tempfile::tempdir().unwrap();
    let (path, mut expected) = (dir.path().join("db"), Rows::new());
    let mut store = create(&path);
    for round in 0..20 {
        expected.extend(batch(round));
        assert_eq!(rows(&store.write(puts(round)).unwrap()), expected);
        compact(&store, |_, _| false);
        assert_eq!(open(&path).err().unwrap().kind(), std::io::ErrorKind::WouldBlock);
        store.close();
        assert!(store.write(puts(99)).is_err());
        store = open(&path).unwrap();
        assert_eq!(rows(&store.view()), expected);
    }
}

#[test]
fn a_copy_has_the_rows_of_one_instant_although_the_store_changes() {
    let dir = tempfile::tempdir().unwrap();
    let (store, copy) = (create(&dir.path().join("db")), dir.path().join("copy"));
    for round in 0..2 {
        store.write(puts(round)).unwrap();
    }
    let expected = rows(&store.write(puts(2)).unwrap());
    let files = store.files().unwrap();
    for round in 3..20 {
        store.write(puts(round)).unwrap();
        compact(&store, |_, _| false);
    }
    let receive = || {
        let mut incoming = IncomingStore::create(Arc::new(StdVfs), &copy).unwrap();
        files.tables().unwrap().iter().for_each(|(id, _)| incoming.write(*id, 0, &files.chunk(*id, 0).unwrap()).unwrap());
        incoming
    };
    drop(receive());
    assert!(!copy.exists());
    receive().finish(files.manifest()).unwrap();
    let copy = open(&copy).unwrap();
    copy.files().unwrap().verify(|| true).unwrap();
    assert_eq!(rows(&copy.view()), expected);
}

#[test]
fn a_changed_byte_in_any_file_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    create(&path).write(puts(0)).unwrap();
    let verify = || open(&path)?.files()?.verify(|| true);
    verify().unwrap();
    let listed = [path.clone(), path.join("tables")].into_iter().flat_map(|dir| std::fs::read_dir(dir).unwrap());
    let files: Vec<_> =
        listed.map(|file| file.unwrap().path()).filter(|file| file.is_file() && !file.ends_with("lock")).collect();
    assert_eq!(files.len(), 3, "{files:?}");
    for file in files {
        let whole = std::fs::read(&file).unwrap();
        for offset in [0, whole.len() / 3, whole.len() / 2, whole.len() - 2] {
            let mut bytes = whole.clone();
            bytes[offset] ^= 1;
            std::fs::write(&file, bytes).unwrap();
            assert!(verify().is_err(), "{} at {offset}", file.display());
        }
        std::fs::write(&file, whole).unwrap();
    }
    verify().unwrap();
}
