//! The peer requests of the payloads service.

use std::path::Path;
use std::sync::Arc;

use tidegate_consensus::RpcRejection;
use tidegate_proto::peer::v1::{PayloadAnswer, PayloadQuestion, PieceAnswer, PieceOffer, PieceQuestion, answer, question};
use tidegate_replica::peer::Handled;
use tidegate_store::PieceList;

use crate::limits::PIECE_PART_BYTES;
use crate::payloads::{Payloads, parse_id};

pub(crate) async fn handle(payloads: Arc<Payloads>, request: question::Kind) -> Handled {
    Ok(match request {
        question::Kind::Piece(request) => answer::Kind::Piece(payloads.handle_piece_request(request).await),
        question::Kind::PieceOffer(offer) => {
            answer::Kind::Payload(payloads.handle_piece_offer(offer).await.ok_or(RpcRejection::Busy)?)
        }
        question::Kind::Payload(request) => answer::Kind::Payload(payloads.handle_file_request(request).await),
        question::Kind::RecheckFile(request) => answer::Kind::Payload(payloads.recheck_file(request).await),
        other => return Err(other.into()),
    })
}

impl Payloads {
    /// Reads a part of a piece; empty if this node does not store it.
    async fn handle_piece_request(&self, request: PieceQuestion) -> PieceAnswer {
        let read = async {
            let (piece, cache) = (parse_id(&request.piece)?, &self.pieces);
            let length = cache.on_disk(move |cache| cache.store().len(piece)).await.ok()??;
            let bytes = usize::try_from(length.checked_sub(request.from)?).ok()?.min(PIECE_PART_BYTES);
            cache.read(piece, request.from, bytes, length).await.ok()?
        };
        PieceAnswer { data: read.await.unwrap_or_default() }
    }

    /// Fetches a piece that a peer offers; `None` on failure.
    async fn handle_piece_offer(&self, offer: PieceOffer) -> Option<PayloadAnswer> {
        let (piece, cache) = (parse_id(&offer.piece)?, &self.pieces);
        let is_stored = cache.on_disk(move |cache| cache.store().len(piece)).await.ok()?.is_some();
        if !is_stored {
            cache.fetch(piece, offer.bytes.into()).await.ok()?;
        }
        Some(PayloadAnswer::default())
    }

    /// Returns the piece list if the file is complete here. Otherwise starts fetching it, if the request includes the list.
    pub(crate) async fn handle_file_request(&self, request: PayloadQuestion) -> PayloadAnswer {
        let Some(file) = parse_id(&request.file) else { return PayloadAnswer::default() };
        let mut collector = self.collector.lock().await;
        collector.use_file(file);
        if let Some(list) = self.complete_list(file).await {
            return PayloadAnswer { list: list.encode().into() };
        }
        drop(collector);
        let list = PieceList::decode(Path::new("request"), &request.list).ok().filter(|list| list.file() == file);
        if let Some(list) = list {
            self.spawn_fetch(list);
        }
        PayloadAnswer::default()
    }

    /// Fetches a file in the background. Concurrent calls share the fetch of each piece.
    fn spawn_fetch(&self, list: PieceList) {
        let cache = Arc::clone(&self.pieces);
        let task = async move {
            let file = list.file();
            if let Err(error) = cache.fetch_file(&list).await {
                tracing::debug!(%file, %error, "cannot fetch a file yet");
            }
        };
        self.replica.platform.spawner.spawn("payload", Box::pin(task));
    }
}
