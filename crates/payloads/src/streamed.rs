//! Streamed uploads, for clients that do not split files into pieces.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use sha2::{Digest as _, Sha256};
use tidegate_proto::peer::v1::PayloadQuestion;
use tidegate_replica::limits::WRITE_RETRY_DELAY;
use tidegate_replica::{RequestError, Result};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::limits::{FILE_BYTES_MAX, PIECE_BYTES, REPLICATION_TIMEOUT};
use crate::payloads::{Payloads, file_request};

/// An upload in progress.
pub struct StreamedUpload {
    service: Arc<Payloads>,
    size: u64,
    hash: Sha256,
    pieces: Vec<ContentId>,
    /// Buffered bytes, less than one piece.
    buffer: BytesMut,
}

impl Payloads {
    /// Starts a streamed upload.
    pub async fn begin_streamed_upload(self: &Arc<Self>) -> Result<StreamedUpload> {
        self.ensure_uploadable().await?;
        let (hash, buffer) = (Sha256::new(), BytesMut::new());
        Ok(StreamedUpload { service: Arc::clone(self), size: 0, hash, pieces: Vec::new(), buffer })
    }
}

impl StreamedUpload {
    /// Appends bytes to the file.
    pub async fn append(&mut self, bytes: Bytes) -> Result<()> {
        self.size += bytes.len() as u64;
        if self.size > FILE_BYTES_MAX {
            let rule = format!("must total <= {FILE_BYTES_MAX} bytes");
            return Err(RequestError::field("data", self.size.to_string(), rule));
        }
        self.buffer.extend_from_slice(&bytes);
        while self.buffer.len() >= PIECE_BYTES as usize {
            let piece = self.buffer.split_to(PIECE_BYTES as usize).freeze();
            self.store_piece(piece).await?;
        }
        Ok(())
    }

    async fn store_piece(&mut self, bytes: Bytes) -> Result<()> {
        self.service.ensure_uploadable().await?;
        let (mut hash, content) = (std::mem::take(&mut self.hash), bytes.clone());
        let stored = self.service.pieces.on_disk(move |cache| {
            hash.update(&bytes);
            Ok((hash, cache.store().put(&bytes)?))
        });
        let (hash, piece) = stored.await?;
        self.hash = hash;
        self.pieces.push(piece);
        self.service.replicate_piece(piece, content).await
    }

    /// Ends the upload, and waits until a majority stores the file.
    pub async fn finish(mut self) -> Result<PieceList> {
        if !self.buffer.is_empty() {
            let buffer = std::mem::take(&mut self.buffer).freeze();
            self.store_piece(buffer).await?;
        }
        let file = ContentId(self.hash.finalize().into());
        let list = PieceList::new(file, self.size, PIECE_BYTES, self.pieces);
        let list = list.ok_or_else(|| RequestError::field("data", "", "must not be empty"))?;
        self.service.complete(&list).await?;
        let deadline = Instant::now() + REPLICATION_TIMEOUT;
        let request = PayloadQuestion { list: list.encode().into(), ..file_request(file) };
        while !self.service.holders(request.clone()).await?.is_majority() {
            if Instant::now() > deadline {
                return Err(RequestError::NotServing { reason: format!("file {file} is on too few nodes; send it again") });
            }
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
        }
        self.service.report_upload(file).await;
        Ok(list)
    }
}
