//! The other nodes as the place where a node gets what it lacks.

use std::path::Path;
use std::sync::Weak;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_payloads::{Source, Unavailable};
use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use super::about;
use super::limits::JOIN_WAIT_MAX;
use crate::context::Context;
use crate::limits::{EVENT_RETRY_PAUSE, PEER_QUESTION_MAX, PIECE_PART_WAIT_MAX};
use crate::wire::{PayloadAnswer, PieceAnswer, PieceQuestion, answer, question};

/// Fetches piece lists and pieces from the other nodes.
pub(super) struct Others {
    context: Weak<Context>,
    /// Who is asked first: whoever had something last.
    first: AtomicUsize,
}

impl Others {
    pub(super) fn new(context: Weak<Context>) -> Self {
        Self { context, first: AtomicUsize::new(0) }
    }

    /// Asks one after the other, until one has it.
    async fn ask<T>(&self, ask: impl AsyncFn(&crate::event_log::EventLog, u64) -> Option<T>) -> Result<Option<T>, Unavailable> {
        let unavailable = || Unavailable::Source("this node cannot ask the others now".to_owned());
        let context = self.context.upgrade().ok_or_else(unavailable)?;
        let log = context.event_log().ok_or_else(unavailable)?;
        // A node serves devices as soon as it has joined the cluster. It joins the event log, which carries files, moments later.
        let deadline = Instant::now() + JOIN_WAIT_MAX;
        let is_joining = || !log.status().is_member() && context.handle().is_ok_and(|cluster| cluster.status().members.len() > 1);
        while is_joining() && Instant::now() < deadline {
            tokio::time::sleep(EVENT_RETRY_PAUSE).await;
        }
        let status = log.status();
        let others: Vec<u64> = status.members.iter().map(|line| line.member.id).filter(|node| *node != status.node).collect();
        let first = self.first.load(Ordering::Relaxed);
        for step in 0..others.len() {
            let number = first.wrapping_add(step) % others.len();
            if let Some(found) = ask(log, others[number]).await {
                self.first.store(number, Ordering::Relaxed);
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

impl Source for Others {
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
        Box::pin(self.ask(async move |log, node| {
            let asked = log.ask_node(node, question::Kind::Payload(about(file)), Instant::now() + PEER_QUESTION_MAX);
            let Some(answer::Kind::Payload(PayloadAnswer { list })) = asked.await else { return None };
            PieceList::decode(Path::new("answer"), &list).ok().filter(|list| list.file() == file)
        }))
    }

    fn part(&self, piece: ContentId, from: u64, _piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async move {
            let found = self.ask(async move |log, node| {
                let question = PieceQuestion { piece: Bytes::copy_from_slice(&piece.0), from };
                let asked = log.ask_node(node, question::Kind::Piece(question), Instant::now() + PIECE_PART_WAIT_MAX);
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
