//! Uploads by piece. Any node accepts any piece, and every request is idempotent.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidegate_pieces::{Source as _, Unavailable};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::peer::v1::{PayloadQuestion, PieceOffer, question};
use tidegate_replica::limits::{PEER_TIMEOUT, WRITE_RETRY_DELAY};
use tidegate_replica::{RequestError, Result};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::checksums::Verification;
use crate::limits::{FILE_BYTES_MAX, PIECE_BYTES, PIECE_OFFER_TIMEOUT};
use crate::payloads::{Payloads, file_request, parse_id};

fn parse_list(list: Option<admin::PieceList>) -> Result<PieceList> {
    let list = list.ok_or_else(|| RequestError::field("list", "", "must be set"))?;
    let file = parse_id(&list.sha256).ok_or_else(|| RequestError::field("list.sha256", "", "must have 32 bytes"))?;
    let size = list.size;
    if !(1..=FILE_BYTES_MAX).contains(&size) {
        return Err(RequestError::field("list.size", size.to_string(), format!("must be 1 to {FILE_BYTES_MAX} bytes")));
    }
    PieceList::from_ids(file, size, PIECE_BYTES, &list.pieces).ok_or_else(|| {
        let rule = format!("must have 32 bytes for each {PIECE_BYTES} bytes of the file");
        RequestError::field("list.pieces", list.pieces.len().to_string(), rule)
    })
}

impl Payloads {
    /// Returns the numbers of the pieces that the client must upload.
    pub async fn begin_upload(&self, wanted: Option<admin::PieceList>) -> Result<Vec<u32>> {
        let list = parse_list(wanted)?;
        self.ensure_uploadable().await?;
        if let Some(bucket) = self.bucket.as_ref() {
            return self.pieces_to_upload(bucket, &list).await;
        }
        self.collector.lock().await.use_pieces(&list);
        Ok(self.pieces.on_disk(move |cache| cache.store().missing(&list)).await?)
    }

