//! Comparing an uploaded file with its SHA-256, a bounded time at once: the caller asks again, and hears how far it is.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use sha2::{Digest as _, Sha256};
use tidegate_pieces::{PieceCache, Unavailable};
use tidegate_replica::Result;
use tidegate_store::{ContentId, PieceList};

use crate::limits::{PAYLOAD_COMPARED_FOR, PAYLOADS_COMPARED_MAX};

/// How far files have been compared.
#[derive(Default)]
pub(crate) struct Checksums(Mutex<HashMap<ContentId, (u32, Sha256)>>);

/// What is known of a file after some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Checked {
    /// So many bytes were read.
    Partly(u64),
    /// The pieces make up the file.
    Same,
    /// They make up this one.
    Other(ContentId),
}

impl Checksums {
    /// Goes on where the last call has stopped. Pieces that are not here are fetched.
    pub(crate) async fn go_on(&self, payloads: &Arc<PieceCache>, list: &PieceList) -> Result<Checked, Unavailable> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&list.file());
        let (file, began) = (list.file(), Instant::now());
        let (mut next, mut hash) = known.unwrap_or_default();
        while let Some(piece) = list.pieces().get(next as usize).copied() {
            let (bytes, _) = payloads.part(piece, 0, usize::MAX, list.piece_len(next)).await?;
            // A few milliseconds of work, away from the async threads.
            hash = payloads
                .on_disk(move |_| {
                    hash.update(&bytes);
                    Ok(hash)
                })
                .await?;
            next += 1;
            if began.elapsed() > PAYLOAD_COMPARED_FOR {
                break;
            }
        }
        if next as usize == list.pieces().len() {
            let found = ContentId(hash.finalize().into());
            return Ok(if found == file { Checked::Same } else { Checked::Other(found) });
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= PAYLOADS_COMPARED_MAX {
            known.clear();
        }
        known.insert(file, (next, hash));
        Ok(Checked::Partly(u64::from(next) * u64::from(list.piece_bytes())))
    }
}
