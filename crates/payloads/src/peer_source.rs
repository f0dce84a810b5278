//! The peers of a node as the source of its piece cache.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_consensus::Handle;
use tidegate_pieces::{Source, Unavailable};
use tidegate_proto::peer::v1::{PayloadAnswer, PieceAnswer, PieceQuestion, answer, question};
use tidegate_replica::limits::{PEER_TIMEOUT, WRITE_RETRY_DELAY};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::limits::{JOIN_TIMEOUT, PIECE_PART_TIMEOUT};
use crate::payloads::file_request;
use crate::transport::Transport;

/// Fetches piece lists and pieces from the other nodes.
pub(crate) struct PeerSource {
    cluster: Handle,
    transport: Arc<Transport>,
    /// The index of the peer to try first: the last one that succeeded.
    first: AtomicUsize,
}

impl PeerSource {
    pub(crate) fn new(cluster: Handle, transport: Arc<Transport>) -> Self {
        Self { cluster, transport, first: AtomicUsize::new(0) }
    }

    /// Sends `request` to one peer after the other, until `parse` accepts a response.
    async fn try_peers<T>(
        &self,
        request: question::Kind,
        timeout: Duration,
        parse: impl Fn(answer::Kind) -> Option<T>,
    ) -> Option<T> {
        // A node serves devices as soon as it has joined the cluster. It joins the group that carries files moments later.
        let deadline = Instant::now() + JOIN_TIMEOUT;
        while self.transport.peers().is_none() && self.cluster.status().members.len() > 1 && Instant::now() < deadline {
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
        }
        let peers = self.transport.peers().unwrap_or_default();
        let first = self.first.load(Ordering::Relaxed);
        for step in 0..peers.len() {
            let number = first.wrapping_add(step) % peers.len();
            let response = self.transport.request(peers[number], request.clone(), Instant::now() + timeout).await;
            if let Some(found) = response.and_then(&parse) {
                self.first.store(number, Ordering::Relaxed);
                return Some(found);
            }
        }
        None
    }
}

impl Source for PeerSource {
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
        let parse = move |response| {
            let answer::Kind::Payload(PayloadAnswer { list }) = response else { return None };
            PieceList::decode(Path::new("response"), &list).ok().filter(|list| list.file() == file)
        };
        Box::pin(async move { Ok(self.try_peers(question::Kind::Payload(file_request(file)), PEER_TIMEOUT, parse).await) })
    }

    fn part(&self, piece: ContentId, from: u64, _piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        let request = question::Kind::Piece(PieceQuestion { piece: Bytes::copy_from_slice(&piece.0), from });
        let parse = |response| {
            let answer::Kind::Piece(PieceAnswer { data }) = response else { return None };
            Some(data).filter(|data| !data.is_empty())
        };
        Box::pin(async move { self.try_peers(request, PIECE_PART_TIMEOUT, parse).await.ok_or(Unavailable::Missing(piece)) })
    }

    fn distrust(&self) {
        self.first.fetch_add(1, Ordering::Relaxed);
    }
}
