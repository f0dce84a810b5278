//! Tells a receiver when devices begin to need attention, and when they no longer do.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_fleet::status::{Finding, FleetStatus};
use tidegate_model::ProductId;
use tidegate_proto::storage::v1::ReportedFinding;

use crate::limits::FINDINGS_MAX;

tidegate_model::named_enum! {
    /// An event about the devices of a cohort or an environment, with its name in webhook files and messages.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum FleetEvent {
        /// They need attention for a new cause.
        Attention = "fleet.attention",
        /// That cause has ended.
        Recovered = "fleet.recovered",
    }
}

/// A finding that has begun or ended.
pub(crate) struct Change<'a> {
    pub(crate) subject: ReportedFinding,
    /// `None` if it has ended.
    pub(crate) finding: Option<&'a Finding>,
}

impl Change<'_> {
    pub(crate) fn event(&self) -> FleetEvent {
        if self.finding.is_some() { FleetEvent::Attention } else { FleetEvent::Recovered }
    }
}

/// Updates what a receiver was told, and returns the changes. The findings of a product that is not counted yet stay as they are.
pub(crate) fn update<'a>(
    reported: &mut Vec<ReportedFinding>,
    statuses: &'a BTreeMap<ProductId, Arc<FleetStatus>>,
    exists: impl Fn(&str) -> bool,
) -> Vec<Change<'a>> {
    let current = Vec::from_iter(
        statuses.iter().flat_map(|(product, status)| status.findings.iter().map(move |it| (subject(product, it), it))),
    );
    reported.retain(|old| exists(&old.product));
    let has_ended =
        |old: &mut ReportedFinding| statuses.contains_key(old.product.as_str()) && current.iter().all(|(own, _)| own != old);
    let mut changes = Vec::from_iter(reported.extract_if(.., has_ended).map(|subject| Change { subject, finding: None }));
    for (subject, finding) in current {
        if reported.len() < FINDINGS_MAX && !reported.contains(&subject) {
            reported.push(subject.clone());
            changes.push(Change { subject, finding: Some(finding) });
        }
    }
    changes
}

fn subject(product: &ProductId, Finding { cause, place, .. }: &Finding) -> ReportedFinding {
    ReportedFinding {
        product: product.to_string(),
        cohort: place.cohort.as_ref().map(ToString::to_string).unwrap_or_default(),
        environment: place.environment.as_deref().unwrap_or_default().to_owned(),
        cause: cause.as_str().to_owned(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_fleet::status::{Cause, Place};

    use super::*;

    #[test]
    fn a_finding_is_sent_once_and_ends_only_when_its_product_is_counted() {
        let counted = |unhealthy: Option<u64>| {
            let finding = |devices| Finding { cause: Cause::Unhealthy, place: Place::default(), devices, message: String::new() };
            let (as_of, places, releases) = Default::default();
            let status = FleetStatus { as_of, places, releases, findings: unhealthy.map(finding).into_iter().collect() };
            BTreeMap::from([(ProductId::new("web").unwrap(), Arc::new(status))])
        };
        let mut reported = Vec::new();
        let course = [counted(Some(1)), counted(Some(2)), BTreeMap::new(), counted(None), counted(None)];
        let events = course.map(|statuses| Vec::from_iter(update(&mut reported, &statuses, |_| true).iter().map(Change::event)));
        assert_eq!(events, [vec![FleetEvent::Attention], vec![], vec![], vec![FleetEvent::Recovered], vec![]]);
    }
}
