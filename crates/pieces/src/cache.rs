//! Reading a file, and getting what is missing of it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use tidegate_platform::Spawner;
use tidegate_store::{ContentId, Fault, PieceList, PieceStore};
use tokio::sync::{Semaphore, oneshot, watch};

use crate::limits::{ATTEMPTS_MAX, FETCHES_MAX, LISTS_MAX, PIECE_BYTES_MAX, READS_MAX};
use crate::lru::Lru;

/// Why a file, or a part of it, cannot be had now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// Whoever may have it cannot be asked, or does not answer.
    #[error("{0}")]
    Source(String),
    /// The source does not have the piece.
    #[error("piece {0} is missing")]
    Missing(ContentId),
    /// There is no room for it.
    #[error("there is no room on the disk")]
    Full,
    /// The disk.
    #[error("{0}")]
    Disk(String),
    /// What came was something else, again and again.
    #[error("piece {0} came with other bytes")]
    Wrong(ContentId),
}

impl From<Fault> for Unavailable {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Full { .. } => Self::Full,
            other => Self::Disk(other.to_string()),
        }
    }
}

/// Where a process gets what it lacks.
pub trait Source: Send + Sync + 'static {
    /// The pieces of a file; nothing if nobody has it.
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>>;

    /// Some bytes of a piece, from a position on; at least one.
    fn part(&self, piece: ContentId, from: u64, piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>>;

    /// What was got lately was wrong: others should be asked.
    fn distrust(&self) {}

    /// Called when a file or piece turns out to be missing or corrupt at the source, before any reader gets the error.
    fn report_loss(&self, _content: ContentId) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// Whether something had to be fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// It was here.
    NotNeeded,
    /// It came from elsewhere.
    Done,
}

/// What became of a fetch; nothing while it is under way.
type Fetched = Option<Result<(), Unavailable>>;

/// The files of one process.
pub struct PieceCache {
    store: PieceStore,
    source: Arc<dyn Source>,
    spawner: Arc<dyn Spawner>,
    fetches: Semaphore,
    reads: Semaphore,
    under_way: Mutex<HashMap<ContentId, watch::Receiver<Fetched>>>,
    lists: Mutex<HashMap<ContentId, Arc<PieceList>>>,
    /// What may go; absent: everything stays until it is removed.
    kept: Option<Mutex<Lru>>,
}

impl PieceCache {
    /// Files whose pieces stay until somebody removes them.
    #[must_use]
    pub fn new(store: PieceStore, source: Arc<dyn Source>, spawner: Arc<dyn Spawner>) -> Arc<Self> {
        Arc::new(Self::with(store, source, spawner, None))
    }

    /// Files of which as many bytes are kept as there is room for. Blocks on the disk, to see what is there.
    ///
    /// # Errors
    /// The disk.
    pub fn bounded(
        store: PieceStore,
        source: Arc<dyn Source>,
        spawner: Arc<dyn Spawner>,
        bytes_max: u64,
    ) -> Result<Arc<Self>, Fault> {
        let mut kept = Lru::new(bytes_max);
        for piece in store.pieces()? {
            for gone in kept.use_piece(piece, store.len(piece)?.unwrap_or_default()) {
                store.remove(gone)?;
            }
        }
        Ok(Arc::new(Self::with(store, source, spawner, Some(Mutex::new(kept)))))
    }

    fn with(store: PieceStore, source: Arc<dyn Source>, spawner: Arc<dyn Spawner>, kept: Option<Mutex<Lru>>) -> Self {
        let (fetches, reads) = (Semaphore::new(FETCHES_MAX), Semaphore::new(READS_MAX));
        Self { store, source, spawner, fetches, reads, under_way: Mutex::default(), lists: Mutex::default(), kept }
    }

    /// The folder beneath. Its calls block.
    #[must_use]
    pub fn store(&self) -> &PieceStore {
        &self.store
    }

