//! Piggybacks commit notices on entries.
//!
//! Followers learn of a commit from the next entry, or else from an empty append that costs as much as an entry. During a burst,
//! the notice therefore waits briefly for the next entry. It never waits for an urgent proposal, so that a pause takes effect
//! everywhere at once, nor for a lone entry, whose writer may read from a follower next.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::{COMMIT_NOTICE_GAP, COMMIT_NOTICE_RUN, COMMIT_NOTICE_WAIT};
use crate::node::types::Types;
use crate::runtime::Runtime;

/// Counts the proposals whose commit must be announced at once.
#[derive(Debug, Default)]
pub(crate) struct Urgency {
    in_flight: AtomicU64,
    ended: AtomicU64,
}

/// Marks one urgent proposal as in flight until dropped.
#[derive(Debug)]
pub(crate) struct Urgent(Arc<Urgency>);

impl Urgency {
    pub(crate) fn begin(self: &Arc<Self>) -> Urgent {
        self.in_flight.fetch_add(1, Ordering::AcqRel);
        Urgent(Arc::clone(self))
    }

    /// Whether an urgent proposal was in flight since the last call. A finished one counts once more, because followers may not
    /// know of its commit yet.
    fn is_urgent(&self, seen: &mut u64) -> bool {
        let is_in_flight = self.in_flight.load(Ordering::Acquire) > 0;
        let ended = self.ended.load(Ordering::Acquire);
        std::mem::replace(seen, ended) != ended || is_in_flight
    }
}

