//! Delivers messages while this node leads the event log: in order for each receiver, and independently of other receivers.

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

use crate::body::{Message, Source};
use crate::dispatcher::Dispatcher;
use crate::due::Due;
use crate::file::{Webhook, Webhooks};
use crate::limits::{
    ATTEMPTS_MIN, AUDIT_HEAD_INTERVAL, CHECKPOINT_INTERVAL, MESSAGE_AGE_MAX, PARKED_MAX, POLL_INTERVAL, RETRY_DELAY_MAX,
    RETRY_DELAY_MIN,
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
        let leads = leadership.borrow_and_update().is_local;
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
            return tracing::error!(error, "cannot send webhooks: set `ca` in the webhooks file to the receivers' CA");
        }
    };
    let heads =
        webhooks.webhooks.iter().filter(|webhook| webhook.has_audit_head).map(|webhook| send_heads(dispatcher, &sender, webhook));
    tokio::join!(join_all(webhooks.webhooks.iter().map(|webhook| deliver(dispatcher, &sender, webhook))), join_all(heads));
}

/// Sends the head of the audit chain at an interval, changed or not, so that silence means trouble. The next head replaces a lost one.
async fn send_heads(Dispatcher { replica, .. }: &Dispatcher, sender: &Sender, webhook: &Webhook) {
    loop {
        let Ok((epoch, audit)) =
            replica.read_linearizable().await.map(|published| (published.state.epoch(), published.state.audit()))
        else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        let (source, now) = (Source { cluster: replica.config.cluster_name.clone(), epoch }, replica.now());
        if let Err(error) = sender.send(webhook, &Message::of_audit(webhook, &source, (audit.count, audit.head), now), now).await
        {
            tracing::warn!(webhook = webhook.id, %error, "cannot send the audit head");
        }
        sleep(AUDIT_HEAD_INTERVAL).await;
    }
}

/// Delivers to one receiver.
async fn deliver(dispatcher: &Dispatcher, sender: &Sender, webhook: &Webhook) {
    let mut state = resume(dispatcher, webhook).await;
    let mut written_at = Instant::now();
    loop {
        let Due { messages, config_version, event_position, findings } = match dispatcher.pending(webhook, &state).await {
            Ok(due) => due,
            Err(error) => {
                tracing::debug!(webhook = webhook.id, %error, "cannot read pending webhook messages yet");
                sleep(POLL_INTERVAL).await;
                continue;
            }
        };
        for message in &messages {
            send_with_retries(dispatcher, sender, webhook, message, &mut state).await;
        }
        let has_moved = (config_version, event_position) != (state.config_version, state.event_position);
        (state.config_version, state.event_position) = (config_version, event_position);
        let has_other_findings = std::mem::replace(&mut state.findings, findings) != state.findings;
        if !messages.is_empty() || has_other_findings || has_moved && written_at.elapsed() >= CHECKPOINT_INTERVAL {
            checkpoint(dispatcher, &state).await;
            written_at = Instant::now();
        }
        if messages.is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// The receiver's stored position, read after a barrier. A new receiver starts at the present. This retries, because a new
/// cluster has no event log before its first write.
async fn resume(dispatcher: &Dispatcher, webhook: &Webhook) -> WebhookState {
    let began_at = dispatcher.replica.snapshots.load().state.config_version();
    loop {
        if dispatcher.events.read_barrier(Consistency::Linearizable.into()).await.is_ok() {
            if let Some(state) = dispatcher.events.records.webhook_state(&webhook.id) {
                return state;
            }
            let event_position = dispatcher.events.newest_position();
            let state = WebhookState { id: webhook.id.clone(), config_version: began_at, event_position, ..Default::default() };
            checkpoint(dispatcher, &state).await;
            return state;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Retries a message until it is delivered or parked.
async fn send_with_retries(
    dispatcher: &Dispatcher,
    sender: &Sender,
    webhook: &Webhook,
    message: &Message,
    state: &mut WebhookState,
) {
    let (mut backoff, mut attempts, mut refusals) = (Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX), 0, 0);
    loop {
        let now = dispatcher.replica.now();
        let Err(SendError { reason, is_final, retry_after }) = sender.send(webhook, message, now).await else {
            (state.failing_since_ms, state.error) = (None, String::new());
            return;
        };
        (attempts, refusals) = (attempts + 1, refusals + u32::from(is_final));
        state.failing_since_ms.get_or_insert_with(|| now.as_millis());
        if state.error != reason {
            tracing::warn!(webhook = webhook.id, message = message.id, reason, "webhook delivery failed");
            state.error.clone_from(&reason);
            checkpoint(dispatcher, state).await;
        }
        if should_park(attempts, refusals, now.since(message.at)) {
            tracing::error!(webhook = webhook.id, message = message.id, reason, "parked an undeliverable webhook message");
            park(state, message, now, reason);
            return;
        }
        sleep(retry_after.unwrap_or(backoff.next_delay())).await;
    }
}

/// Whether a message was permanently rejected or has expired. Even an old message gets its minimum of attempts.
fn should_park(attempts: u32, refusals: u32, age: Span) -> bool {
    refusals >= ATTEMPTS_MIN || attempts >= ATTEMPTS_MIN && age >= MESSAGE_AGE_MAX
}

fn park(state: &mut WebhookState, message: &Message, now: Timestamp, error: String) {
    if state.parked.len() >= PARKED_MAX {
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

/// Stores the position, best effort: the next leader resends what follows the last stored one.
async fn checkpoint(dispatcher: &Dispatcher, state: &WebhookState) {
    if let Err(error) = dispatcher.events.write_webhook_state(state.clone()).await {
        tracing::debug!(webhook = state.id, ?error, "cannot store the webhook's position");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_parked_for_its_own_age_not_for_that_of_an_outage() {
        let hours = |hours: u64| Span::from_secs(hours * 3_600);
        assert!(should_park(3, 3, hours(0)), "refused for good");
        assert!(!should_park(100, 2, hours(23)));
        assert!(should_park(3, 0, hours(24)));
        assert!(!should_park(1, 0, hours(72)), "it was only tried once");
    }
}
