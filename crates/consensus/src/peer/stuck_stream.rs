//! Ends a replication stream whose next entries were purged (ADR 0002).
//!
//! openraft then sends empty appends for ever, and does not look for the follower's new position until the stream ends. Ending a
//! healthy stream is harmless: openraft opens the next one.

use futures_util::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;

use crate::limits::STUCK_APPENDS_MAX;
use crate::node::types::Types;
use crate::runtime::Runtime;

/// Forwards requests until several in a row were empty although the log has later entries. It drops none, because openraft has
/// recorded each one as sent.
pub(crate) fn until_stuck<Rt: Runtime>(
    input: impl Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static,
    appended: watch::Receiver<u64>,
) -> impl Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static {
    Box::pin(stream::unfold((input, appended, 0), |(mut input, appended, stuck)| async move {
        if stuck == STUCK_APPENDS_MAX {
            return None;
        }
        let request = input.next().await?;
        let is_stuck = request.entries.is_empty() && request.prev_log_id.map_or(0, |last| last.index) < *appended.borrow();
        Some((request, (input, appended, if is_stuck { stuck + 1 } else { 0 })))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::types::{Vote, log_id};
    use crate::runtime::Production;

    #[tokio::test]
    async fn only_empty_appends_behind_the_log_end_a_stream() {
        for (sent, expected) in [(5, STUCK_APPENDS_MAX), (9, 100)] {
            let (vote, prev_log_id) = (Vote::new_committed(1, 1), Some(log_id(1, sent)));
            let empty = move || AppendEntriesRequest { vote, prev_log_id, leader_commit: None, entries: Vec::new() };
            let input = stream::repeat_with(empty).take(100);
            assert_eq!(until_stuck::<Production>(input, watch::channel(9).1).count().await, expected);
        }
    }
}
