//! The other nodes as the place where a node gets what it lacks.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_consensus::Handle;
use tidegate_pieces::{Source, Unavailable};
use tidegate_proto::peer::v1::{PayloadAnswer, PieceAnswer, PieceQuestion, answer, question};
use tidegate_replica::Result;
use tidegate_replica::limits::{PEER_QUESTION_MAX, WRITE_RETRY_PAUSE};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::limits::{JOIN_WAIT_MAX, PIECE_PART_WAIT_MAX};
use crate::payloads::about;
use crate::transport::Transport;

/// Fetches piece lists and pieces from the other nodes.
pub(crate) struct PeerSource {
    cluster: Handle,
    transport: Arc<Transport>,
    /// Who is asked first: whoever had something last.
    first: AtomicUsize,
}

impl PeerSource {
    pub(crate) fn new(cluster: Handle, transport: Arc<Transport>) -> Self {
        Self { cluster, transport, first: AtomicUsize::new(0) }
    }

    /// Tries one node after the other, until one has it.
    async fn ask<T>(&self, ask: impl AsyncFn(&Transport, u64) -> Option<T>) -> Result<Option<T>, Unavailable> {
        // A node serves devices as soon as it has joined the cluster. It joins the group that carries files moments later.
        let deadline = Instant::now() + JOIN_WAIT_MAX;
        while self.transport.peers().is_none() && self.cluster.status().members.len() > 1 && Instant::now() < deadline {
            tokio::time::sleep(WRITE_RETRY_PAUSE).await;
        }
        let others = self.transport.peers().unwrap_or_default();
        let first = self.first.load(Ordering::Relaxed);
        for step in 0..others.len() {
            let number = first.wrapping_add(step) % others.len();
            if let Some(found) = ask(&self.transport, others[number]).await {
                self.first.store(number, Ordering::Relaxed);
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

impl Source for PeerSource {
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
        Box::pin(self.ask(async move |transport, node| {
            let asked = transport.request(node, question::Kind::Payload(about(file)), Instant::now() + PEER_QUESTION_MAX);
            let Some(answer::Kind::Payload(PayloadAnswer { list })) = asked.await else { return None };
            PieceList::decode(Path::new("answer"), &list).ok().filter(|list| list.file() == file)
        }))
    }

    fn part(&self, piece: ContentId, from: u64, _piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async move {
            let found = self.ask(async move |transport, node| {
                let question = PieceQuestion { piece: Bytes::copy_from_slice(&piece.0), from };
                let asked = transport.request(node, question::Kind::Piece(question), Instant::now() + PIECE_PART_WAIT_MAX);
                let Some(answer::Kind::Piece(PieceAnswer { data })) = asked.await else { return None };
                Some(data).filter(|data| !data.is_empty())
            });
            found.await?.ok_or(Unavailable::Missing(piece))
        })
    }

    fn distrust(&self) {
        self.first.fetch_add(1, Ordering::Relaxed);
    }
}
