//! Archives that are written out of order, killed, without power, damaged, too large and too old.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use proptest::prelude::*;
use tidegate_platform::OpenMode;

use super::*;
use crate::testing::FaultVfs;

const CLUSTER: ClusterId = ClusterId(*b"archive cluster!");
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
const BOUNDS: ArchiveBounds = ArchiveBounds { bytes_max: 16 * 1024 * 1024, age_max: Duration::from_secs(30 * 24 * 60 * 60) };

fn open(vfs: &FaultVfs) -> Archive {
    Archive::open(Arc::new(vfs.clone()), Path::new("/archive"), CLUSTER, BOUNDS)
}

/// Records whose content identifies them.
fn block(numbers: Range<u64>) -> Block {
    let body: String = numbers.clone().map(|number| format!("record {number};")).collect();
    let (first, at_ms) = (numbers.start, i64::try_from(numbers.start).unwrap() * 1_000);
    Block { first, count: u32::try_from(numbers.end - numbers.start).unwrap(), at_ms, body: body.into() }
}

/// The contiguous records from a number on, up to the first corrupt one.
fn run(archive: &Archive, mut from: u64) -> Vec<String> {
    let begin = from;
    let mut records = BTreeMap::new();
    loop {
        let blocks = archive.read(from, 100).unwrap_or_default();
        let Some(last) = blocks.last() else { return records.into_values().collect() };
        for block in &blocks {
            let texts = std::str::from_utf8(&block.body).unwrap().split_terminator(';');
            records.extend((block.first..).zip(texts.map(str::to_owned)).filter(|(number, _)| *number >= begin));
        }
        from = last.end();
    }
}

fn records(numbers: Range<u64>) -> Vec<String> {
    numbers.map(|number| format!("record {number}")).collect()
}

#[test]
fn records_are_read_from_any_number_and_gaps_are_reported() {
    let vfs = FaultVfs::new();
    let archive = open(&vfs);
    for numbers in [1..4, 4..5, 20..30, 5..9, 30..31] {
        archive.append(&block(numbers)).unwrap();
    }
    let check = |archive: &Archive| {
        for from in [1, 3, 4, 8] {
            assert_eq!(run(archive, from), records(from..9));
        }
        assert_eq!(run(archive, 25), records(25..31));
        assert!(run(archive, 9).is_empty() && run(archive, 31).is_empty() && run(archive, 0).is_empty());
        assert_eq!([0, 5, 9, 31].map(|number| archive.first_retained(number)), [Some(1), Some(5), Some(20), None]);
        assert_eq!([1..40, 20..31, 25..40].map(|numbers| archive.first_missing(numbers)), [Some(9), None, Some(31)]);
        assert_eq!(archive.end(), Some(31));
    };
    check(&archive);
    check(&open(&vfs.kill()));
}

#[test]
fn appends_are_idempotent_and_fill_gaps() {
    let vfs = FaultVfs::new();
    let archive = open(&vfs);
    archive.append(&block(1..10)).unwrap();
    archive.append(&block(50..60)).unwrap();
    let bytes = archive.bytes();
    archive.append(&block(3..7)).unwrap();
    assert_eq!(archive.bytes(), bytes);
    // One block that partly exists, and one that ends inside existing records.
    archive.append(&block(8..30)).unwrap();
    archive.append(&block(30..55)).unwrap();
    assert_eq!(run(&archive, 1), records(1..60));
    assert_eq!(run(&open(&vfs.kill()), 1), records(1..60));
}

#[test]
fn corruption_loses_the_rest_of_a_file_and_can_be_repaired() {
    let vfs = FaultVfs::new();
    let archive = open(&vfs);
    (0..10).for_each(|number| archive.append(&block(number * 10..number * 10 + 10)).unwrap());
    let vfs = vfs.kill();
    let archive = open(&vfs);
    let sealed = vfs.read_dir(Path::new("/archive")).unwrap().remove(0);
    let file = vfs.open(&Path::new("/archive").join(sealed), OpenMode::Write).unwrap();
    file.write_at(archive.bytes() / 2, b"\0\0\0").unwrap();
    let whole = run(&archive, 0).len() as u64;
    assert!((10..90).contains(&whole) && whole.is_multiple_of(10), "{whole}");
    assert!(archive.read(whole, 1).unwrap().is_empty(), "it counts as missing from now on");
    assert_eq!(archive.first_missing(0..100), Some(whole));
    (0..10).for_each(|number| archive.append(&block(number * 10..number * 10 + 10)).unwrap());
    assert_eq!(run(&archive, 0), records(0..100));
    assert_eq!(run(&open(&vfs.kill()), 0), records(0..100));
}

