//! Reads files from disk, and fetches missing pieces on demand.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use tidegate_platform::Spawner;
use tidegate_store::{ContentId, Fault, PieceList, PieceStore};
use tokio::sync::{Semaphore, oneshot, watch};

use crate::limits::{ATTEMPTS_MAX, FETCHES_MAX, LISTS_MAX, PIECE_BYTES_MAX, READS_MAX};
use crate::lru::Lru;

/// Why a file or piece cannot be read now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The source is unreachable or has failed.
    #[error("{0}")]
    Source(String),
    /// The source does not have the piece.
    #[error("piece {0} is missing")]
    Missing(ContentId),
    /// The disk is full.
    #[error("the disk is full")]
    Full,
    /// A disk operation failed.
    #[error("{0}")]
    Disk(String),
    /// The piece failed verification repeatedly, or the requested range is invalid.
    #[error("piece {0} does not match its SHA-256")]
    Corrupt(ContentId),
}

impl From<Fault> for Unavailable {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Full { .. } => Self::Full,
            other => Self::Disk(other.to_string()),
        }
    }
}

/// Where a cache fetches from: peers, a bucket or an upstream.
pub trait Source: Send + Sync + 'static {
    /// The piece list of a file; `None` if the source does not have it.
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>>;

    /// At least one byte of a piece, starting at offset `from`.
    fn part(&self, piece: ContentId, from: u64, piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>>;

    /// Called when a fetched piece failed verification, so that the source can switch to another peer.
    fn distrust(&self) {}
}

/// Whether a read had to fetch its piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// The piece was on disk.
    NotNeeded,
    /// The piece was fetched from the source.
    Done,
}

/// The result of a fetch; `None` while it is in flight.
type Fetched = Option<Result<(), Unavailable>>;

type LossHandler = Box<dyn Fn(ContentId) -> BoxFuture<'static, ()> + Send + Sync>;

/// The files of one process.
pub struct PieceCache {
    store: PieceStore,
    source: Arc<dyn Source>,
    spawner: Arc<dyn Spawner>,
    fetches: Semaphore,
    reads: Semaphore,
    in_flight: Mutex<BTreeMap<ContentId, watch::Receiver<Fetched>>>,
    lists: Mutex<BTreeMap<ContentId, Arc<PieceList>>>,
    /// `None` if pieces are never evicted.
    lru: Option<Mutex<Lru>>,
    on_loss: OnceLock<LossHandler>,
}

impl PieceCache {
    /// A cache that never evicts.
    #[must_use]
    pub fn new(store: PieceStore, source: Arc<dyn Source>, spawner: Arc<dyn Spawner>) -> Arc<Self> {
        Arc::new(Self::with(store, source, spawner, None))
    }

    /// A cache that evicts pieces beyond `bytes_max`. Blocks while it scans the disk.
    pub fn bounded(
        store: PieceStore,
        source: Arc<dyn Source>,
        spawner: Arc<dyn Spawner>,
        bytes_max: u64,
    ) -> Result<Arc<Self>, Fault> {
        let mut lru = Lru::new(bytes_max);
        for piece in store.pieces()? {
            for evicted in lru.use_piece(piece, store.len(piece)?.unwrap_or_default()) {
                store.remove(evicted)?;
            }
        }
        Ok(Arc::new(Self::with(store, source, spawner, Some(Mutex::new(lru)))))
    }

    fn with(store: PieceStore, source: Arc<dyn Source>, spawner: Arc<dyn Spawner>, lru: Option<Mutex<Lru>>) -> Self {
        let (fetches, reads) = (Semaphore::new(FETCHES_MAX), Semaphore::new(READS_MAX));
        let (in_flight, lists, on_loss) = Default::default();
        Self { store, source, spawner, fetches, reads, in_flight, lists, lru, on_loss }
    }

    /// Sets what runs when a file or piece turns out to be missing or corrupt at the source, before any reader gets the error.
    pub fn on_loss(&self, handler: impl Fn(ContentId) -> BoxFuture<'static, ()> + Send + Sync + 'static) {
        self.on_loss.get_or_init(|| Box::new(handler));
    }

    async fn report_loss(&self, content: ContentId) {
        if let Some(handler) = self.on_loss.get() {
            handler(content).await;
        }
    }

    /// The underlying store, whose methods block.
    #[must_use]
    pub fn store(&self) -> &PieceStore {
        &self.store
    }