    /// Fails unless this node can accept uploads. Files travel on the event log's connections, which exist shortly after a
    /// cluster is initialized.
    pub(crate) async fn ensure_uploadable(&self) -> Result<()> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        while self.transport.peers().is_none() {
            if Instant::now() > deadline {
                return Err(RequestError::NotServing { reason: "the event log is being initialized".to_owned() });
            }
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
        }
        if self.replica.consensus.status().is_disk_low { Err(RequestError::DiskLow) } else { self.ensure_claim().await }
    }

    /// Stores one piece and replicates it at once, so that all disks work in parallel.
    pub async fn put_piece(&self, request: admin::PutPieceRequest) -> Result<()> {
        let piece = parse_id(&request.sha256).ok_or_else(|| RequestError::field("sha256", "", "must have 32 bytes"))?;
        if !(1..=PIECE_BYTES as usize).contains(&request.data.len()) {
            let rule = format!("must have 1 to {PIECE_BYTES} bytes");
            return Err(RequestError::field("data", request.data.len().to_string(), rule));
        }
        self.ensure_uploadable().await?;
        if !self.pieces.put(piece, request.data.clone()).await? {
            let found = ContentId::of(&request.data);
            return Err(RequestError::field("data", found.to_string(), format!("must have the SHA-256 {piece}")));
        }
        self.replicate_piece(piece, request.data).await
    }

    /// Offers a piece to the other voters, and waits for a majority or a timeout. They fetch what they still lack when the upload
    /// ends.
    pub(crate) async fn offer_to_peers(&self, piece: ContentId, bytes: u32) {
        let others: Vec<u64> = self.all_voters().nodes.into_iter().filter(|node| *node != self.replica.config.node).collect();
        let offer = PieceOffer { piece: Bytes::copy_from_slice(&piece.0), bytes };
        let deadline = Instant::now() + PIECE_OFFER_TIMEOUT;
        let mut offers: FuturesUnordered<_> = others
            .iter()
            .map(|node| self.transport.request(*node, question::Kind::PieceOffer(offer.clone()), deadline))
            .collect();
        // This node is one of the majority.
        let mut lacking = others.len().div_ceil(2);
        while lacking > 0
            && let Some(response) = offers.next().await
        {
            lacking -= usize::from(response.is_some());
        }
    }

    /// Verifies and replicates a file for a bounded time. The client repeats the request until the file is ready.
    pub async fn finish_upload(&self, wanted: Option<admin::PieceList>) -> Result<admin::FinishUploadResponse> {
        let list = parse_list(wanted)?;
        let (file, cache) = (list.file(), &self.pieces);
        let is_complete = match self.bucket.as_ref() {
            Some(bucket) => self.retain_list(bucket, &list).await? && bucket.missing(&list, None).await?.is_empty(),
            None => self.complete_list(file).await.is_some(),
        };
        if !is_complete {
            self.ensure_uploadable().await?;
            self.ensure_pieces(&list).await?;
            match self.checksums.resume(cache, &list).await? {
                Verification::InProgress(verified_bytes) => {
                    return Ok(admin::FinishUploadResponse { verified_bytes, ..Default::default() });
                }
                Verification::Match => self.complete(&list).await?,
                Verification::Mismatch(found) => {
                    let rule = format!("must be that of the file, which is {found}");
                    return Err(RequestError::field("list.sha256", file.to_string(), rule));
                }
            }
        }
        let request = PayloadQuestion { list: list.encode().into(), ..file_request(file) };
        let holders = self.holders(request).await?;
        if holders.is_majority() {
            self.report_upload(file).await;
        }
        Ok(admin::FinishUploadResponse { ready: holders.is_majority(), verified_bytes: list.size(), nodes: holders.nodes })
    }

    /// Fails unless every piece was uploaded. Fetches those that went to other nodes.
    async fn ensure_pieces(&self, list: &PieceList) -> Result<()> {
        let lacking = |number: u32| RequestError::field("list.pieces", number.to_string(), "must be uploaded first");
        if let Some(bucket) = self.bucket.as_ref() {
            let missing = bucket.missing(list, Some(self.fresh_ms(3))).await?;
            return missing.first().map_or(Ok(()), |number| Err(lacking(*number)));
        }
        let (cache, wanted) = (&self.pieces, list.clone());
        for number in cache.on_disk(move |cache| cache.store().missing(&wanted)).await? {
            let piece = list.pieces()[number as usize];
            cache.fetch(piece, list.piece_len(number)).await.map_err(|error| match error {
                Unavailable::Source(_) | Unavailable::Missing(_) => lacking(number),
                other => other.into(),
            })?;
        }
        Ok(())
    }

    /// The size of a file, and the nodes that store it.
    pub async fn payload_state(&self, request: &admin::GetPayloadRequest) -> Result<admin::GetPayloadResponse> {
        let sha256 = request.sha256.as_str();
        let file =
            ContentId::parse(sha256).ok_or_else(|| RequestError::field("sha256", sha256, "must be 64 hexadecimal digits"))?;
        let known = match self.bucket.as_ref() {
            Some(bucket) => bucket.list(file).await?.map(Arc::new),
            None => self.pieces.list(file).await?,
        };
        let is_trusted = request.quick && known.is_some() && self.bucket.is_some();
        let holders = if is_trusted { self.all_voters() } else { self.holders(file_request(file)).await? };
        if holders.nodes.is_empty() && !request.quick {
            self.report_loss(file).await;
        }
        let list = known.ok_or_else(|| RequestError::NotFound(format!("file {file}"), None))?;
        let needed = u32::try_from(holders.needed).unwrap_or(u32::MAX);
        let nodes: BTreeSet<u64> = holders.nodes.into_iter().collect();
        Ok(admin::GetPayloadResponse { size: list.size(), nodes: nodes.into_iter().collect(), needed })
    }
}
