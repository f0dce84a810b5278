//! Verifies the SHA-256 of an uploaded file in time slices. The client repeats its request and receives the progress.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use sha2::{Digest as _, Sha256};
use tidegate_pieces::{PieceCache, Unavailable};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::limits::{VERIFICATION_SLICE, VERIFICATIONS_MAX};

/// The next piece and the hash state of each unfinished verification.
#[derive(Default)]
pub(crate) struct Checksums(Mutex<HashMap<ContentId, (u32, Sha256)>>);

/// The result of one time slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verification {
    /// This many bytes have been hashed.
    InProgress(u64),
    /// The pieces have the declared SHA-256.
    Match,
    /// The pieces have this SHA-256 instead.
    Mismatch(ContentId),
}

impl Checksums {
    /// Continues the verification of a file, fetching pieces that this node lacks.
    pub(crate) async fn resume(&self, cache: &Arc<PieceCache>, list: &PieceList) -> Result<Verification, Unavailable> {
        // Keyed by the list, not the file: another upload may declare the same SHA-256 with different pieces.
        let key = ContentId::of(&list.encode());
        let progress = self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&key);
        let (file, began) = (list.file(), Instant::now());
        let (mut next, mut hash) = progress.unwrap_or_default();
        while let Some(piece) = list.pieces().get(next as usize).copied() {
            let (bytes, _) = cache.part(piece, 0, usize::MAX, list.piece_len(next)).await?;
            // Hashing a piece takes milliseconds, too long for an async thread.
            hash = cache
                .on_disk(move |_| {
                    hash.update(&bytes);
                    Ok(hash)
                })
                .await?;
            next += 1;
            if began.elapsed() > VERIFICATION_SLICE {
                break;
            }
        }
        if next as usize == list.pieces().len() {
            let found = ContentId(hash.finalize().into());
            return Ok(if found == file { Verification::Match } else { Verification::Mismatch(found) });
        }
        let mut progress = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if progress.len() >= VERIFICATIONS_MAX {
            progress.clear();
        }
        progress.insert(key, (next, hash));
        Ok(Verification::InProgress(u64::from(next) * u64::from(list.piece_bytes())))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use bytes::Bytes;
    use futures_util::future::BoxFuture;
    use tidegate_pieces::Source;
    use tidegate_store::PieceStore;
    use tidegate_store::testing::FaultVfs;

    use super::*;

    /// Has every piece of one byte, and needs more than a time slice for each.
    struct Slow;

    impl Source for Slow {
        fn list(&self, _: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
            Box::pin(async { Ok(None) })
        }

        fn part(&self, piece: ContentId, _: u64, _: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
            Box::pin(async move {
                tokio::time::advance(VERIFICATION_SLICE * 2).await;
                Ok((0..=u8::MAX).filter(|byte| ContentId::of(&[*byte]) == piece).collect())
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wrong_piece_list_does_not_inherit_the_progress_of_the_right_one() {
        let store = PieceStore::open(Arc::new(FaultVfs::new()), "/payloads".as_ref()).unwrap();
        let cache = PieceCache::new(store, Arc::new(Slow), Arc::new(tidegate_platform::TokioSpawner));
        let list = |pieces: &[u8]| PieceList::new(ContentId::of(b"ab"), 2, 1, pieces.chunks(1).map(ContentId::of).collect());
        let (checksums, right, wrong) = (Checksums::default(), list(b"ab").unwrap(), list(b"xb").unwrap());
        assert_eq!(checksums.resume(&cache, &right).await, Ok(Verification::InProgress(1)));
        assert_eq!(checksums.resume(&cache, &wrong).await, Ok(Verification::InProgress(1)));
        assert_eq!(checksums.resume(&cache, &wrong).await, Ok(Verification::Mismatch(ContentId::of(b"xb"))));
        assert_eq!(checksums.resume(&cache, &right).await, Ok(Verification::Match));
    }
}
