//! Reading and fetching against a source that counts, lies, and has one file.

use std::path::Path;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use tidegate_platform::TokioSpawner;
use tidegate_store::testing::FaultVfs;

use super::*;

const PIECE_BYTES: u32 = 1_000;

/// Has one file, and counts what it gives.
struct Origin {
    bytes: Vec<u8>,
    given: AtomicUsize,
    /// Parts that are wrong before the right ones come.
    wrong: AtomicU32,
    distrusted: AtomicU32,
}

impl Origin {
    fn new(size: usize, wrong: u32) -> Arc<Self> {
        let bytes = (0..size).map(|at| u8::try_from(at * 31 % 251).unwrap()).collect();
        Arc::new(Self { bytes, given: AtomicUsize::new(0), wrong: AtomicU32::new(wrong), distrusted: AtomicU32::new(0) })
    }

    fn list(&self) -> PieceList {
        let pieces = self.bytes.chunks(PIECE_BYTES as usize).map(ContentId::of).collect();
        PieceList::new(ContentId::of(&self.bytes), self.bytes.len() as u64, PIECE_BYTES, pieces).unwrap()
    }
}

impl Source for Origin {
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
        Box::pin(async move { Ok(Some(self.list()).filter(|list| list.file() == file)) })
    }

    fn part(&self, piece: ContentId, from: u64, _piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async move {
            tokio::task::yield_now().await;
            let mut pieces = self.bytes.chunks(PIECE_BYTES as usize);
            let whole = pieces.find(|bytes| ContentId::of(bytes) == piece).unwrap();
            let from = usize::try_from(from).unwrap();
            let part = &whole[from..whole.len().min(from + 300)];
            self.given.fetch_add(part.len(), Ordering::Relaxed);
            let is_wrong = self.wrong.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
            Ok(if is_wrong { Bytes::from(vec![0; part.len()]) } else { Bytes::copy_from_slice(part) })
        })
    }

    fn distrust(&self) {
        self.distrusted.fetch_add(1, Ordering::Relaxed);
    }
}

fn store(vfs: &FaultVfs) -> PieceStore {
    PieceStore::open(Arc::new(vfs.clone()), Path::new("/payloads")).unwrap()
}

fn payloads(vfs: &FaultVfs, origin: &Arc<Origin>, bytes_max: Option<u64>) -> Arc<PieceCache> {
    let (source, spawner) = (Arc::clone(origin) as Arc<dyn Source>, Arc::new(TokioSpawner));
    match bytes_max {
        None => PieceCache::new(store(vfs), source, spawner),
        Some(bytes_max) => PieceCache::bounded(store(vfs), source, spawner, bytes_max).unwrap(),
    }
}

async fn whole(payload: &Payload) -> Result<Vec<u8>, Unavailable> {
    let mut bytes = Vec::new();
    loop {
        let next = payload.read(bytes.len() as u64, 333).await?;
        if next.is_empty() {
            return Ok(bytes);
        }
        bytes.extend_from_slice(&next);
    }
}

#[tokio::test]
async fn each_piece_is_fetched_once_however_many_ask() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(9_500, 0));
    let payloads = payloads(&vfs, &origin, Some(1_000_000));
    let payload = payloads.open(origin.list().file()).await.unwrap().unwrap();
    let readers = futures_util::future::join_all((0..50).map(|_| whole(&payload))).await;
    assert!(readers.into_iter().all(|read| read.unwrap() == origin.bytes));
    assert_eq!(origin.given.load(Ordering::Relaxed), 9_500);
    assert!(payloads.open(ContentId::of(b"else")).await.unwrap().is_none());
}

#[tokio::test]
async fn as_much_is_kept_as_there_is_room_for() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(9_500, 0));
    for _ in 0..2 {
        let payloads = payloads(&vfs, &origin, Some(4_000));
        let payload = payloads.open(origin.list().file()).await.unwrap().unwrap();
        assert_eq!(whole(&payload).await.unwrap(), origin.bytes);
        assert!(payloads.store().pieces().unwrap().len() <= 4);
    }
}

#[tokio::test]
async fn a_full_disk_makes_room_for_what_is_wanted() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(9_500, 0));
    let payloads = payloads(&vfs, &origin, Some(1_000_000));
    vfs.set_capacity(Some(vfs.used() + 3_500));
    let payload = payloads.open(origin.list().file()).await.unwrap().unwrap();
    assert_eq!(whole(&payload).await.unwrap(), origin.bytes);
}

#[tokio::test]
async fn wrong_bytes_are_not_kept() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(500, 1));
    let kept = payloads(&vfs, &origin, None);
    kept.obtain(&origin.list()).await.unwrap();
    assert_eq!(origin.distrusted.load(Ordering::Relaxed), 1);
    assert_eq!(kept.store().list(origin.list().file()).unwrap(), Some(origin.list()));

    let (vfs, origin) = (FaultVfs::new(), Origin::new(500, u32::MAX));
    let payloads = payloads(&vfs, &origin, None);
    let piece = origin.list().pieces()[0];
    assert_eq!(payloads.obtain(&origin.list()).await, Err(Unavailable::Wrong(piece)));
    assert_eq!((payloads.store().pieces().unwrap(), payloads.store().lists().unwrap()), (Vec::new(), Vec::new()));
}
