//! Fetches hosted files from upstream for the edge's cache.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_pieces::{Source, Unavailable};
use tidegate_proto::edge::v1::{FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest};
use tidegate_store::{ContentId, PieceList};

use crate::limits::PIECE_PART_BYTES;
use crate::reports::Reports;

/// The upstream as a source of files.
pub(crate) struct Upstream(pub(crate) Arc<Reports>);

fn unavailable(error: impl ToString) -> Unavailable {
    Unavailable::Source(error.to_string())
}

fn id(content: ContentId) -> Bytes {
    Bytes::copy_from_slice(&content.0)
}

impl Source for Upstream {
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
        Box::pin(async move {
            let found = self.0.reporter.piece_list(&FetchPieceListRequest { sha256: id(file) }).await.map_err(unavailable)?;
            let Some(FetchPieceListResponse { size, piece_bytes, pieces }) = found else { return Ok(None) };
            let list = PieceList::from_ids(file, size, piece_bytes, &pieces);
            list.map(Some).ok_or_else(|| Unavailable::Source(format!("the upstream sent an invalid piece list for file {file}")))
        })
    }

    fn part(&self, piece: ContentId, from: u64, piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async move {
            let piece_bytes = u32::try_from(piece_bytes).unwrap_or(u32::MAX);
            let request = FetchPieceRequest { piece: id(piece), from, piece_bytes, bytes_max: PIECE_PART_BYTES };
            let found = self.0.reporter.piece(&request).await.map_err(unavailable)?;
            found.map(|part| part.data).ok_or(Unavailable::Missing(piece))
        })
    }
}
