//! Writes uploads and locally stored files to the shared bucket.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_replica::Result;
use tidegate_store::{ContentId, PieceList, PieceStore};

use crate::bucket::Bucket;
use crate::monitor::held_files;
use crate::payloads::{Payloads, STORE_DIR};

impl Payloads {
    /// The Unix time `quarters` quarters of the grace period ago. Objects written since then are not deleted soon.
    pub(crate) fn fresh_ms(&self, quarters: u32) -> i64 {
        let age = self.config.gc_grace * quarters / 4;
        self.replica.platform.clock.wall_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))
    }

    /// Replicates an uploaded piece to the bucket or, without one, to the peers.
    pub(crate) async fn replicate_piece(&self, piece: ContentId, bytes: Bytes) -> Result<()> {
        match self.bucket.as_ref() {
            Some(bucket) => bucket.put(piece, bytes).await?,
            None => self.offer_to_peers(piece, u32::try_from(bytes.len()).unwrap_or(u32::MAX)).await,
        }
        Ok(())
    }

    /// Stores the piece list of a verified file, which marks it as complete.
    pub(crate) async fn complete(&self, list: &PieceList) -> Result<()> {
        match self.bucket.as_ref() {
            Some(bucket) => bucket.put_list(list).await?,
            None => self.pieces.fetch_file(list).await?,
        }
        Ok(())
    }

    /// Numbers of the pieces that an upload has to write. The others are safe from garbage collection for a while.
    pub(crate) async fn pieces_to_upload(&self, bucket: &Bucket, list: &PieceList) -> Result<Vec<u32>> {
        if !self.retain_list(bucket, list).await? {
            return Ok(bucket.missing(list, Some(self.fresh_ms(2))).await?);
        }
        let missing = bucket.missing(list, None).await?;
        // Complete and yet held: a piece is corrupt, and its size does not show which.
        let is_corrupt = missing.is_empty() && held_files(self.replica.published()?.state.catalog()).contains(&list.file());
        Ok(if is_corrupt { (0..).take(list.pieces().len()).collect() } else { missing })
    }

    /// Whether the bucket has exactly this list, which then protects its pieces from garbage collection.
    pub(crate) async fn retain_list(&self, bucket: &Bucket, list: &PieceList) -> Result<bool> {
        Ok(bucket.retain(list.file(), self.fresh_ms(2)).await?.as_ref() == Some(list))
    }

    /// Copies wanted files into the bucket that this node has from local storage or a restore: each once, and again after it was lost.
    /// `copied` remembers each file with whether it was held.
    pub(crate) async fn copy_to_bucket(
        &self,
        bucket: &Bucket,
        wanted: &BTreeSet<ContentId>,
        copied: &mut BTreeSet<(ContentId, bool)>,
    ) -> Result<()> {
        let (vfs, directory) = (Arc::clone(&self.replica.platform.vfs), self.config.data_dir.join(STORE_DIR));
        if !vfs.exists(&directory).unwrap_or(false) {
            return Ok(());
        }
        let local = self.pieces.on_disk(move |_| PieceStore::open(vfs, &directory).map(Arc::new)).await?;
        let held = held_files(self.replica.published()?.state.catalog());
        copied.retain(|(file, was_held)| wanted.contains(file) && *was_held == held.contains(file));
        for file in wanted {
            let attempt = (*file, held.contains(file));
            if !copied.contains(&attempt) {
                self.copy_file(&local, bucket, *file).await?;
                copied.insert(attempt);
            }
        }
        Ok(())
    }

    async fn copy_file(&self, local: &Arc<PieceStore>, bucket: &Bucket, file: ContentId) -> Result<()> {
        let (cache, store) = (&self.pieces, Arc::clone(local));
        let list = cache.on_disk(move |_| store.list(file)).await;
        let list = list.inspect_err(|error| tracing::warn!(%file, %error, "cannot read a piece list on the disk"));
        let Ok(Some(list)) = list.map(|list| list.map(Arc::new)) else { return Ok(()) };
        self.ensure_claim().await?;
        let pieces = self.pieces_to_upload(bucket, &list).await?;
        if pieces.is_empty() && self.retain_list(bucket, &list).await? {
            return Ok(());
        }
        for number in pieces {
            let (store, list, piece) = (Arc::clone(local), Arc::clone(&list), list.pieces()[number as usize]);
            let read = cache.on_disk(move |_| Ok(store.piece_of(&list, number)?.filter(|bytes| ContentId::of(bytes) == piece)));
            // Another node may have it.
            let Some(bytes) = read.await? else { return Ok(()) };
            bucket.put(piece, bytes.into()).await?;
        }
        bucket.put_list(&list).await?;
        tracing::info!(%file, bytes = list.size(), "copied a file from the disk into the bucket");
        self.report_upload(file).await;
        Ok(())
    }
}
