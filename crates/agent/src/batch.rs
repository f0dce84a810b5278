//! Sends the checks of all services of an agent together.
//!
//! Each service submits its next check in advance. When the first falls due, all others that may be sent early go with it. The
//! upstream gives them the same jitter, so from then on they fall due together.

use tidegate_platform::Spawner;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::limits::{BATCH_BYTES_MAX, BATCH_DELAY, SLEEP_MAX};
use crate::messages::CheckResponse;
use crate::upstreams::{Check, UpstreamError, UpstreamResult, Upstreams};

/// The handle of the task that sends checks. The task ends with the last handle.
#[derive(Clone)]
pub struct Batcher(mpsc::UnboundedSender<Entry>);

struct Entry {
    check: Check,
    earliest: Instant,
    due: Instant,
    reply: oneshot::Sender<UpstreamResult<CheckResponse>>,
}

impl Batcher {
    /// Starts the task.
    pub fn start(upstreams: Upstreams, spawner: &dyn Spawner) -> Self {
        let (sender, entries) = mpsc::unbounded_channel();
        spawner.spawn("checks", Box::pin(run(upstreams, entries)));
        Self(sender)
    }

    /// Sends a check between `earliest` and `due`. Dropping the future withdraws it.
    pub async fn check(self, check: Check, earliest: Instant, due: Instant) -> UpstreamResult<CheckResponse> {
        let (reply, response) = oneshot::channel();
        drop(self.0.send(Entry { check, earliest, due, reply }));
        response.await.unwrap_or_else(|_| Err(UpstreamError::new("the agent is stopping")))
    }
}

async fn run(upstreams: Upstreams, mut entries: mpsc::UnboundedReceiver<Entry>) {
    let (mut waiting, mut first) = (Vec::<Entry>::new(), 0);
    loop {
        waiting.retain(|entry| !entry.reply.is_closed());
        let due = waiting.iter().map(|entry| entry.due).min().unwrap_or_else(|| Instant::now() + SLEEP_MAX);
        tokio::select! {
            biased;
            entry = entries.recv() => match entry {
                Some(entry) => waiting.push(entry),
                None => return,
            },
            () = tokio::time::sleep_until(due + BATCH_DELAY) => {
                let (checks, replies): (Vec<_>, Vec<_>) = take_batch(&mut waiting).map(|entry| (entry.check, entry.reply)).unzip();
                for (reply, result) in replies.into_iter().zip(upstreams.check(&checks, first).await) {
                    first = result.as_ref().map_or(first, |(_, upstream)| *upstream);
                    drop(reply.send(result));
                }
            }
        }
    }
}

/// The checks that may be sent now, as many as fit into one request.
fn take_batch(waiting: &mut Vec<Entry>) -> impl Iterator<Item = Entry> {
    let (now, mut bytes) = (Instant::now(), 0);
    waiting.sort_by_key(|entry| entry.due);
    waiting.extract_if(.., move |entry| {
        let is_taken = entry.earliest <= now && bytes < BATCH_BYTES_MAX && !entry.reply.is_closed();
        if is_taken {
            let Check { request, token } = &entry.check;
            bytes += serde_json::to_vec(request).map_or(0, |json| json.len()) + token.as_ref().map_or(0, |token| token.len());
        }
        is_taken
    })
}
