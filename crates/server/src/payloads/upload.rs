//! Taking files in, piece by piece: any node takes any piece, and each call may be repeated.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidegate_consensus::MemberKind;
use tidegate_machine::settings::EVENT_LOG;
use tidegate_payloads::{Source as _, Unavailable};
use tidegate_proto::admin::v1 as admin;
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use super::checksums::Checked;
use super::{PieceOffer, about, id};
use crate::context::Context;
use crate::limits::{PAYLOAD_BYTES_MAX, PEER_QUESTION_MAX, PIECE_BYTES, PIECE_OFFER_WAIT_MAX, WRITE_RETRY_PAUSE};
use crate::refusal::AdminCallError;
use crate::wire::{PayloadQuestion, question};

impl From<Unavailable> for AdminCallError {
    fn from(error: Unavailable) -> Self {
        match error {
            Unavailable::Full => Self::DiskLow,
            Unavailable::Missing(piece) | Unavailable::Wrong(piece) => Self::NotFound(format!("piece {piece}"), None),
            other => Self::NotServing { why: other.to_string() },
        }
    }
}

/// Reads the list of a file that is to be uploaded.
fn list(list: Option<admin::PieceList>) -> Result<PieceList, AdminCallError> {
    let list = list.ok_or_else(|| AdminCallError::field("list", "", "must be set"))?;
    let file = id(&list.sha256).ok_or_else(|| AdminCallError::field("list.sha256", "", "must have 32 bytes"))?;
    let size = list.size;
    if !(1..=PAYLOAD_BYTES_MAX).contains(&size) {
        return Err(AdminCallError::field("list.size", size.to_string(), format!("must be 1 to {PAYLOAD_BYTES_MAX} bytes")));
    }
    PieceList::from_ids(file, size, PIECE_BYTES, &list.pieces).ok_or_else(|| {
        let rule = format!("must have 32 bytes for each {PIECE_BYTES} bytes of the file");
        AdminCallError::field("list.pieces", list.pieces.len().to_string(), rule)
    })
}

impl Context {
    /// Which pieces of a file are to be sent to this node.
    pub(crate) async fn begin_upload(&self, wanted: Option<admin::PieceList>) -> Result<Vec<u32>, AdminCallError> {
        let list = list(wanted)?;
        self.can_take_files().await?;
        if let Some(bucket) = self.bucket() {
            return self.pieces_to_upload(bucket, &list).await;
        }
        self.files.collector.lock().await.use_pieces(&list);
        Ok(self.payloads()?.on_disk(move |payloads| payloads.store().missing(&list)).await?)
    }

    /// Whether a file can be taken in. Nodes give each other files on the way of the event log, which a cluster of older builds gets when
    /// it is raised to it, and a new one in its first moments.
    pub(super) async fn can_take_files(&self) -> Result<(), AdminCallError> {
        let deadline = Instant::now() + PEER_QUESTION_MAX;
        while !self.event_log().is_some_and(|log| log.status().is_member()) {
            let published = self.snapshots.load();
            let current = published.state.settings().cluster_version;
            if current < EVENT_LOG && published.state.config_version() > 0 {
                return Err(AdminCallError::ClusterTooOld { needed: EVENT_LOG, current });
            }
            drop(published);
            if Instant::now() > deadline {
                return Err(AdminCallError::NotServing { why: "the event log is being founded".to_owned() });
            }
            tokio::time::sleep(WRITE_RETRY_PAUSE).await;
        }
        if self.handle()?.status().is_disk_low { Err(AdminCallError::DiskLow) } else { self.ensure_claim().await }
    }

    /// Takes in one piece. The other nodes get it meanwhile: so the disks of all work at once.
    pub(crate) async fn put_piece(&self, request: admin::PutPieceRequest) -> Result<(), AdminCallError> {
        let piece = id(&request.sha256).ok_or_else(|| AdminCallError::field("sha256", "", "must have 32 bytes"))?;
        if !(1..=PIECE_BYTES as usize).contains(&request.data.len()) {
            let rule = format!("must have 1 to {PIECE_BYTES} bytes");
            return Err(AdminCallError::field("data", request.data.len().to_string(), rule));
        }
        self.can_take_files().await?;
        if !self.payloads()?.keep(piece, request.data.clone()).await? {
            let found = ContentId::of(&request.data);
            return Err(AdminCallError::field("data", found.to_string(), format!("must have the SHA-256 {piece}")));
        }
        self.spread(piece, request.data).await
    }

    /// Has the other nodes fetch a piece. Waits until a majority has it, or for a moment: what they lack in the end they get later.
    pub(super) async fn pass_on(&self, piece: ContentId, bytes: u32) {
        let (Ok(handle), Some(log)) = (self.handle(), self.event_log()) else { return };
        let status = handle.status();
        let voters = status.members.iter().filter(|line| line.kind == MemberKind::Voter).map(|line| line.member.id);
        let others: Vec<u64> = voters.filter(|node| *node != status.node).collect();
        let offer = PieceOffer { piece: Bytes::copy_from_slice(&piece.0), bytes };
        let deadline = Instant::now() + PIECE_OFFER_WAIT_MAX;
        let mut offers: FuturesUnordered<_> =
            others.iter().map(|node| log.ask_node(*node, question::Kind::PieceOffer(offer.clone()), deadline)).collect();
        // This node is one of the majority.
        let mut lacking = others.len().div_ceil(2);
        while lacking > 0
            && let Some(taken) = offers.next().await
        {
            lacking -= usize::from(taken.is_some());
        }
    }

    /// Puts a file together, as far as that goes in a moment.
    pub(crate) async fn finish_upload(
        &self,
        wanted: Option<admin::PieceList>,
    ) -> Result<admin::FinishUploadResponse, AdminCallError> {
        let list = list(wanted)?;
        let (file, payloads) = (list.file(), self.payloads()?);
        let is_whole = match self.bucket() {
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
                    return Err(AdminCallError::field("list.sha256", file.to_string(), rule));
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
    async fn have_pieces(&self, list: &PieceList) -> Result<(), AdminCallError> {
        let lacking = |number: u32| AdminCallError::field("list.pieces", number.to_string(), "has to be sent first");
        if let Some(bucket) = self.bucket() {
            let missing = bucket.missing(list, Some(self.fresh_ms(3))).await?;
            return missing.first().map_or(Ok(()), |number| Err(lacking(*number)));
        }
        let (payloads, wanted) = (self.payloads()?, list.clone());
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
    pub(crate) async fn payload_state(
        &self,
        request: &admin::GetPayloadRequest,
    ) -> Result<admin::GetPayloadResponse, AdminCallError> {
        let sha256 = request.sha256.as_str();
        let file =
            ContentId::parse(sha256).ok_or_else(|| AdminCallError::field("sha256", sha256, "must be 64 hexadecimal digits"))?;
        let known = match self.bucket() {
            Some(bucket) => bucket.list(file).await?.map(Arc::new),
            None => self.payloads()?.list(file).await?,
        };
        let is_trusted = request.quick && known.is_some() && self.bucket().is_some();
        let holders = if is_trusted { self.all_voters()? } else { self.holders(about(file)).await? };
        if holders.nodes.is_empty() && !request.quick {
            self.report_loss(file).await;
        }
        let list = known.ok_or_else(|| AdminCallError::NotFound(format!("file {file}"), None))?;
        let needed = u32::try_from(holders.needed).unwrap_or(u32::MAX);
        let nodes: BTreeSet<u64> = holders.nodes.into_iter().collect();
        Ok(admin::GetPayloadResponse { size: list.size(), nodes: nodes.into_iter().collect(), needed })
    }
}
