//! Passes the Prometheus queries of gates, and their results, between the controller and the service that runs them.

use std::sync::Arc;

use tidegate_controller::{DueQuery, Series, has_query};
use tidegate_model::waitlist;

use crate::events::Events;

impl Events {
    /// The queries to run now; none unless this node is the leader.
    pub async fn take_due_queries(self: &Arc<Self>) -> Vec<DueQuery> {
        let is_needed = self.replica.is_leader() && {
            let published = self.replica.snapshots.load();
            let catalog = published.state.catalog();
            catalog.releases().values().any(|it| waitlist::is_watched(catalog, &it.body) && has_query(catalog, &it.body.id))
        };
        if !is_needed {
            return Vec::new();
        }
        let due = self.with_controller("due queries", |controller, state, _, now| controller.take_due_queries(state, now));
        due.await.unwrap_or_default()
    }

    /// Records the series that a query returned, or why it failed.
    pub async fn record_query(&self, query: &DueQuery, result: Result<Vec<Series>, String>) {
        self.controller.lock().await.record_query(query, result, self.replica.now());
        self.controller.query_results.notify_one();
    }
}
