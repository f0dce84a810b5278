//! Pieces and lists on a disk that fills up, loses power, and is damaged.

use crate::testing::FaultVfs;

use super::*;

const PIECE_BYTES: u32 = 1_000;

fn open(vfs: &FaultVfs) -> Result<PieceStore, Fault> {
    PieceStore::open(Arc::new(vfs.clone()), Path::new("/payloads"))
}

fn content(seed: u8, len: usize) -> Vec<u8> {
    (0..len).map(|at| u8::try_from(at * 31 % 251).unwrap() ^ seed).collect()
}

fn list(bytes: &[u8]) -> PieceList {
    let pieces = bytes.chunks(PIECE_BYTES as usize).map(ContentId::of).collect();
    PieceList::new(ContentId::of(bytes), bytes.len() as u64, PIECE_BYTES, pieces).unwrap()
}

fn keep(store: &PieceStore, bytes: &[u8]) -> Result<(), Fault> {
    for piece in bytes.chunks(PIECE_BYTES as usize) {
        store.put(piece)?;
    }
    store.put_list(&list(bytes))
}

fn whole(store: &PieceStore, list: &PieceList) -> Vec<u8> {
    let piece = |(number, piece): (u32, &ContentId)| {
        let mut bytes = vec![0; usize::try_from(list.piece_len(number)).unwrap()];
        assert!(store.read(*piece, 0, &mut bytes).unwrap(), "piece {number} is there");
        bytes
    };
    (0..).zip(list.pieces()).flat_map(piece).collect()
}

#[test]
fn a_shared_piece_is_stored_once() {
    let vfs = FaultVfs::new();
    let store = open(&vfs).unwrap();
    let (first, mut second) = (content(1, 3_500), content(1, 3_500));
    second[3_400] ^= 1;
    keep(&store, &first).unwrap();
    keep(&store, &second).unwrap();
    assert_eq!(store.pieces().unwrap().len(), 5);
    for bytes in [&first, &second] {
        let list = store.list(ContentId::of(bytes)).unwrap().unwrap();
        assert_eq!(&whole(&store, &list), bytes);
        assert_eq!(list.locate(3_400), (3, 400));
    }
    store.remove(ContentId::of(&first[1_000..2_000])).unwrap();
    assert_eq!(store.missing(&list(&second)).unwrap(), [1]);
    assert!(!store.read(ContentId::of(b"else"), 0, &mut [0]).unwrap());
    store.remove_list(ContentId::of(&first)).unwrap();
    assert_eq!(store.lists().unwrap(), [ContentId::of(&second)]);
}

/// Cuts the power at each operation in turn: a stored list always implies a complete file.
#[test]
fn a_file_with_a_list_is_complete_after_any_power_loss() {
    let bytes = content(7, 2_500);
    let changes = {
        let vfs = FaultVfs::new();
        keep(&open(&vfs).unwrap(), &bytes).unwrap();
        vfs.changes()
    };
    let mut whole_count = 0;
    for cut in 1..=changes + 1 {
        for seed in 0..8 {
            let vfs = FaultVfs::new();
            vfs.cut_power_after(cut);
            let is_kept = open(&vfs).and_then(|store| keep(&store, &bytes)).is_ok();
            let vfs = vfs.crash(seed);
            let store = open(&vfs).unwrap();
            let found = store.list(ContentId::of(&bytes)).unwrap();
            assert!(found.is_some() || !is_kept, "cut {cut}, seed {seed}: what was kept is there");
            if let Some(found) = found {
                whole_count += 1;
                assert_eq!(whole(&store, &found), bytes, "cut {cut}, seed {seed}");
            }
            assert!(vfs.files().iter().all(|path| !path.starts_with("/payloads/incoming")), "cut {cut}, seed {seed}");
            keep(&store, &bytes).unwrap();
            assert_eq!(whole(&store, &list(&bytes)), bytes, "cut {cut}, seed {seed}: it goes on where it was");
        }
    }
    assert!(whole_count > 0);
}

#[test]
fn a_full_disk_leaves_no_partial_files() {
    let vfs = FaultVfs::new();
    let store = open(&vfs).unwrap();
    vfs.set_capacity(Some(vfs.used() + 1_500));
    assert!(matches!(keep(&store, &content(3, 2_500)), Err(Fault::Full { .. })));
    assert_eq!(store.pieces().unwrap().len(), 1);
    assert!(vfs.files().iter().all(|path| !path.starts_with("/payloads/incoming")));
    vfs.set_capacity(None);
    keep(&store, &content(3, 2_500)).unwrap();
}

#[test]
fn a_corrupt_piece_is_removed_and_missing() {
    let vfs = FaultVfs::new();
    let store = open(&vfs).unwrap();
    let bytes = content(5, 2_500);
    keep(&store, &bytes).unwrap();
    let pieces = store.pieces().unwrap();
    assert!(pieces.iter().all(|piece| store.check(*piece).unwrap()));
    let damaged = ContentId::of(&bytes[1_000..2_000]);
    vfs.open(&store.piece_path(damaged), OpenMode::Write).unwrap().write_at(500, &[0; 3]).unwrap();
    let right: Vec<bool> = pieces.iter().map(|piece| store.check(*piece).unwrap()).collect();
    assert_eq!(right, pieces.iter().map(|piece| *piece != damaged).collect::<Vec<_>>());
    assert_eq!(store.missing(&list(&bytes)).unwrap(), [1]);
    assert!(store.check(damaged).unwrap(), "what is not there is not damaged");
}

#[test]
fn a_piece_that_a_file_has_twice_is_missing_once() {
    let store = open(&FaultVfs::new()).unwrap();
    let bytes = [0; 5_500];
    assert_eq!(store.missing(&list(&bytes)).unwrap(), [0, 5]);
    store.put(&bytes[..1_000]).unwrap();
    assert_eq!(store.missing(&list(&bytes)).unwrap(), [5]);
}

#[test]
fn a_corrupt_list_is_reported() {
    let whole = list(&content(1, 2_001)).encode();
    let path = Path::new("lists/x");
    assert_eq!(PieceList::decode(path, &whole).unwrap().pieces().len(), 3);
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x40;
        assert!(PieceList::decode(path, &damaged).is_err(), "byte {at}");
        assert!(PieceList::decode(path, &whole[..at]).is_err(), "the first {at} bytes");
    }
    assert!(PieceList::new(ContentId::of(b""), 0, 1_000, Vec::new()).is_none());
    assert!(PieceList::new(ContentId::of(b""), 1_001, 1_000, vec![ContentId::of(b"")]).is_none());
}

#[test]
fn ids_are_64_hexadecimal_digits() {
    let id = ContentId::of(b"abc");
    assert_eq!(id.to_string(), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    assert_eq!(ContentId::parse(&id.to_string()), Some(id));
    for bad in ["", "ba", "../../../etc/passwd", &id.to_string()[1..], &format!("{id}0"), &format!("x{}", &id.to_string()[1..])] {
        assert_eq!(ContentId::parse(bad), None, "{bad}");
    }
}

#[test]
fn a_list_makes_the_pieces_of_a_previous_process_durable() {
    let bytes = content(1, 500);
    for seed in 0..32 {
        let vfs = FaultVfs::new();
        open(&vfs).unwrap().put(&bytes).unwrap();
        let vfs = vfs.kill();
        keep(&open(&vfs).unwrap(), &bytes).unwrap();
        assert!(open(&vfs.crash(seed)).unwrap().missing(&list(&bytes)).unwrap().is_empty(), "seed {seed}");
    }
}