#[test]
fn a_corrupt_file_is_quarantined() {
    let vfs = FaultVfs::new();
    open(&vfs).append(&block(1..10)).unwrap();
    let vfs = vfs.kill();
    drop(open(&vfs));
    let other = Archive::open(Arc::new(vfs.clone()), Path::new("/archive"), ClusterId(*b"another cluster!"), BOUNDS);
    assert_eq!((other.end(), other.bytes()), (None, 0));
    let names = vfs.read_dir(Path::new("/archive")).unwrap();
    assert_eq!(names, ["00000000000000000001-00000000000000000010-000000000001000.damaged"]);
    other.append(&block(1..3)).unwrap();
    assert_eq!(run(&other, 1), records(1..3));
}

#[test]
fn retention_removes_the_oldest_files_by_size_and_age() {
    let vfs = FaultVfs::new();
    let archive = open(&vfs);
    let body = Bytes::from(vec![b'x'; 100_000]);
    for number in 0..400 {
        let at_ms = i64::try_from(number).unwrap() * DAY_MS / 10;
        archive.append(&Block { first: number, count: 1, at_ms, body: body.clone() }).unwrap();
        assert!(archive.bytes() <= BOUNDS.bytes_max);
    }
    let oldest = archive.first_retained(0).unwrap();
    assert!((230..260).contains(&oldest), "{oldest}: 16 MiB are kept, less than a file");
    assert_eq!(archive.first_missing(oldest..400), None);
    archive.trim(60 * DAY_MS);
    let oldest = archive.first_retained(0).unwrap();
    assert!((290..=300).contains(&oldest), "{oldest}: those of the last thirty days are kept, and some of the day before");
    archive.trim(80 * DAY_MS);
    assert_eq!((archive.first_retained(0), archive.bytes()), (None, 0), "none is young enough");
    assert!(vfs.read_dir(Path::new("/archive")).unwrap().is_empty());
    archive.append(&Block { first: 400, count: 1, at_ms: 80 * DAY_MS, body }).unwrap();
    assert_eq!(archive.first_retained(0), Some(400));
}

#[test]
fn a_full_disk_loses_nothing_and_old_files_free_space() {
    let vfs = FaultVfs::new();
    let archive = open(&vfs);
    let block = |number: u64| Block { first: number, count: 1, at_ms: 0, body: vec![b'x'; 50_000].into() };
    vfs.set_capacity(Some(1_000_000));
    let full = (0..).find(|number| archive.append(&block(*number)).is_err()).unwrap();
    assert!(archive.append(&block(full)).unwrap_err().is_full());
    assert_eq!(archive.first_missing(0..full), None);
    assert!(archive.free_space());
    archive.append(&block(full)).unwrap();
    assert_eq!(archive.end(), Some(full + 1));
    while archive.free_space() {}
    assert_eq!(archive.first_missing(full..full + 1), None, "the last file is not given up");
}

proptest! {
    /// After a power loss at any moment everything that was synced is there, and nothing that was never appended.
    #[test]
    fn what_was_synced_survives_a_power_loss(
        lengths in prop::collection::vec((1_u64..40, prop::bool::weighted(0.2)), 1..40), cut in 1_u64..120, seed: u64,
    ) {
        let vfs = FaultVfs::new();
        let archive = open(&vfs);
        vfs.cut_power_after(cut);
        let (mut end, mut synced) = (0, 0);
        for (length, is_synced) in lengths {
            if archive.append(&block(end..end + length)).is_err() {
                break;
            }
            end += length;
            if is_synced && archive.sync().is_ok() {
                synced = end;
            }
        }
        let after = open(&vfs.crash(seed));
        let found = run(&after, 0);
        prop_assert!(found.len() as u64 >= synced, "{} of {synced} synced records are left", found.len());
        prop_assert_eq!(&found, &records(0..found.len() as u64));
    }
}

