//! Fills gaps in this node's archive from its peers: after a join, a snapshot install, or data loss on disk.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_proto::peer::v1::{EventsAnswer, EventsQuestion, answer, question};
use tidegate_proto::storage::v1::EventBlock;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer;
use tokio::time::Instant;

use crate::archive::EventArchive;
use crate::blocks::{blank_erased_in, block_in};
use crate::events::Events;
use crate::limits::{BACKFILL_RETRIES_MAX, BACKFILL_RETRY_DELAY};
use crate::records::Records;

/// What the peers have after a position.
pub(crate) enum Found {
    /// The earliest contiguous events of any peer.
    Blocks(Vec<EventBlock>),
    /// No reachable peer has any.
    Nothing,
    /// No peer responded.
    Unreachable,
}

/// Fills gaps whenever some are found.
pub(crate) async fn run(service: Arc<Events>) {
    // Fetched events must be checked against all erasures.
    service.loaded().await;
    let mut rounds = 0;
    loop {
        // The first pass is unconditional: events may be older than this node.
        if fill(&service, &service.archive).await || rounds >= BACKFILL_RETRIES_MAX {
            rounds = 0;
            service.archive.gaps.notified().await;
        } else {
            rounds += 1;
            tokio::time::sleep(BACKFILL_RETRY_DELAY).await;
        }
    }
}

/// Makes one pass over all gaps; `false` if no peer responded.
async fn fill(service: &Arc<Events>, archive: &Arc<EventArchive>) -> bool {
    let mut from = archive.backfill_start();
    while let Some(missing) = archive.store.first_missing(from..archive.newest() + 1) {
        let blocks = match service.fetch_from_peers(missing - 1).await {
            Found::Blocks(blocks) => blocks,
            Found::Nothing => return true,
            Found::Unreachable => return false,
        };
        let Some(end) = blocks.last().map(|block| block.first + block.events.len() as u64) else { return true };
        tracing::info!(from = missing, to = end - 1, "fetching events from a peer");
        let (own, records, now_ms) =
            (Arc::clone(archive), Arc::clone(&service.records), service.replica.platform.clock.wall_ms());
        if service.replica.blocking("events fetched", move || own.append_fetched(blocks, &records, now_ms)).await != Ok(true) {
            return true;
        }
        // Skips the events that no peer has.
        from = end.max(missing + 1);
    }
    true
}

impl EventArchive {
    /// The first position worth fetching. Events before the oldest stored one may have been deleted for disk space.
    fn backfill_start(&self) -> u64 {
        let has_space = self.store.bytes() < self.store.bounds().bytes_max / 2;
        let oldest = self.store.first_retained(0).filter(|_| !has_space);
        oldest.unwrap_or(self.base + 1).max(self.base + 1)
    }

    /// Stores fetched blocks, except expired ones and erased events; `false` on a disk error.
    fn append_fetched(&self, mut blocks: Vec<EventBlock>, records: &Records, now_ms: i64) -> bool {
        let _backfill = self.lock_backfill();
        // The peer may not have applied an erasure that this node has already scrubbed.
        blank_erased_in(&mut blocks, &records.erasures());
        let age_max = i64::try_from(self.store.bounds().age_max.as_millis()).unwrap_or(i64::MAX);
        let unexpired = blocks.iter().filter(|block| block.taken_in_at_ms >= now_ms.saturating_sub(age_max));
        let mut blocks = unexpired.filter_map(block_in);
        let stored = blocks.try_for_each(|block| self.store.append(&block));
        stored.inspect_err(|fault| tracing::warn!(%fault, "cannot archive fetched events")).is_ok()
    }
}

impl Events {
    /// Requests the events after a position from each peer, until one has the very next event.
    pub(crate) async fn fetch_from_peers(&self, after: u64) -> Found {
        let status = self.log.status();
        let peers: Vec<u64> = status.peers().collect();
        let is_alone = peers.is_empty() && status.is_member();
        let mut found = if is_alone { Found::Nothing } else { Found::Unreachable };
        for node in peers {
            let request = question::Kind::Events(EventsQuestion { after });
            let response = peer::request(&self.log, Target::Node(node), request, Instant::now() + PEER_TIMEOUT).await;
            let Some(answer::Kind::Events(EventsAnswer { blocks })) = response else { continue };
            let Some(first) = blocks.first().map(|block| block.first) else {
                found = if matches!(found, Found::Unreachable) { Found::Nothing } else { found };
                continue;
            };
            let is_first = match &found {
                Found::Blocks(known) => known.first().is_some_and(|known| first < known.first),
                Found::Nothing | Found::Unreachable => true,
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
