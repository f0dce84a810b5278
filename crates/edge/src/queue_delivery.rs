//! Forwards the event queue upstream. A refusal delays neither other products nor reports of a higher priority.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_distribution::ReportError;
use tidegate_gateway::event_rules::EventPriority;
use tidegate_proto::edge::v1::ReportRequest;

use crate::event_queue::{EventQueue, QueueError};
use crate::report_parts::{events, join};

/// One attempt to empty the queue, in rounds of one batch per product.
#[derive(Default)]
pub(crate) struct DeliveryPass {
    /// The highest priority that the upstream has refused, by product.
    refused: BTreeMap<String, EventPriority>,
}

/// Why a pass ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeliveryError {
    #[error(transparent)]
    Upstream(#[from] ReportError),
    #[error(transparent)]
    Queue(#[from] QueueError),
}

impl DeliveryPass {
    /// Sends the next batch of each product. Returns false if only refused reports are left.
    pub(crate) async fn round<F: Future<Output = Result<(), ReportError>>>(
        &mut self,
        queue: &EventQueue,
        send: &impl Fn(ReportRequest) -> F,
    ) -> Result<bool, DeliveryError> {
        let mut has_sent = false;
        'products: for product in queue.products().await {
            let refused = self.refused.get(&product).copied();
            let (selected, reports) = queue.oldest(|of, priority| of == product && Some(priority) > refused).await?;
            if selected.is_empty() {
                continue;
            }
            has_sent = true;
            let (mut count, mut invalid) = (0, Vec::new());
            for (priority, batch) in batches(selected.iter().map(|part| part.priority).zip(reports).collect()) {
                count += batch.events.len();
                match send_valid(batch, send).await {
                    Ok(reasons) => invalid.extend(reasons),
                    Err(ReportError::Busy | ReportError::QuotaFull { .. }) => {
                        tracing::debug!(product, ?priority, "the upstream refused queued events");
                        self.refused.insert(product, priority);
                        continue 'products;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            if let Some(reason) = invalid.first() {
                tracing::warn!(product, count = invalid.len(), reason, "the upstream rejected queued events");
            }
            queue.metrics.rejected.inc_by(invalid.len() as u64);
            queue.remove(&selected).await?;
            tracing::info!(product, count = count - invalid.len(), "forwarded queued events");
        }
        Ok(has_sent)
    }
}

/// Joins reports into batches, each with its priority. A failure report carries its whole batch into the reserve of the quota, so the
/// reports of devices without one get their own.
fn batches(reports: Vec<(EventPriority, ReportRequest)>) -> Vec<(EventPriority, ReportRequest)> {
    let failures = reports.iter().filter(|(priority, _)| *priority == EventPriority::Failure);
    let failed: BTreeSet<String> = failures.flat_map(|(_, report)| &report.events).map(|event| event.device.clone()).collect();
    let (with_failures, others): (Vec<_>, Vec<_>) =
        reports.into_iter().partition(|(_, report)| report.events.iter().any(|event| failed.contains(&event.device)));
    let batch = |reports: Vec<(EventPriority, ReportRequest)>| {
        let priority = reports.iter().map(|(priority, _)| *priority).max()?;
        Some((priority, join(reports.into_iter().flat_map(|(_, report)| events(report)))))
    };
    [others, with_failures].into_iter().filter_map(batch).collect()
}

/// Sends all valid events of a batch, and returns why each of the others is invalid.
async fn send_valid<F: Future<Output = Result<(), ReportError>>>(
    batch: ReportRequest,
    send: &impl Fn(ReportRequest) -> F,
) -> Result<Vec<String>, ReportError> {
    match send(batch.clone()).await {
        Err(ReportError::Invalid { .. }) => {}
        result => return result.map(|()| Vec::new()),
    }
    let (mut valid, mut invalid, mut is_any_refused) = (Vec::new(), Vec::new(), false);
    for event in events(batch) {
        match send(join([event.clone()])).await {
            Ok(()) => valid.push(event),
            Err(ReportError::Busy | ReportError::QuotaFull { .. }) => {
                is_any_refused = true;
                valid.push(event);
            }
            Err(ReportError::Invalid { reason }) => invalid.push(reason),
            Err(error @ (ReportError::NotFound | ReportError::Unreachable { .. })) => return Err(error),
        }
    }
    // An event that is refused alone is accepted together with a failure report.
    if is_any_refused {
        send(join(valid)).await?;
    }
    Ok(invalid)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use super::*;
    use crate::event_queue::tests::{open, report};

    /// Runs a pass, and returns the ids that were accepted. The upstream refuses requests for `full` up to priority `shed`, rejects the
    /// id `bad`, and deduplicates.
    async fn deliver(queue: &EventQueue, shed: Option<EventPriority>) -> Vec<String> {
        let accepted = RefCell::new(Vec::new());
        let send = |report: ReportRequest| {
            assert!(events(report.clone()).all(|(event, token)| token == event.event_id));
            let is_shed = Some(EventPriority::of(&report.events)) <= shed;
            ready(if report.events.iter().any(|event| event.event_id == "bad") {
                Err(ReportError::Invalid { reason: "must be registered".to_owned() })
            } else if is_shed && report.events.iter().any(|event| event.product == "full") {
                Err(ReportError::QuotaFull { product: "full".to_owned() })
            } else {
                let mut accepted = accepted.borrow_mut();
                let ids = report.events.into_iter().map(|event| event.event_id);
                let new: Vec<String> = ids.filter(|id| !accepted.contains(id)).collect();
                accepted.extend(new);
                Ok(())
            })
        };
        let mut pass = DeliveryPass::default();
        while pass.round(queue, &send).await.unwrap() {}
        accepted.into_inner()
    }

    #[tokio::test]
    async fn a_refused_product_delays_no_other_and_loses_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let queue = open(directory.path());
        for events in [&["full failed a"][..], &["os succeeded b", "full failed c"], &["os running d"]] {
            queue.push(&report(events)).await.unwrap();
        }
        assert_eq!(deliver(&queue, Some(EventPriority::Failure)).await, ["b", "d"]);
        queue.compact().await.unwrap();
        assert_eq!(deliver(&queue, None).await, ["a", "c"]);
        assert_eq!(queue.metrics.bytes.get(), 0);
    }

    #[tokio::test]
    async fn reports_overtake_refused_ones_of_a_lower_priority() {
        let directory = tempfile::tempdir().unwrap();
        let queue = open(directory.path());
        // Each of the first two reports fills a batch.
        for events in [&["full running a"; 500][..], &["full succeeded b"; 500], &["full crashed c"]] {
            queue.push(&report(events)).await.unwrap();
        }
        assert_eq!(deliver(&queue, Some(EventPriority::Progress)).await, ["c"]);
        assert_eq!(deliver(&queue, Some(EventPriority::Heartbeat)).await, ["b"; 500]);
        assert_eq!(deliver(&queue, None).await, ["a"; 500]);
    }

    #[tokio::test]
    async fn a_failure_carries_no_report_of_another_device() {
        let directory = tempfile::tempdir().unwrap();
        let queue = open(directory.path());
        let mut other = report(&["full installing a"]);
        other.events[0].device = "other".to_owned();
        for report in [other, report(&["full failed b"])] {
            queue.push(&report).await.unwrap();
        }
        assert_eq!(deliver(&queue, Some(EventPriority::Progress)).await, ["b"]);
        assert_eq!(deliver(&queue, None).await, ["a"]);
    }

    #[tokio::test]
    async fn an_invalid_event_takes_no_other_with_it() {
        let directory = tempfile::tempdir().unwrap();
        let queue = open(directory.path());
        queue.push(&report(&["full running a", "full failed bad", "full failed b"])).await.unwrap();
        assert_eq!(deliver(&queue, Some(EventPriority::Progress)).await, ["b", "a"]);
        assert_eq!((queue.metrics.bytes.get(), queue.metrics.rejected.get()), (0, 1));
    }
}
