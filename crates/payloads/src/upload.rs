//! Taking files in, piece by piece: any node takes any piece, and each call may be repeated.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidegate_consensus::MemberKind;
use tidegate_machine::settings::EVENT_LOG;
use tidegate_pieces::{Source as _, Unavailable};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::peer::v1::{PayloadQuestion, PieceOffer, question};
use tidegate_replica::limits::{PEER_QUESTION_MAX, WRITE_RETRY_PAUSE};
use tidegate_replica::{RequestError, Result};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::checksums::Checked;
use crate::limits::{PAYLOAD_BYTES_MAX, PIECE_BYTES, PIECE_OFFER_WAIT_MAX};
use crate::payloads::{Payloads, about, id};

/// Reads the list of a file that is to be uploaded.
fn list(list: Option<admin::PieceList>) -> Result<PieceList> {
    let list = list.ok_or_else(|| RequestError::field("list", "", "must be set"))?;
    let file = id(&list.sha256).ok_or_else(|| RequestError::field("list.sha256", "", "must have 32 bytes"))?;
    let size = list.size;
    if !(1..=PAYLOAD_BYTES_MAX).contains(&size) {
        return Err(RequestError::field("list.size", size.to_string(), format!("must be 1 to {PAYLOAD_BYTES_MAX} bytes")));
    }
    PieceList::from_ids(file, size, PIECE_BYTES, &list.pieces).ok_or_else(|| {
        let rule = format!("must have 32 bytes for each {PIECE_BYTES} bytes of the file");
        RequestError::field("list.pieces", list.pieces.len().to_string(), rule)
    })
}

impl Payloads {
    /// Which pieces of a file are to be sent to this node.
    pub async fn begin_upload(&self, wanted: Option<admin::PieceList>) -> Result<Vec<u32>> {
        let list = list(wanted)?;
        self.can_take_files().await?;
        if let Some(bucket) = self.bucket.as_ref() {
            return self.pieces_to_upload(bucket, &list).await;
        }
        self.collector.lock().await.use_pieces(&list);
        Ok(self.pieces.on_disk(move |payloads| payloads.store().missing(&list)).await?)
    }

    /// Whether a file can be taken in. Nodes give each other files on the way of the event log, which a cluster of older builds gets when
    /// it is raised to it, and a new one in its first moments.
    pub(crate) async fn can_take_files(&self) -> Result<()> {
        let deadline = Instant::now() + PEER_QUESTION_MAX;
        while self.transport.peers().is_none() {
            let published = self.replica.snapshots.load();
            let current = published.state.settings().cluster_version;
            if current < EVENT_LOG && published.state.config_version() > 0 {
                return Err(RequestError::ClusterTooOld { needed: EVENT_LOG, current });
            }
            drop(published);
            if Instant::now() > deadline {
                return Err(RequestError::NotServing { why: "the event log is being founded".to_owned() });
            }
            tokio::time::sleep(WRITE_RETRY_PAUSE).await;
        }
        if self.replica.consensus.status().is_disk_low { Err(RequestError::DiskLow) } else { self.ensure_claim().await }
    }

    /// Takes in one piece. The other nodes get it meanwhile: so the disks of all work at once.
    pub async fn put_piece(&self, request: admin::PutPieceRequest) -> Result<()> {
        let piece = id(&request.sha256).ok_or_else(|| RequestError::field("sha256", "", "must have 32 bytes"))?;
        if !(1..=PIECE_BYTES as usize).contains(&request.data.len()) {
            let rule = format!("must have 1 to {PIECE_BYTES} bytes");
            return Err(RequestError::field("data", request.data.len().to_string(), rule));
        }
        self.can_take_files().await?;
        if !self.pieces.keep(piece, request.data.clone()).await? {
            let found = ContentId::of(&request.data);
            return Err(RequestError::field("data", found.to_string(), format!("must have the SHA-256 {piece}")));
        }
        self.spread(piece, request.data).await
    }