/// The name of a record is its last two digits, and its group is its number of digits.
fn keys_of(body: &Bytes) -> Vec<Key> {
    let numbers = std::str::from_utf8(body).unwrap().split_terminator(';').filter_map(|text| text.strip_prefix("record "));
    numbers.map(|number| Key::new(&number.as_bytes()[number.len().saturating_sub(2)..], &number.len().to_le_bytes())).collect()
}

fn open_with_keys(vfs: &FaultVfs) -> Archive {
    open(vfs).with_keys(keys_of)
}

/// Appends the records 0 to 400 in blocks of ten. Each hundred is from another day, and so gets its own file.
fn append_four_files(archive: &Archive) {
    for first in (0..400).step_by(10) {
        archive.append(&Block { at_ms: i64::try_from(first / 100).unwrap() * DAY_MS, ..block(first..first + 10) }).unwrap();
    }
    archive.sync().unwrap();
}

/// The first records of the blocks with a record 42, 142 and so on, and where the search ended.
fn search_42(archive: &Archive, from: u64) -> (Vec<u64>, u64) {
    let Matches { blocks, end } = archive.search(from, KeyQuery::new(b"42", None), usize::MAX);
    (blocks.iter().map(|block| block.first).collect(), end)
}

fn build_key_files(archive: &Archive) {
    archive.unindexed_files().into_iter().for_each(|first| archive.index_file(first).unwrap());
}

fn erase_42(block: &Block) -> Option<Bytes> {
    let texts = std::str::from_utf8(&block.body).unwrap().split_terminator(';');
    let body: String = texts.flat_map(|text| [if text.ends_with("42") { "" } else { text }, ";"]).collect();
    (body.len() < block.body.len()).then(|| body.into())
}

fn scrub_42(archive: &Archive) -> Result<(), Fault> {
    archive.files().into_iter().try_for_each(|first| archive.rewrite(first, &erase_42).map(drop))?;
    archive.remove_leftovers()
}

fn without_42(numbers: Range<u64>) -> Vec<String> {
    records(numbers).into_iter().map(|text| if text.ends_with("42") { String::new() } else { text }).collect()
}

fn files_with_42(vfs: &FaultVfs) -> Vec<std::path::PathBuf> {
    let has_42 = |path: &Path| vfs.read_bounded(path, u64::MAX).unwrap().windows(3).any(|bytes| bytes == b"42;");
    vfs.files().into_iter().filter(|path| has_42(path)).collect()
}

fn file_named(vfs: &FaultVfs, first: u64, extension: &str) -> std::path::PathBuf {
    let is_wanted = |name: &str| name.starts_with(&format!("/archive/{first:020}")) && name.ends_with(extension);
    vfs.files().into_iter().find(|path| is_wanted(path.to_str().unwrap())).unwrap()
}

#[test]
fn a_search_reads_only_blocks_with_the_key_and_stops_at_a_gap() {
    let vfs = FaultVfs::new();
    let archive = open_with_keys(&vfs);
    append_four_files(&archive);
    archive.append(&block(440..450)).unwrap();
    assert_eq!(search_42(&archive, 0), (vec![40, 140, 240, 340], 400));
    assert_eq!(search_42(&archive, 149), (vec![140, 240, 340], 400));
    assert_eq!(search_42(&archive, 150), (vec![240, 340], 400));
    assert_eq!(search_42(&archive, 400), (vec![], 400));
    let in_group = archive.search(0, KeyQuery::new(b"42", Some(&2_usize.to_le_bytes())), usize::MAX);
    assert_eq!((in_group.blocks.len(), in_group.end), (1, 400));
    let limited = archive.search(0, KeyQuery::new(b"42", None), 1);
    assert_eq!((limited.blocks.len(), limited.end), (1, 50));
    assert_eq!(open_with_keys(&vfs.kill()).unindexed_files(), [440, 300], "only those that were open");
}

#[test]
fn a_key_is_ruled_out_only_if_all_files_were_searched() {
    let vfs = FaultVfs::new();
    let archive = open_with_keys(&vfs);
    archive.append(&block(0..10)).unwrap();
    archive.append(&block(40..50)).unwrap();
    let may_contain = |archive: &Archive, key: &[u8]| archive.may_contain(KeyQuery::new(key, None));
    assert!(may_contain(&archive, b"42"), "it lies behind a gap");
    assert!(!may_contain(&archive, b"77"));
    assert!(may_contain(&open_with_keys(&vfs.kill()), b"77"), "the keys of open files are lost");
}

