//! Taking in a file as it comes, for callers that do not cut it into pieces themselves.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use sha2::{Digest as _, Sha256};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use super::about;
use crate::context::Context;
use crate::limits::{PAYLOAD_BYTES_MAX, PAYLOAD_SPREAD_MAX, PIECE_BYTES, WRITE_RETRY_PAUSE};
use crate::refusal::AdminCallError;
use crate::wire::PayloadQuestion;

/// A file of which some bytes have come.
pub(crate) struct StreamedUpload {
    context: Arc<Context>,
    size: u64,
    hash: Sha256,
    pieces: Vec<ContentId>,
    /// What makes no piece yet.
    rest: BytesMut,
}

impl Context {
    /// Begins to take in a file.
    pub(crate) async fn receive(self: &Arc<Self>) -> Result<StreamedUpload, AdminCallError> {
        self.can_take_files().await?;
        let (hash, rest) = (Sha256::new(), BytesMut::new());
        Ok(StreamedUpload { context: Arc::clone(self), size: 0, hash, pieces: Vec::new(), rest })
    }
}

impl StreamedUpload {
    /// Takes the next bytes.
    pub(crate) async fn take(&mut self, bytes: Bytes) -> Result<(), AdminCallError> {
        self.size += bytes.len() as u64;
        if self.size > PAYLOAD_BYTES_MAX {
            let rule = format!("must come to <= {PAYLOAD_BYTES_MAX} bytes");
            return Err(AdminCallError::field("data", self.size.to_string(), rule));
        }
        self.rest.extend_from_slice(&bytes);
        while self.rest.len() >= PIECE_BYTES as usize {
            let piece = self.rest.split_to(PIECE_BYTES as usize).freeze();
            self.keep(piece).await?;
        }
        Ok(())
    }

    async fn keep(&mut self, bytes: Bytes) -> Result<(), AdminCallError> {
        self.context.can_take_files().await?;
        let (mut hash, content) = (std::mem::take(&mut self.hash), bytes.clone());
        let kept = self.context.payloads()?.on_disk(move |payloads| {
            hash.update(&bytes);
            Ok((hash, payloads.store().put(&bytes)?))
        });
        let (hash, piece) = kept.await?;
        self.hash = hash;
        self.pieces.push(piece);
        self.context.spread(piece, content).await
    }

    /// That was all: waits until a majority has the whole file.
    pub(crate) async fn finish(mut self) -> Result<PieceList, AdminCallError> {
        if !self.rest.is_empty() {
            let rest = std::mem::take(&mut self.rest).freeze();
            self.keep(rest).await?;
        }
        let file = ContentId(self.hash.finalize().into());
        let list = PieceList::new(file, self.size, PIECE_BYTES, self.pieces);
        let list = list.ok_or_else(|| AdminCallError::field("data", "", "must not be empty"))?;
        self.context.complete(&list).await?;
        let deadline = Instant::now() + PAYLOAD_SPREAD_MAX;
        let question = PayloadQuestion { list: list.encode().into(), ..about(file) };
        while !self.context.holders(question.clone()).await?.are_enough() {
            if Instant::now() > deadline {
                return Err(AdminCallError::NotServing { why: format!("file {file} is on too few nodes; send it again") });
            }
            tokio::time::sleep(WRITE_RETRY_PAUSE).await;
        }
        self.context.report_upload(file).await;
        Ok(list)
    }
}
