//! Fetches events that the archive of this node lacks from other nodes: after it joined or was sent a snapshot, and when a disk has lost
//! some.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_proto::peer::v1::{EventsAnswer, EventsQuestion, answer, question};
use tidegate_proto::storage::v1::EventBlock;
use tidegate_replica::codec::{decode_answer, encode_question};
use tidegate_replica::limits::PEER_QUESTION_MAX;
use tokio::time::Instant;

use crate::archive::EventArchive;
use crate::blocks::{block_in, events_in};
use crate::events::Events;
use crate::limits::{EVENT_FETCH_PAUSE, EVENT_FETCH_ROUNDS_MAX, EVENT_READ_BYTES};

/// What others have after a position.
pub(crate) enum Found {
    /// Events without a gap, the first ones that anybody has.
    Blocks(Vec<EventBlock>),
    /// Nobody has any.
    Nothing,
    /// Nobody has any, and nobody could be asked.
    NobodyThere,
}

/// Fills gaps whenever some are found.
pub(crate) async fn fetch(service: Arc<Events>) {
    let mut rounds = 0;
    loop {
        // The first pass is unconditional: events may be older than this node.
        if fill(&service, &service.archive).await || rounds >= EVENT_FETCH_ROUNDS_MAX {
            rounds = 0;
            service.archive.gaps.notified().await;
        } else {
            rounds += 1;
            tokio::time::sleep(EVENT_FETCH_PAUSE).await;
        }
    }
}

/// Goes through everything that is missing once; false if nobody could be asked.
async fn fill(service: &Arc<Events>, archive: &Arc<EventArchive>) -> bool {
    let mut from = archive.lacks_from();
    while let Some(missing) = archive.store.first_missing(from..archive.newest() + 1) {
        let blocks = match service.others_after(missing - 1).await {
            Found::Blocks(blocks) => blocks,
            Found::Nothing => return true,
            Found::NobodyThere => return false,
        };
        let Some(end) = blocks.last().map(|block| block.first + block.events.len() as u64) else { return true };
        tracing::info!(from = missing, to = end - 1, "events are fetched from another node");
        let (own, now_ms) = (Arc::clone(archive), service.replica.platform.clock.wall_ms());
        if service.replica.blocking("events fetched", move || own.take_in(&blocks, now_ms)).await != Ok(true) {
            return true;
        }
        // What others begin with comes after what nobody has.
        from = end.max(missing + 1);
    }
    true
}

impl EventArchive {
    /// From where on a missing event is one that could be kept. Those before the oldest may be gone because there was no room for them.
    fn lacks_from(&self) -> u64 {
        let has_room = self.store.bytes() < self.store.bounds().bytes_max / 2;
        let oldest = self.store.first_kept(0).filter(|_| !has_room);
        oldest.unwrap_or(self.base + 1).max(self.base + 1)
    }

    /// Keeps what others had; false if that cannot be done now.
    fn take_in(&self, blocks: &[EventBlock], now_ms: i64) -> bool {
        let age_max = i64::try_from(self.store.bounds().age_max.as_millis()).unwrap_or(i64::MAX);
        let young = blocks.iter().filter(|block| block.taken_in_at_ms >= now_ms.saturating_sub(age_max));
        let mut blocks = young.filter_map(block_in);
        let kept = blocks.try_for_each(|block| self.store.append(&block));
        kept.inspect_err(|fault| tracing::warn!(%fault, "events of other nodes cannot be kept")).is_ok()
    }

    /// The first events after a position that are here, without a gap. Blocks on the disk.
    pub(crate) fn answer(&self, question: &EventsQuestion) -> EventsAnswer {
        let next = self.store.first_kept(question.after.saturating_add(1));
        let blocks = next.map(|next| self.store.read(next, EVENT_READ_BYTES)).transpose();
        let blocks = blocks.inspect_err(|fault| tracing::warn!(%fault, "events cannot be read for another node"));
        let blocks = blocks.ok().flatten().unwrap_or_default();
        EventsAnswer { blocks: blocks.iter().map_while(|block| events_in(block).ok()).collect() }
    }
}

impl Events {
    /// Asks the other members what comes after a position, until one has the next event.
    pub(crate) async fn others_after(&self, after: u64) -> Found {
        let status = self.log.status();
        let others: Vec<u64> = status.members.iter().map(|line| line.member.id).filter(|node| *node != status.node).collect();
        let is_alone = others.is_empty() && status.is_member();
        let mut found = if is_alone { Found::Nothing } else { Found::NobodyThere };
        for node in others {
            let request = encode_question(question::Kind::Events(EventsQuestion { after }));
            let answer = self.log.ask(Target::Node(node), request, Instant::now() + PEER_QUESTION_MAX).await;
            let Some(answer::Kind::Events(EventsAnswer { blocks })) = answer.ok().and_then(|answer| decode_answer(&answer))
            else {
                continue;
            };
            let Some(first) = blocks.first().map(|block| block.first) else {
                found = if matches!(found, Found::NobodyThere) { Found::Nothing } else { found };
                continue;
            };
            let is_first = match &found {
                Found::Blocks(known) => known.first().is_some_and(|known| first < known.first),
                Found::Nothing | Found::NobodyThere => true,
            };
            if is_first {
                found = Found::Blocks(blocks);
            }
            if first <= after + 1 {
                break;
            }
        }
        found
    }
}
