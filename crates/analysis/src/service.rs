//! The loop that runs the queries which are due.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidegate_events::Events;
use tidegate_replica::TaskGroup;
use tokio::sync::{Semaphore, watch};
use tokio::time::{MissedTickBehavior, interval};

use crate::endpoints::Endpoints;

/// How often the controller is asked for due queries.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Concurrent requests, to all endpoints together.
const REQUESTS_MAX: usize = 32;

/// The handle of the service.
#[derive(Clone)]
pub struct Analysis(watch::Sender<Arc<Endpoints>>);

impl Analysis {
    /// Starts the service.
    #[must_use]
    pub fn start(endpoints: Endpoints, events: Arc<Events>, tasks: &TaskGroup) -> Self {
        let (sender, receiver) = watch::channel(Arc::new(endpoints));
        tasks.spawn("analysis", run(receiver, events));
        Self(sender)
    }

    /// Whether this node has an endpoint of that name for the product.
    #[must_use]
    pub fn has_endpoint(&self, name: &str, product: &str) -> bool {
        self.0.borrow().find(name, product).is_some()
    }

    /// Replaces the endpoints.
    pub fn configure(&self, endpoints: Endpoints) {
        self.0.send_replace(Arc::new(endpoints));
    }
}

/// A rollout has at most one query in flight, so a slow endpoint builds no queue.
async fn run(configured: watch::Receiver<Arc<Endpoints>>, events: Arc<Events>) {
    let (requests, mut ticks) = (Semaphore::new(REQUESTS_MAX), interval(POLL_INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut running, mut releases) = (FuturesUnordered::new(), BTreeSet::new());
    loop {
        tokio::select! {
            biased;
            _ = ticks.tick() => {
                for query in events.take_due_queries().await.into_iter().filter(|query| releases.insert(query.release.clone())) {
                    let (endpoints, requests) = (Arc::clone(&configured.borrow()), &requests);
                    running.push(async move {
                        let _permit = requests.acquire().await;
                        (endpoints.run(&query).await, query)
                    });
                }
            }
            Some((result, query)) = running.next() => {
                releases.remove(&query.release);
                events.record_query(&query, result.map_err(|error| error.to_string())).await;
            }
        }
    }
}
