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
        let progress = self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&list.file());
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
        progress.insert(file, (next, hash));
        Ok(Verification::InProgress(u64::from(next) * u64::from(list.piece_bytes())))
    }
}
