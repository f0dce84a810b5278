//! Keeps the [`Census`] of each product current on this node, within a small share of one core.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_fleet::census::Census;
use tidegate_fleet::status::FleetStatus;
use tidegate_model::ProductId;
use tidegate_replica::{RequestError, Result};
use tokio::time::Instant;

use crate::events::Events;
use crate::limits::{CENSUS_FIRST_IDLE_FACTOR, CENSUS_IDLE_FACTOR, CENSUS_INTERVAL, CENSUS_QUERY_ROWS, CENSUS_STEP_ROWS};

/// The status of a product's devices, or how far their first count has come.
pub enum CountedStatus {
    /// They are counted.
    Known(FleetStatus),
    /// This percentage of them is.
    Counting(u64),
}

impl Events {
    /// The status of a product's devices. It has the latest changes unless they are many, and never scans a large fleet.
    pub async fn fleet_status(self: &Arc<Self>, product: &ProductId) -> Result<CountedStatus> {
        let (census, status) = self.count(product, CENSUS_QUERY_ROWS, Pace::AtOnce).await?;
        Ok(status.map_or_else(|| CountedStatus::Counting(census.scanned_percent().unwrap_or_default()), CountedStatus::Known))
    }

    /// The statuses that were counted in the background, a few seconds ago.
    #[must_use]
    pub fn recent_fleet_statuses(&self) -> BTreeMap<ProductId, Arc<FleetStatus>> {
        self.censuses.lock().iter().filter_map(|(product, (_, status))| Some((product.clone(), status.clone()?))).collect()
    }

    async fn count(self: &Arc<Self>, product: &ProductId, rows_max: u64, pace: Pace) -> Result<(Census, Option<FleetStatus>)> {
        let (service, id, mut census) = (Arc::clone(self), product.clone(), self.censuses.get(product));
        let count = move || {
            let snapshot = service.replica.published()?.snapshot.clone();
            let product = snapshot.catalog().products().get(&id).ok_or_else(|| RequestError::UnknownProduct(id.to_string()))?;
            service.with_inputs(|_, fleet_state, now| {
                if pace == Pace::InSteps {
                    census.advance(snapshot.catalog(), fleet_state, now, rows_max);
                } else if !census.catch_up(snapshot.catalog(), fleet_state, now, rows_max) {
                    let mut recounted = Census::new(id.clone());
                    if fleet_state.usage(&id).devices <= rows_max {
                        recounted.advance(snapshot.catalog(), fleet_state, now, rows_max);
                    }
                    census = if recounted.groups().is_some() { recounted } else { census };
                }
                let status = FleetStatus::of(&census, &snapshot, fleet_state, &product.body, now);
                (census, status)
            })
        };
        self.replica.blocking("census", count).await?
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// A caller waits, so it is all or nothing.
    AtOnce,
    InSteps,
}

/// Counts until the fleet state is lost or loaded again, which restarts it.
pub(crate) async fn run(service: Arc<Events>) {
    // The counters hold on to versions of the previous fleet state.
    service.censuses.lock().clear();
    loop {
        let (began, published) = (Instant::now(), service.replica.snapshots.load());
        let products = Vec::from_iter(published.state.catalog().products().keys().cloned());
        drop(published);
        service.censuses.lock().retain(|product, _| products.binary_search(product).is_ok());
        let (mut is_scanning, mut is_first) = (false, false);
        for product in products {
            // A query reports why the fleet state cannot be read.
            let Ok((census, status)) = service.count(&product, CENSUS_STEP_ROWS, Pace::InSteps).await else { continue };
            (is_scanning, is_first) = (is_scanning || census.scanned_percent().is_some(), is_first || status.is_none());
            service.censuses.lock().insert(product, (census, status.map(Arc::new)));
        }
        let rest = began.elapsed() * if is_first { CENSUS_FIRST_IDLE_FACTOR } else { CENSUS_IDLE_FACTOR };
        tokio::time::sleep(if is_scanning { rest } else { rest.max(CENSUS_INTERVAL) }).await;
    }
}
