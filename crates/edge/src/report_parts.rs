//! Splits and joins reports, keeping each event with its device token.
//!
//! Quotas are per product, and an upstream refuses a request as a whole. So products must be able to travel separately.

use std::collections::BTreeMap;

use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::ReportRequest;

/// An event and its `Authorization` value.
pub(crate) type AuthorizedEvent = (InstallEvent, String);

/// The events of a report. Those from older builds have no tokens.
pub(crate) fn events(report: ReportRequest) -> impl Iterator<Item = AuthorizedEvent> {
    report.events.into_iter().zip(report.authorizations.into_iter().chain(std::iter::repeat(String::new())))
}

/// One report with these events.
pub(crate) fn join(events: impl IntoIterator<Item = AuthorizedEvent>) -> ReportRequest {
    let (events, authorizations) = events.into_iter().unzip();
    ReportRequest { events, authorizations, sightings: Vec::new() }
}

/// One report per product.
pub(crate) fn by_product(report: ReportRequest) -> BTreeMap<String, ReportRequest> {
    let mut products = BTreeMap::<String, Vec<AuthorizedEvent>>::new();
    for event in events(report) {
        products.entry(event.0.product.clone()).or_default().push(event);
    }
    products.into_iter().map(|(product, events)| (product, join(events))).collect()
}