impl Drop for Urgent {
    fn drop(&mut self) {
        // In this order it may be counted twice, but never missed.
        self.0.ended.fetch_add(1, Ordering::AcqRel);
        self.0.in_flight.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Forwards openraft's requests. During a burst, it polls for the next one only after an append or a short delay.
///
/// The delay must come before the poll, never during it: openraft holds a lock while it builds a request, and a half-polled
/// stream that waits for the follower would not release it.
pub(crate) fn coalesce_commits<Rt: Runtime, S>(
    input: S,
    urgency: Arc<Urgency>,
    appended: watch::Receiver<u64>,
) -> impl Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static
where
    S: Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static,
{
    let seen = urgency.ended.load(Ordering::Acquire);
    let delay = CommitDelay { urgency, appended, seen, sent: None, pace: MessageRate::default() };
    Box::pin(stream::unfold((input, delay), |(mut input, mut delay)| async move {
        delay.wait().await;
        let request = input.next().await?;
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        delay.sent = last.map(|last| last.index);
        if !request.entries.is_empty() {
            delay.pace.step(Instant::now());
        }
        Some((request, (input, delay)))
    }))
}

/// What decides whether a commit may wait.
struct CommitDelay {
    urgency: Arc<Urgency>,
    appended: watch::Receiver<u64>,
    /// The count of finished urgent proposals at the last check.
    seen: u64,
    /// Index of the last entry that the follower was sent.
    sent: Option<u64>,
    pace: MessageRate,
}

impl CommitDelay {
    async fn wait(&mut self) {
        let is_urgent = self.urgency.is_urgent(&mut self.seen);
        if let Some(sent) = self.sent
            && self.pace.is_burst()
            && !is_urgent
        {
            // An error means that the log is gone, and the node with it.
            let more = self.appended.wait_for(|last| *last > sent);
            let _is_more = tokio::time::timeout(COMMIT_NOTICE_WAIT, more).await.is_ok();
        }
    }
}

/// Detects bursts of entries.
#[derive(Default)]
struct MessageRate {
    last: Option<Instant>,
    /// Length of the current burst.
    run: u32,
}

impl MessageRate {
    fn step(&mut self, now: Instant) {
        let is_soon = self.last.replace(now).is_some_and(|last| now.duration_since(last) <= COMMIT_NOTICE_GAP);
        self.run = if is_soon { self.run.saturating_add(1) } else { 0 };
    }

    fn is_burst(&self) -> bool {
        self.run >= COMMIT_NOTICE_RUN
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use openraft::EntryPayload;
    use tokio::sync::mpsc;
    use tokio::time::{Duration, Instant, advance};

    use super::*;
    use crate::node::types::{Entry, Vote, log_id};
    use crate::runtime::Production;

    type Append = AppendEntriesRequest<Types<Production>>;

    /// An append up to `index`, with or without an entry.
    fn append(index: u64, has_entry: bool, commit: u64) -> Append {
        let entries = if has_entry { vec![Entry { log_id: log_id(1, index), payload: EntryPayload::Blank }] } else { Vec::new() };
        let previous = if has_entry { index - 1 } else { index };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(1, previous)),
            leader_commit: Some(log_id(1, commit)),
            entries,
        }
    }

    /// A fake source of openraft's requests.
    struct Leader {
        appended: watch::Sender<u64>,
        requests: mpsc::UnboundedSender<Append>,
        began: Instant,
    }

    /// Entry count and commit index of the next message.
    async fn next_message(stream: &mut (impl Stream<Item = Append> + Unpin)) -> Option<(usize, u64)> {
        let request = stream.next().await?;
        Some((request.entries.len(), request.leader_commit.unwrap().index))
    }

    fn leader(urgency: &Arc<Urgency>) -> (Leader, impl Stream<Item = Append> + Send + Unpin + use<>) {
        let (requests, receiver) = mpsc::unbounded_channel();
        let input = stream::unfold(receiver, |mut receiver| async move { Some((receiver.recv().await?, receiver)) });
        let appended = watch::Sender::new(0);
        let messages = coalesce_commits::<Production, _>(Box::pin(input), Arc::clone(urgency), appended.subscribe());
        (Leader { appended, requests, began: Instant::now() }, messages)
    }

    impl Leader {
        fn append(&self, index: u64, commit: u64) {
            self.requests.send(append(index, true, commit)).unwrap();
            self.appended.send_replace(index);
        }

        fn commit(&self, index: u64) {
            self.requests.send(append(index, false, index)).unwrap();
        }

        /// Time since the previous call.
        fn passed(&mut self) -> Duration {
            std::mem::replace(&mut self.began, Instant::now()).elapsed()
        }
    }

    /// As many entries as it takes for the next commit to wait. Returns the index of the last.
    async fn run(leader: &Leader, messages: &mut (impl Stream<Item = Append> + Unpin)) -> u64 {
        let last = u64::from(COMMIT_NOTICE_RUN) + 1;
        for index in 1..=last {
            leader.append(index, index - 1);
            assert_eq!(next_message(messages).await, Some((1, index - 1)));
        }
        last
    }

    /// Allows for timer granularity.
    fn is_a_moment(passed: Duration) -> bool {
        (COMMIT_NOTICE_WAIT..=COMMIT_NOTICE_WAIT + Duration::from_millis(1)).contains(&passed)
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_waits_for_the_next_entry_but_not_for_long() {
        let (mut leader, mut messages) = leader(&Arc::default());
        let last = run(&leader, &mut messages).await;
        assert_eq!(leader.passed(), Duration::ZERO, "entries wait for nothing");

        let (message, ()) = tokio::join!(next_message(&mut messages), async {
            advance(Duration::from_micros(700)).await;
            leader.append(last + 1, last);
        });
        assert_eq!((message, leader.passed()), (Some((1, last)), Duration::from_micros(700)), "one message for both");

        leader.commit(last + 1);
        assert_eq!(next_message(&mut messages).await, Some((0, last + 1)));
        let passed = leader.passed();
        assert!(is_a_moment(passed), "{passed:?}");
        drop(leader);
        assert_eq!(next_message(&mut messages).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lone_commit_is_announced_at_once() {
        let (mut leader, mut messages) = leader(&Arc::default());
        leader.commit(5);
        assert_eq!(next_message(&mut messages).await, Some((0, 5)), "the first asks how far the logs agree");
        for index in 6..=7 {
            leader.append(index, index - 1);
            assert_eq!(next_message(&mut messages).await, Some((1, index - 1)));
            leader.commit(index);
            assert_eq!(next_message(&mut messages).await, Some((0, index)));
        }
        assert_eq!(leader.passed(), Duration::ZERO);
        let last = run(&leader, &mut messages).await;
        advance(COMMIT_NOTICE_GAP + Duration::from_millis(1)).await;
        leader.append(last + 1, last);
        assert_eq!(next_message(&mut messages).await, Some((1, last)));
        leader.passed();
        leader.commit(last + 1);
        assert_eq!(next_message(&mut messages).await, Some((0, last + 1)));
        assert_eq!(leader.passed(), Duration::ZERO, "a run is over when nothing came for a while");
    }

    #[tokio::test(start_paused = true)]
    async fn urgent_commits_are_announced_at_once() {
        let urgency = Arc::new(Urgency::default());
        let (mut leader, mut messages) = leader(&urgency);
        let last = run(&leader, &mut messages).await;

        let urgent = urgency.begin();
        leader.commit(last);
        assert_eq!(next_message(&mut messages).await, Some((0, last)), "while it is under way");
        leader.append(last + 1, last);
        assert_eq!(next_message(&mut messages).await, Some((1, last)));
        drop(urgent);
        leader.commit(last + 1);
        assert_eq!(next_message(&mut messages).await, Some((0, last + 1)), "it was answered before the followers were told");
        assert_eq!(leader.passed(), Duration::ZERO);

        leader.commit(last + 2);
        assert_eq!(next_message(&mut messages).await, Some((0, last + 2)));
        let passed = leader.passed();
        assert!(is_a_moment(passed), "and then as before: {passed:?}");
    }
}
