//! What runs beside the listeners of a node for as long as it lives, and ends with it: every task holds the node weakly.

use std::sync::Arc;

use crate::context::Context;
use crate::{journal, payloads, steering, verify, webhooks};

/// Starts the tasks. Consensus has to be attached.
pub fn start(context: &Arc<Context>) {
    let spawner = &context.platform.spawner;
    spawner.spawn("digest comparison", Box::pin(verify::watch_digests(Arc::downgrade(context))));
    spawner.spawn("steering", Box::pin(steering::run(Arc::downgrade(context))));
    spawner.spawn("sightings", Box::pin(steering::spread(Arc::downgrade(context))));
    spawner.spawn("discarded reports", Box::pin(steering::replicate_discards(Arc::downgrade(context))));
    spawner.spawn("webhooks", Box::pin(webhooks::run(Arc::downgrade(context))));
    payloads::spawn_tasks(context);
    spawner.spawn("journal refill", Box::pin(journal::refill(Arc::downgrade(context))));
}
