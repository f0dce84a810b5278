//! Hands messages over, each webhook for itself and in order, while this node leads the event log.

use std::sync::Arc;

use futures_util::future::join_all;
use tidegate_events::Events;
use tidegate_model::{Span, Timestamp};
use tidegate_platform::{Backoff, causes};
use tidegate_proto::admin::v1::Consistency;
use tidegate_proto::storage::v1::{ParkedMessage, WebhookState};
use tidegate_replica::{Replica, TaskGroup};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::body::Message;
use crate::dispatcher::Dispatcher;
use crate::due::Due;
use crate::file::{Webhook, Webhooks};
use crate::limits::{
    WEBHOOK_GIVES_UP_AFTER, WEBHOOK_LOOK, WEBHOOK_PARKED_MAX, WEBHOOK_PAUSE_MAX, WEBHOOK_PAUSE_MIN, WEBHOOK_STATE_INTERVAL,
    WEBHOOK_TRIES_MIN,
};
use crate::send::{SendError, Sender};

impl Dispatcher {
    /// Starts the service.
    #[must_use]
    pub fn start(webhooks: Webhooks, replica: Arc<Replica>, events: Arc<Events>, tasks: &TaskGroup) -> Arc<Self> {
        let dispatcher = Arc::new(Self { replica, events, configured: watch::Sender::new(Arc::new(webhooks)) });
        tasks.spawn("webhooks", run(Arc::clone(&dispatcher)));
        dispatcher
    }
}

async fn run(dispatcher: Arc<Dispatcher>) {
    let (mut leadership, mut configured) = (dispatcher.events.log.leadership(), dispatcher.configured.subscribe());
    loop {
        let leads = leadership.borrow_and_update().is_here;
        let webhooks = Arc::clone(&configured.borrow_and_update());
        let delivering = async {
            if leads && !webhooks.webhooks.is_empty() {
                deliver_all(&dispatcher, &webhooks).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = delivering => {}
            changed = leadership.changed() => if changed.is_err() { return },
            changed = configured.changed() => if changed.is_err() { return },
        }
    }
}

async fn deliver_all(dispatcher: &Dispatcher, webhooks: &Webhooks) {
    let sender = match Sender::new(webhooks, &dispatcher.replica.platform) {
        Ok(sender) => sender,
        Err(error) => {
            let error = causes(&error);
            return tracing::error!(error, "webhooks cannot be sent: set `ca` in their file to the authorities of the receivers");
        }
    };
    join_all(webhooks.webhooks.iter().map(|webhook| deliver(dispatcher, &sender, webhook))).await;
}

/// Delivers to one receiver.
async fn deliver(dispatcher: &Dispatcher, sender: &Sender, webhook: &Webhook) {
    let mut state = begin(dispatcher, webhook).await;
    let mut written_at = Instant::now();
    loop {
        let Due { messages, config_version, event_position } = match dispatcher.webhook_due(webhook, &state).await {
            Ok(due) => due,
            Err(error) => {
                tracing::debug!(webhook = webhook.id, %error, "what the webhook is to be told cannot be read yet");
                sleep(WEBHOOK_LOOK).await;
                continue;
            }
        };
        for message in &messages {
            hand_over(dispatcher, sender, webhook, message, &mut state).await;
        }
        let has_moved = (config_version, event_position) != (state.config_version, state.event_position);
        (state.config_version, state.event_position) = (config_version, event_position);
        if !messages.is_empty() || has_moved && written_at.elapsed() >= WEBHOOK_STATE_INTERVAL {
            write(dispatcher, &state).await;
            written_at = Instant::now();
        }
        if messages.is_empty() {
            sleep(WEBHOOK_LOOK).await;
        }
    }
}

/// Where to go on: as the event log has it once everything is there that was written before this node led it. Who was never told
/// anything is told what happens from now on; a new cluster has no event log before the first write.
async fn begin(dispatcher: &Dispatcher, webhook: &Webhook) -> WebhookState {
    let began_at = dispatcher.replica.snapshots.load().state.config_version();
    loop {
        if dispatcher.events.read_barrier(Consistency::Linearizable.into()).await.is_ok() {
            if let Some(state) = dispatcher.events.records.webhook_state(&webhook.id) {
                return state;
            }
            if let Ok(state) = dispatcher.webhook_begins(&webhook.id, began_at) {
                write(dispatcher, &state).await;
                return state;
            }
        }
        sleep(WEBHOOK_LOOK).await;
    }
}

/// Sends a message until it is taken or given up.
async fn hand_over(dispatcher: &Dispatcher, sender: &Sender, webhook: &Webhook, message: &Message, state: &mut WebhookState) {
    let (mut backoff, mut tries, mut refusals) = (Backoff::new(WEBHOOK_PAUSE_MIN, WEBHOOK_PAUSE_MAX), 0, 0);
    loop {
        let now = dispatcher.replica.now();
        let Err(SendError { reason, is_final, retry_after }) = sender.send(webhook, message, now).await else {
            (state.failing_since_ms, state.error) = (None, String::new());
            return;
        };
        (tries, refusals) = (tries + 1, refusals + u32::from(is_final));
        state.failing_since_ms.get_or_insert_with(|| now.as_millis());
        if state.error != reason {
            tracing::warn!(webhook = webhook.id, message = message.id, reason, "a webhook does not take its message");
            state.error.clone_from(&reason);
            write(dispatcher, state).await;
        }
        if is_given_up(tries, refusals, now.since(message.at)) {
            tracing::error!(webhook = webhook.id, message = message.id, reason, "the message was given up");
            park(state, message, now, reason);
            return;
        }
        sleep(retry_after.unwrap_or(backoff.next_delay())).await;
    }
}

/// A message that is refused for good, or has become old. What waited behind others for long has its tries, too.
fn is_given_up(tries: u32, refusals: u32, age: Span) -> bool {
    refusals >= WEBHOOK_TRIES_MIN || tries >= WEBHOOK_TRIES_MIN && age >= WEBHOOK_GIVES_UP_AFTER
}

fn park(state: &mut WebhookState, message: &Message, now: Timestamp, error: String) {
    if state.parked.len() >= WEBHOOK_PARKED_MAX {
        state.parked.remove(0);
    }
    state.parked.push(ParkedMessage {
        id: message.id.clone(),
        kind: message.kind.to_owned(),
        subject: message.subject.clone(),
        at_ms: now.as_millis(),
        error,
    });
}

/// Writes a state into the event log; if that fails, the next one does. What the next leader does not know it sends again.
async fn write(dispatcher: &Dispatcher, state: &WebhookState) {
    if let Err(error) = dispatcher.events.write_webhook_state(state.clone()).await {
        tracing::debug!(webhook = state.id, ?error, "how far the webhook was told could not be written down");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_given_up_for_its_own_age_not_for_that_of_an_outage() {
        let hours = |hours: u64| Span::from_secs(hours * 3_600);
        assert!(is_given_up(3, 3, hours(0)), "refused for good");
        assert!(!is_given_up(100, 2, hours(23)));
        assert!(is_given_up(3, 0, hours(24)));
        assert!(!is_given_up(1, 0, hours(72)), "it was only tried once");
    }
}
