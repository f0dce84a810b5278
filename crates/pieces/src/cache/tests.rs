//! Reads and fetches against a fake source.

use std::path::Path;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use tidegate_platform::TokioSpawner;
use tidegate_store::testing::FaultVfs;

use super::*;

const PIECE_BYTES: u32 = 1_000;

/// Serves one file, and counts the bytes sent.
struct Origin {
    bytes: Vec<u8>,
    sent: AtomicUsize,
    /// How many of the next responses are corrupt.
    corrupt: AtomicU32,
    distrusted: AtomicU32,
}

impl Origin {
    fn new(size: usize, corrupt: u32) -> Arc<Self> {
        let bytes = (0..size).map(|at| u8::try_from(at * 31 % 251).unwrap()).collect();
        Arc::new(Self { bytes, sent: AtomicUsize::new(0), corrupt: AtomicU32::new(corrupt), distrusted: AtomicU32::new(0) })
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
            let content = pieces.find(|bytes| ContentId::of(bytes) == piece).unwrap();
            let from = usize::try_from(from).unwrap();
            let part = &content[from..content.len().min(from + 300)];
            self.sent.fetch_add(part.len(), Ordering::Relaxed);
            let is_corrupt = self.corrupt.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
            Ok(if is_corrupt { Bytes::from(vec![0; part.len()]) } else { Bytes::copy_from_slice(part) })
        })
    }

    fn distrust(&self) {
        self.distrusted.fetch_add(1, Ordering::Relaxed);
    }
}

fn store(vfs: &FaultVfs) -> PieceStore {
    PieceStore::open(Arc::new(vfs.clone()), Path::new("/payloads")).unwrap()
}

fn open_cache(vfs: &FaultVfs, origin: &Arc<Origin>, bytes_max: Option<u64>) -> Arc<PieceCache> {
    let (source, spawner) = (Arc::clone(origin) as Arc<dyn Source>, Arc::new(TokioSpawner));
    match bytes_max {
        None => PieceCache::new(store(vfs), source, spawner),
        Some(bytes_max) => PieceCache::bounded(store(vfs), source, spawner, bytes_max).unwrap(),
    }
}

async fn read_all(payload: &Payload) -> Result<Vec<u8>, Unavailable> {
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
async fn concurrent_readers_share_each_fetch() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(9_500, 0));
    let cache = open_cache(&vfs, &origin, Some(1_000_000));
    let payload = cache.open(origin.list().file()).await.unwrap().unwrap();
    let readers = futures_util::future::join_all((0..50).map(|_| read_all(&payload))).await;
    assert!(readers.into_iter().all(|read| read.unwrap() == origin.bytes));
    assert_eq!(origin.sent.load(Ordering::Relaxed), 9_500);
    assert!(cache.open(ContentId::of(b"else")).await.unwrap().is_none());
}

#[tokio::test]
async fn the_cache_stays_within_its_limit() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(9_500, 0));
    for _ in 0..2 {
        let cache = open_cache(&vfs, &origin, Some(4_000));
        let payload = cache.open(origin.list().file()).await.unwrap().unwrap();
        assert_eq!(read_all(&payload).await.unwrap(), origin.bytes);
        assert!(cache.store().pieces().unwrap().len() <= 4);
    }
}

#[tokio::test]
async fn a_full_disk_causes_eviction() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(9_500, 0));
    let cache = open_cache(&vfs, &origin, Some(1_000_000));
    vfs.set_capacity(Some(vfs.used() + 3_500));
    let payload = cache.open(origin.list().file()).await.unwrap().unwrap();
    assert_eq!(read_all(&payload).await.unwrap(), origin.bytes);
}

#[tokio::test]
async fn corrupt_pieces_are_not_stored() {
    let (vfs, origin) = (FaultVfs::new(), Origin::new(500, 1));
    let cache = open_cache(&vfs, &origin, None);
    cache.fetch_file(&origin.list()).await.unwrap();
    assert_eq!(origin.distrusted.load(Ordering::Relaxed), 1);
    assert_eq!(cache.store().list(origin.list().file()).unwrap(), Some(origin.list()));

    let (vfs, origin) = (FaultVfs::new(), Origin::new(500, u32::MAX));
    let cache = open_cache(&vfs, &origin, None);
    let piece = origin.list().pieces()[0];
    assert_eq!(cache.fetch_file(&origin.list()).await, Err(Unavailable::Corrupt(piece)));
    assert_eq!((cache.store().pieces().unwrap(), cache.store().lists().unwrap()), (Vec::new(), Vec::new()));
}