    /// Does something on the disk, away from the async threads.
    ///
    /// # Errors
    /// What `work` fails with, or the process is on its way out.
    pub async fn on_disk<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (done, result) = oneshot::channel();
        let this = Arc::clone(self);
        let work = move || {
            // Who asked may have gone.
            let _is_wanted = done.send(work(&this)).is_ok();
        };
        self.spawner.spawn_short("payload", Box::new(work));
        let result = result.await.map_err(|_| Unavailable::Disk("the process is being stopped".to_owned()))?;
        result.map_err(Unavailable::from)
    }

    /// A file to read from; nothing if nobody has it.
    ///
    /// # Errors
    /// Nobody can say that now.
    pub async fn open(self: &Arc<Self>, file: ContentId) -> Result<Option<Payload>, Unavailable> {
        Ok(self.list(file).await?.map(|list| Payload { payloads: Arc::clone(self), list }))
    }

    /// The pieces of a file, by what is known here or elsewhere.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn list(self: &Arc<Self>, file: ContentId) -> Result<Option<Arc<PieceList>>, Unavailable> {
        if let Some(list) = self.lists().get(&file) {
            return Ok(Some(Arc::clone(list)));
        }
        let here = self.on_disk(move |this| this.store.list(file)).await;
        let list = match here {
            Ok(Some(list)) => Some(list),
            Ok(None) => self.source.list(file).await?,
            Err(error) => {
                tracing::warn!(%file, %error, "the list of a file cannot be read here, and is asked for");
                self.source.list(file).await?
            }
        };
        if list.is_none() {
            self.source.report_loss(file).await;
        }
        Ok(list.map(|list| self.remember(list)))
    }

    /// Keeps a list in memory.
    fn remember(&self, list: PieceList) -> Arc<PieceList> {
        let list = Arc::new(list);
        let mut lists = self.lists();
        if lists.len() >= LISTS_MAX
            && let Some(other) = lists.keys().next().copied()
        {
            lists.remove(&other);
        }
        lists.insert(list.file(), Arc::clone(&list));
        list
    }

    fn lists(&self) -> std::sync::MutexGuard<'_, HashMap<ContentId, Arc<PieceList>>> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gets all pieces that are missing of a file, and then keeps its list: where there is a list, there is the file.
    ///
    /// # Errors
    /// Some piece cannot be had now. Those that were got stay.
    pub async fn obtain(self: &Arc<Self>, list: &PieceList) -> Result<(), Unavailable> {
        let wanted = list.clone();
        for number in self.on_disk(move |this| this.store.missing(&wanted)).await? {
            let piece = list.pieces()[number as usize];
            self.fetch(piece, list.piece_len(number)).await?;
        }
        let list = list.clone();
        self.on_disk(move |this| this.store.put_list(&list)).await
    }

    /// Forgets a file; its pieces stay.
    ///
    /// # Errors
    /// The disk.
    pub async fn forget(self: &Arc<Self>, file: ContentId) -> Result<(), Unavailable> {
        self.lists().remove(&file);
        self.on_disk(move |this| this.store.remove_list(file)).await
    }

    /// Gets a piece from elsewhere, once for all who want it meanwhile, whether or not they wait.
    ///
    /// # Errors
    /// It cannot be had now.
    pub async fn fetch(self: &Arc<Self>, piece: ContentId, bytes: u64) -> Result<(), Unavailable> {
        let mut fetched = {
            let mut under_way = self.under_way.lock().unwrap_or_else(PoisonError::into_inner);
            under_way.entry(piece).or_insert_with(|| self.start(piece, bytes)).clone()
        };
        let result = fetched.wait_for(Option::is_some).await.map(|result| result.clone());
        result.ok().flatten().unwrap_or_else(|| Err(Unavailable::Disk("the process is being stopped".to_owned())))
    }

    fn start(self: &Arc<Self>, piece: ContentId, bytes: u64) -> watch::Receiver<Fetched> {
        let (done, fetched) = watch::channel(None);
        let this = Arc::clone(self);
        let task = async move {
            let result = this.bring(piece, bytes).await;
            if let Err(error) = &result {
                tracing::debug!(%piece, %error, "a piece cannot be had now");
            }
            if let Err(Unavailable::Missing(_) | Unavailable::Wrong(_)) = result {
                this.source.report_loss(piece).await;
            }
            this.under_way.lock().unwrap_or_else(PoisonError::into_inner).remove(&piece);
            done.send_replace(Some(result));
        };
        self.spawner.spawn("piece", Box::pin(task));
        fetched
    }

    async fn bring(self: &Arc<Self>, piece: ContentId, bytes: u64) -> Result<(), Unavailable> {
        if !(1..=PIECE_BYTES_MAX).contains(&bytes) {
            return Err(Unavailable::Wrong(piece));
        }
        let _place = self.fetches.acquire().await.map_err(|_| Unavailable::Disk("closed".to_owned()))?;
        // It may have come between the look that missed it and this fetch.
        if self.on_disk(move |this| this.store.len(piece)).await? == Some(bytes) {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let mut whole = BytesMut::new();
            while (whole.len() as u64) < bytes {
                let part = self.source.part(piece, whole.len() as u64, bytes).await?;
                if part.is_empty() {
                    return Err(Unavailable::Source(format!("piece {piece} came without bytes")));
                }
                whole.extend_from_slice(&part);
            }
            if self.keep(piece, whole.freeze()).await? {
                return Ok(());
            }
            tracing::warn!(%piece, "a piece came with other bytes than it has");
            self.source.distrust();
        }
        Err(Unavailable::Wrong(piece))
    }

    /// Keeps a piece that came from elsewhere; false if the bytes are not those of the piece.
    ///
    /// # Errors
    /// The disk.
    pub async fn keep(self: &Arc<Self>, piece: ContentId, bytes: Bytes) -> Result<bool, Unavailable> {
        self.on_disk(move |this| {
            let put = || this.store.put_as(piece, &bytes);
            let is_it = match (put(), &this.kept) {
                (Err(Fault::Full { .. }), Some(kept)) => {
                    let gone = kept.lock().unwrap_or_else(PoisonError::into_inner).make_room();
                    gone.into_iter().try_for_each(|piece| this.store.remove(piece))?;
                    put()?
                }
                (is_it, _) => is_it?,
            };
            if is_it {
                this.use_piece(piece, bytes.len() as u64)?;
            }
            Ok(is_it)
        })
        .await
    }

    /// Notes that a piece is used, and makes room. Blocks on the disk.
    fn use_piece(&self, piece: ContentId, bytes: u64) -> Result<(), Fault> {
        let Some(kept) = &self.kept else { return Ok(()) };
        let gone = kept.lock().unwrap_or_else(PoisonError::into_inner).use_piece(piece, bytes);
        gone.into_iter().try_for_each(|piece| self.store.remove(piece))
    }

    /// Some bytes of a piece from a position on, at least one; it is fetched if it is not here. Also says whether it was.
    ///
    /// # Errors
    /// They cannot be had now, or the piece ends before.
    pub async fn part(
        self: &Arc<Self>,
        piece: ContentId,
        from: u64,
        bytes_max: usize,
        piece_bytes: u64,
    ) -> Result<(Bytes, Fetch), Unavailable> {
        let left = piece_bytes.checked_sub(from).filter(|left| *left > 0 && bytes_max > 0).ok_or(Unavailable::Wrong(piece))?;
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

    /// Some bytes of a piece that is here; nothing if it is not.
    ///
    /// # Errors
    /// The disk, or the bytes go beyond the end of the piece.
    pub async fn read(
        self: &Arc<Self>,
        piece: ContentId,
        from: u64,
        bytes: usize,
        piece_bytes: u64,
    ) -> Result<Option<Bytes>, Unavailable> {
        let _place = self.reads.acquire().await.map_err(|_| Unavailable::Disk("closed".to_owned()))?;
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

/// A file to read from. What is not here is fetched when it is read.
#[derive(Clone)]
pub struct Payload {
    payloads: Arc<PieceCache>,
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

    /// The next bytes from a position on, `bytes_max` at most; none at the end.
    ///
    /// # Errors
    /// They cannot be had now.
    pub async fn read(&self, from: u64, bytes_max: usize) -> Result<Bytes, Unavailable> {
        if from >= self.size() {
            return Ok(Bytes::new());
        }
        let (number, within) = self.list.locate(from);
        let (piece, piece_bytes) = (self.list.pieces()[number as usize], self.list.piece_len(number));
        let (read, fetch) = self.payloads.part(piece, within, bytes_max, piece_bytes).await?;
        if fetch == Fetch::Done {
            self.look_ahead(number + 1);
        }
        Ok(read)
    }

    /// Has the next piece fetched, if it is not here either: whoever lacked one lacks the others, too.
    fn look_ahead(&self, number: u32) {
        let Some(piece) = self.list.pieces().get(number as usize).copied() else { return };
        let (payloads, bytes) = (Arc::clone(&self.payloads), self.list.piece_len(number));
        let task = async move {
            if let Ok(None) = payloads.on_disk(move |this| this.store.len(piece)).await {
                // Whoever reads it hears what became of it.
                let _is_here = payloads.fetch(piece, bytes).await.is_ok();
            }
        };
        self.payloads.spawner.spawn("next piece", Box::pin(task));
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