    /// Has the other nodes fetch a piece. Waits until a majority has it, or for a moment: what they lack in the end they get later.
    pub(crate) async fn pass_on(&self, piece: ContentId, bytes: u32) {
        let status = self.replica.consensus.status();
        let voters = status.members.iter().filter(|line| line.kind == MemberKind::Voter).map(|line| line.member.id);
        let others: Vec<u64> = voters.filter(|node| *node != status.node).collect();
        let offer = PieceOffer { piece: Bytes::copy_from_slice(&piece.0), bytes };
        let deadline = Instant::now() + PIECE_OFFER_WAIT_MAX;
        let mut offers: FuturesUnordered<_> = others
            .iter()
            .map(|node| self.transport.request(*node, question::Kind::PieceOffer(offer.clone()), deadline))
            .collect();
        // This node is one of the majority.
        let mut lacking = others.len().div_ceil(2);
        while lacking > 0
            && let Some(taken) = offers.next().await
        {
            lacking -= usize::from(taken.is_some());
        }
    }

    /// Puts a file together, as far as that goes in a moment.
    pub async fn finish_upload(&self, wanted: Option<admin::PieceList>) -> Result<admin::FinishUploadResponse> {
        let list = list(wanted)?;
        let (file, payloads) = (list.file(), &self.pieces);
        let is_whole = match self.bucket.as_ref() {
            Some(bucket) => self.retain_list(bucket, &list).await? && bucket.missing(&list, None).await?.is_empty(),
            None => self.whole_payload(file).await.is_some(),
        };
        if !is_whole {
            self.can_take_files().await?;
            self.have_pieces(&list).await?;
            match self.checksums.go_on(payloads, &list).await? {
                Checked::Partly(verified_bytes) => {
                    return Ok(admin::FinishUploadResponse { verified_bytes, ..Default::default() });
                }
                Checked::Same => self.complete(&list).await?,
                Checked::Other(found) => {
                    let rule = format!("must be that of the file, which is {found}");
                    return Err(RequestError::field("list.sha256", file.to_string(), rule));
                }
            }
        }
        let question = PayloadQuestion { list: list.encode().into(), ..about(file) };
        let holders = self.holders(question).await?;
        if holders.are_enough() {
            self.report_upload(file).await;
        }
        Ok(admin::FinishUploadResponse { ready: holders.are_enough(), verified_bytes: list.size(), nodes: holders.nodes })
    }

    /// Sees that all pieces of a file have come, be it to other nodes.
    async fn have_pieces(&self, list: &PieceList) -> Result<()> {
        let lacking = |number: u32| RequestError::field("list.pieces", number.to_string(), "has to be sent first");
        if let Some(bucket) = self.bucket.as_ref() {
            let missing = bucket.missing(list, Some(self.fresh_ms(3))).await?;
            return missing.first().map_or(Ok(()), |number| Err(lacking(*number)));
        }
        let (payloads, wanted) = (&self.pieces, list.clone());
        for number in payloads.on_disk(move |payloads| payloads.store().missing(&wanted)).await? {
            let piece = list.pieces()[number as usize];
            payloads.fetch(piece, list.piece_len(number)).await.map_err(|error| match error {
                Unavailable::Source(_) | Unavailable::Missing(_) => lacking(number),
                other => other.into(),
            })?;
        }
        Ok(())
    }

    /// Where a file is.
    pub async fn payload_state(&self, request: &admin::GetPayloadRequest) -> Result<admin::GetPayloadResponse> {
        let sha256 = request.sha256.as_str();
        let file =
            ContentId::parse(sha256).ok_or_else(|| RequestError::field("sha256", sha256, "must be 64 hexadecimal digits"))?;
        let known = match self.bucket.as_ref() {
            Some(bucket) => bucket.list(file).await?.map(Arc::new),
            None => self.pieces.list(file).await?,
        };
        let is_trusted = request.quick && known.is_some() && self.bucket.is_some();
        let holders = if is_trusted { self.all_voters()? } else { self.holders(about(file)).await? };
        if holders.nodes.is_empty() && !request.quick {
            self.report_loss(file).await;
        }
        let list = known.ok_or_else(|| RequestError::NotFound(format!("file {file}"), None))?;
        let needed = u32::try_from(holders.needed).unwrap_or(u32::MAX);
        let nodes: BTreeSet<u64> = holders.nodes.into_iter().collect();
        Ok(admin::GetPayloadResponse { size: list.size(), nodes: nodes.into_iter().collect(), needed })
    }
}
