//! Taking in a file as it comes, for callers that do not cut it into pieces themselves.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use sha2::{Digest as _, Sha256};
use tidegate_proto::peer::v1::PayloadQuestion;
use tidegate_replica::limits::WRITE_RETRY_PAUSE;
use tidegate_replica::{RequestError, Result};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::limits::{PAYLOAD_BYTES_MAX, PAYLOAD_SPREAD_MAX, PIECE_BYTES};
use crate::payloads::{Payloads, about};

/// A file of which some bytes have come.
pub struct StreamedUpload {
    service: Arc<Payloads>,
    size: u64,
    hash: Sha256,
    pieces: Vec<ContentId>,
    /// What makes no piece yet.
    rest: BytesMut,
}

impl Payloads {
    /// Begins to take in a file.
    pub async fn receive(self: &Arc<Self>) -> Result<StreamedUpload> {
        self.can_take_files().await?;
        let (hash, rest) = (Sha256::new(), BytesMut::new());
        Ok(StreamedUpload { service: Arc::clone(self), size: 0, hash, pieces: Vec::new(), rest })
    }
}

impl StreamedUpload {
    /// Takes the next bytes.
    pub async fn take(&mut self, bytes: Bytes) -> Result<()> {
        self.size += bytes.len() as u64;
        if self.size > PAYLOAD_BYTES_MAX {
            let rule = format!("must come to <= {PAYLOAD_BYTES_MAX} bytes");
            return Err(RequestError::field("data", self.size.to_string(), rule));
        }
        self.rest.extend_from_slice(&bytes);
        while self.rest.len() >= PIECE_BYTES as usize {
            let piece = self.rest.split_to(PIECE_BYTES as usize).freeze();
            self.keep(piece).await?;
        }
        Ok(())
    }

    async fn keep(&mut self, bytes: Bytes) -> Result<()> {
        self.service.can_take_files().await?;
        let (mut hash, content) = (std::mem::take(&mut self.hash), bytes.clone());
        let kept = self.service.pieces.on_disk(move |payloads| {
            hash.update(&bytes);
            Ok((hash, payloads.store().put(&bytes)?))
        });
        let (hash, piece) = kept.await?;
        self.hash = hash;
        self.pieces.push(piece);
        self.service.spread(piece, content).await
    }

    /// That was all: waits until a majority has the whole file.
    pub async fn finish(mut self) -> Result<PieceList> {
        if !self.rest.is_empty() {
            let rest = std::mem::take(&mut self.rest).freeze();
            self.keep(rest).await?;
        }
        let file = ContentId(self.hash.finalize().into());
        let list = PieceList::new(file, self.size, PIECE_BYTES, self.pieces);
        let list = list.ok_or_else(|| RequestError::field("data", "", "must not be empty"))?;
        self.service.complete(&list).await?;
        let deadline = Instant::now() + PAYLOAD_SPREAD_MAX;
        let question = PayloadQuestion { list: list.encode().into(), ..about(file) };
        while !self.service.holders(question.clone()).await?.are_enough() {
            if Instant::now() > deadline {
                return Err(RequestError::NotServing { why: format!("file {file} is on too few nodes; send it again") });
            }
            tokio::time::sleep(WRITE_RETRY_PAUSE).await;
        }
        self.service.report_upload(file).await;
        Ok(list)
    }
}
