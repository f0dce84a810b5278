//! The handle of the webhooks service.

use std::sync::Arc;

use tidegate_events::Events;
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::Replica;
use tokio::sync::watch;

use crate::event::RolloutEvent;
use crate::file::{Webhook, Webhooks};

/// Delivers webhooks while this node leads the event log.
pub struct Dispatcher {
    pub(crate) replica: Arc<Replica>,
    pub(crate) events: Arc<Events>,
    pub(crate) configured: watch::Sender<Arc<Webhooks>>,
}

impl Dispatcher {
    /// Replaces the receivers.
    pub fn configure(&self, webhooks: Webhooks) {
        self.configured.send_replace(Arc::new(webhooks));
    }

    /// The delivery status of each receiver. It shows only the host, because URL paths often contain secrets.
    pub fn statuses(&self) -> Vec<admin::WebhookStatus> {
        let configured = Arc::clone(&self.configured.borrow());
        configured.webhooks.iter().map(|webhook| self.status(webhook)).collect()
    }

    fn status(&self, webhook: &Webhook) -> admin::WebhookStatus {
        let (scheme, host) = (webhook.origin.scheme_str().unwrap_or_default(), webhook.origin.host().unwrap_or_default());
        let events = webhook.events.iter().copied().map(RolloutEvent::as_str);
        admin::WebhookStatus {
            id: webhook.id.clone(),
            receiver: format!("{scheme}://{host}"),
            events: events
                .chain(webhook.fleet_events.iter().map(|event| event.as_str()))
                .chain(webhook.has_device_events.then_some("device.events"))
                .chain(webhook.has_audit_head.then_some(crate::file::AUDIT_HEAD))
                .map(str::to_owned)
                .collect(),
            product: webhook.product.clone(),
            state: self.events.records.webhook_state(&webhook.id),
        }
    }
}