    /// Runs blocking `work` off the async threads. Also fails during shutdown.
    pub async fn on_disk<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (done, result) = oneshot::channel();
        let this = Arc::clone(self);
        self.spawner.spawn_short("payload", Box::new(move || drop(done.send(work(&this)))));
        let result = result.await.map_err(|_| shutting_down())?;
        result.map_err(Unavailable::from)
    }

    /// Opens a file; `None` if neither the disk nor the source has it.
    pub async fn open(self: &Arc<Self>, file: ContentId) -> Result<Option<Payload>, Unavailable> {
        Ok(self.list(file).await?.map(|list| Payload { cache: Arc::clone(self), list }))
    }

    /// The piece list of a file, from memory, the disk or the source.
    pub async fn list(self: &Arc<Self>, file: ContentId) -> Result<Option<Arc<PieceList>>, Unavailable> {
        if let Some(list) = lock(&self.lists).get(&file) {
            return Ok(Some(Arc::clone(list)));
        }
        let stored = self.on_disk(move |this| this.store.list(file)).await;
        let list = match stored.inspect_err(|error| tracing::warn!(%file, %error, "cannot read a piece list; fetching it")) {
            Ok(Some(list)) => Some(list),
            Ok(None) | Err(_) => self.source.list(file).await?,
        };
        if list.is_none() {
            self.report_loss(file).await;
        }
        Ok(list.map(|list| self.cache_list(list)))
    }

    fn cache_list(&self, list: PieceList) -> Arc<PieceList> {
        let list = Arc::new(list);
        let mut lists = lock(&self.lists);
        if lists.len() >= LISTS_MAX {
            // Ids are hashes, so the successor is as good as a random choice, and repeatable.
            let evicted = lists.range(list.file()..).chain(lists.iter()).next().map(|(file, _)| *file);
            lists.retain(|file, _| Some(*file) != evicted);
        }
        lists.insert(list.file(), Arc::clone(&list));
        list
    }

    /// Fetches the missing pieces of a file, then stores its list, which marks it as complete. Fetched pieces survive an error.
    pub async fn fetch_file(self: &Arc<Self>, list: &PieceList) -> Result<(), Unavailable> {
        let wanted = list.clone();
        for number in self.on_disk(move |this| this.store.missing(&wanted)).await? {
            let piece = list.pieces()[number as usize];
            self.fetch(piece, list.piece_len(number)).await?;
        }
        let list = list.clone();
        self.on_disk(move |this| this.store.put_list(&list)).await
    }

    /// Deletes the piece list of a file, but not its pieces.
    pub async fn remove_list(self: &Arc<Self>, file: ContentId) -> Result<(), Unavailable> {
        lock(&self.lists).remove(&file);
        self.on_disk(move |this| this.store.remove_list(file)).await
    }

    /// Fetches a piece. Concurrent callers share one download, which continues if they are cancelled.
    pub async fn fetch(self: &Arc<Self>, piece: ContentId, bytes: u64) -> Result<(), Unavailable> {
        let mut fetched = lock(&self.in_flight).entry(piece).or_insert_with(|| self.spawn_fetch(piece, bytes)).clone();
        let result = fetched.wait_for(Option::is_some).await.map(|result| result.clone());
        result.ok().flatten().unwrap_or_else(|| Err(shutting_down()))
    }

    fn spawn_fetch(self: &Arc<Self>, piece: ContentId, bytes: u64) -> watch::Receiver<Fetched> {
        let (done, fetched) = watch::channel(None);
        let this = Arc::clone(self);
        let task = async move {
            let result = this.download(piece, bytes).await;
            if let Err(error) = &result {
                tracing::debug!(%piece, %error, "cannot fetch a piece");
            }
            if let Err(Unavailable::Missing(_) | Unavailable::Corrupt(_)) = result {
                this.report_loss(piece).await;
            }
            lock(&this.in_flight).remove(&piece);
            done.send_replace(Some(result));
        };
        self.spawner.spawn("piece", Box::pin(task));
        fetched
    }

    async fn download(self: &Arc<Self>, piece: ContentId, bytes: u64) -> Result<(), Unavailable> {
        if !(1..=PIECE_BYTES_MAX).contains(&bytes) {
            return Err(Unavailable::Corrupt(piece));
        }
        let _permit = self.fetches.acquire().await.map_err(|_| shutting_down())?;
        // The piece may have arrived since the cache miss.
        if self.on_disk(move |this| this.store.len(piece)).await? == Some(bytes) {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let mut content = BytesMut::new();
            while (content.len() as u64) < bytes {
                let part = self.source.part(piece, content.len() as u64, bytes).await?;
                if part.is_empty() {
                    return Err(Unavailable::Source(format!("empty response for piece {piece}")));
                }
                content.extend_from_slice(&part);
            }
            if self.put(piece, content.freeze()).await? {
                return Ok(());
            }
            tracing::warn!(%piece, "a fetched piece does not match its SHA-256");
            self.source.distrust();
        }
        Err(Unavailable::Corrupt(piece))
    }

    /// Stores a piece; `false` if the bytes do not match its SHA-256.
    pub async fn put(self: &Arc<Self>, piece: ContentId, bytes: Bytes) -> Result<bool, Unavailable> {
        self.on_disk(move |this| {
            let put = || this.store.put_as(piece, &bytes);
            let is_valid = match (put(), &this.lru) {
                (Err(Fault::Full { .. }), Some(lru)) => {
                    let evicted = lock(lru).free_space();
                    evicted.into_iter().try_for_each(|piece| this.store.remove(piece))?;
                    put()?
                }
                (is_valid, _) => is_valid?,
            };
            if is_valid {
                this.use_piece(piece, bytes.len() as u64)?;
            }
            Ok(is_valid)
        })
        .await
    }

    /// Marks a piece as recently used, and evicts others if necessary. Blocks on the disk.
    fn use_piece(&self, piece: ContentId, bytes: u64) -> Result<(), Fault> {
        let Some(lru) = &self.lru else { return Ok(()) };
        let evicted = lock(lru).use_piece(piece, bytes);
        evicted.into_iter().try_for_each(|piece| self.store.remove(piece))
    }

    /// Reads at least one byte of a piece at offset `from`, fetching the piece if necessary. Fails if the offset is out of range.
    pub async fn part(
        self: &Arc<Self>,
        piece: ContentId,
        from: u64,
        bytes_max: usize,
        piece_bytes: u64,
    ) -> Result<(Bytes, Fetch), Unavailable> {
        let left = piece_bytes.checked_sub(from).filter(|left| *left > 0 && bytes_max > 0).ok_or(Unavailable::Corrupt(piece))?;
        let bytes = usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max);
        let mut fetch = Fetch::NotNeeded;
        loop {
            if let Some(read) = self.read(piece, from, bytes, piece_bytes).await? {
                return Ok((read, fetch));
            }
            self.fetch(piece, piece_bytes).await?;
            fetch = Fetch::Done;
        }
    }

    /// Reads a range of a piece from disk; `None` if the piece is not stored. Fails if the range exceeds the piece.
    pub async fn read(
        self: &Arc<Self>,
        piece: ContentId,
        from: u64,
        bytes: usize,
        piece_bytes: u64,
    ) -> Result<Option<Bytes>, Unavailable> {
        let _permit = self.reads.acquire().await.map_err(|_| shutting_down())?;
        self.on_disk(move |this| {
            let mut out = BytesMut::zeroed(bytes);
            match this.store.read(piece, from, &mut out) {
                Ok(true) => {}
                Ok(false) => return Ok(None),
                // The check removes a truncated piece, which is then fetched again.
                Err(fault) => return if this.store.check(piece)? { Err(fault) } else { Ok(None) },
            }
            if from == 0 {
                this.use_piece(piece, piece_bytes)?;
            }
            Ok(Some(out.freeze()))
        })
        .await
    }
}