#[test]
fn missing_and_corrupt_key_files_hide_no_record_and_are_rebuilt() {
    let vfs = FaultVfs::new();
    append_four_files(&open(&vfs));
    let vfs = vfs.kill();
    let archive = open_with_keys(&vfs);
    assert_eq!(search_42(&archive, 0), (vec![], 0));
    build_key_files(&archive);
    let key_file = file_named(&vfs, 100, ".keys");
    for offset in (0..vfs.len(&key_file).unwrap()).step_by(7) {
        vfs.flip(&key_file, offset, 1).unwrap();
        let found = search_42(&archive, 0);
        if found == (vec![40], 100) {
            build_key_files(&archive);
        } else {
            // The byte belongs to another bucket.
            assert_eq!(found, (vec![40, 140, 240, 340], 400));
            vfs.flip(&key_file, offset, 1).unwrap();
        }
    }
    assert_eq!(search_42(&archive, 0), (vec![40, 140, 240, 340], 400));
    archive.trim(40 * DAY_MS);
    assert!(vfs.files().is_empty(), "key files are removed with their records");
}

#[test]
fn a_rewrite_keeps_numbers_and_other_records_and_appends_continue() {
    let vfs = FaultVfs::new();
    let archive = open_with_keys(&vfs);
    append_four_files(&archive);
    assert_eq!(run(&archive, 0), records(0..400), "caches read positions");
    let (key_file, bytes) = (file_named(&vfs, 0, ".keys"), archive.bytes());
    let outdated = vfs.read_bounded(&key_file, u64::MAX).unwrap();
    scrub_42(&archive).unwrap();
    assert!(files_with_42(&vfs).is_empty() && archive.bytes() < bytes);
    archive.append(&block(400..410)).unwrap();
    assert_eq!(run(&archive, 75), without_42(75..410));
    build_key_files(&archive);
    assert_eq!(search_42(&archive, 0), (vec![], 410));
    assert!(archive.files().into_iter().all(|first| !archive.rewrite(first, &erase_42).unwrap()));

    vfs.open(&key_file, OpenMode::Write).unwrap().write_at(0, &outdated).unwrap();
    assert_eq!(search_42(&archive, 0), (vec![], 0), "a key file of the old content is not used");
    assert_eq!(run(&open(&vfs.kill()), 0), without_42(0..410));
}

#[test]
fn a_scrub_removes_what_corruption_made_unreadable() {
    let vfs = FaultVfs::new();
    append_four_files(&open(&vfs));
    let vfs = vfs.kill();
    // In the header of a file, in a first block, and in a second block.
    for (first, offset) in [(0, 15), (100, 80), (200, 220)] {
        vfs.flip(&file_named(&vfs, first, ".sealed"), offset, 1).unwrap();
    }
    scrub_42(&open(&vfs)).unwrap();
    assert!(files_with_42(&vfs).is_empty());
    let archive = open(&vfs.kill());
    assert_eq!((archive.first_retained(0), archive.first_missing(200..400)), (Some(200), Some(210)));
    assert_eq!(run(&archive, 300), without_42(300..400));
}

#[test]
fn a_rewrite_on_a_full_disk_fails_and_loses_nothing() {
    let vfs = FaultVfs::new();
    let archive = open(&vfs);
    append_four_files(&archive);
    let used = vfs.used();
    vfs.set_capacity(Some(used + 100));
    assert!(scrub_42(&archive).unwrap_err().is_full());
    assert_eq!((run(&archive, 0), vfs.used()), (records(0..400), used));
}

#[test]
fn a_power_loss_at_any_step_of_a_scrub_loses_nothing_and_a_finished_scrub_is_durable() {
    for cut in 1.. {
        let vfs = FaultVfs::new();
        let archive = open_with_keys(&vfs);
        append_four_files(&archive);
        vfs.cut_power_after(cut);
        let is_finished = scrub_42(&archive).is_ok();
        let vfs = vfs.crash(cut);
        let archive = open_with_keys(&vfs);
        if !is_finished {
            scrub_42(&archive).unwrap();
        }
        assert!(files_with_42(&vfs).is_empty(), "cut at step {cut}");
        assert_eq!(run(&archive, 0), without_42(0..400), "cut at step {cut}");
        if is_finished {
            break;
        }
    }
}