/// An open file. Missing pieces are fetched as they are read.
#[derive(Clone)]
pub struct Payload {
    cache: Arc<PieceCache>,
    list: Arc<PieceList>,
}

impl Payload {
    /// Its size in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.list.size()
    }

    /// Its pieces.
    #[must_use]
    pub fn list(&self) -> &PieceList {
        &self.list
    }

    /// Reads up to `bytes_max` bytes at offset `from`; empty at the end of the file.
    pub async fn read(&self, from: u64, bytes_max: usize) -> Result<Bytes, Unavailable> {
        if from >= self.size() {
            return Ok(Bytes::new());
        }
        let (number, within) = self.list.locate(from);
        let (piece, piece_bytes) = (self.list.pieces()[number as usize], self.list.piece_len(number));
        let (read, fetch) = self.cache.part(piece, within, bytes_max, piece_bytes).await?;
        if fetch == Fetch::Done {
            self.prefetch(number + 1);
        }
        Ok(read)
    }

    /// Fetches a piece in the background, because one cache miss predicts the next.
    fn prefetch(&self, number: u32) {
        let Some(piece) = self.list.pieces().get(number as usize).copied() else { return };
        let (cache, bytes) = (Arc::clone(&self.cache), self.list.piece_len(number));
        let task = async move {
            if let Ok(None) = cache.on_disk(move |this| this.store.len(piece)).await {
                // After a failure, the reader fetches it again and gets the error.
                let _is_stored = cache.fetch(piece, bytes).await.is_ok();
            }
        };
        self.cache.spawner.spawn("next piece", Box::pin(task));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn shutting_down() -> Unavailable {
    Unavailable::Disk("the process is shutting down".to_owned())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
