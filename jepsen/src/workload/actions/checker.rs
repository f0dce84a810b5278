//! The rules of the `actions` workload. A report without a response may or may not count, and constrains nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::NAME;
use super::device::{APPLIED, CLOSED, DEFERRED, FAILED, INSTALLING, NOT_FOUND, Report, SUCCEEDED};
use crate::checker::Verdict;
use crate::history::{Event, Operation, operations};
use crate::workload::final_reads;

/// What became of one report, over all its attempts.
#[derive(Default)]
struct Delivery {
    /// When it was first acknowledged.
    acked_at: Option<u64>,
    /// Whether a later attempt got a response too.
    is_repeated: bool,
}

type Deliveries = BTreeMap<Report, Delivery>;

/// A run with fewer acknowledged outcomes is inconclusive.
const OUTCOMES_MIN: u64 = 10;

pub(super) fn check(operations: &[Operation]) -> Verdict {
    let deliveries = deliveries(operations);
    let mut violations = Vec::new();
    for operation in operations {
        let Some(result) = operation.output() else { continue };
        let found = match operation.f.as_str() {
            "poll" => Vec::from_iter(wrong_links(operation, result, &deliveries)),
            "report" => Vec::from_iter(wrong_response(operation, result, &deliveries)),
            "outcomes" => wrong_counts(result, &deliveries),
            "archive" => wrong_archive(result, &deliveries),
            _ => continue,
        };
        let node = operation.node.as_deref().unwrap_or_default();
        violations.extend(found.iter().map(|violation| format!("{node}: {violation} (operation {})", operation.index)));
    }
    let reads = final_reads::verdict(operations, "outcomes").and(final_reads::verdict(operations, "archive"));
    Verdict::of(violations).and(coverage(&deliveries)).and(reads)
}

/// Every outcome that a device has sent.
pub(super) fn outcomes_sent(operations: &[Operation]) -> Vec<Report> {
    deliveries(operations).into_keys().filter(is_outcome).collect()
}

/// Lower and upper bound on the number of install events that the devices have caused.
pub(in crate::workload) fn reported(history: &[Event]) -> (u64, u64) {
    let deliveries = deliveries(&operations(history, NAME));
    (deliveries.values().filter(|delivery| delivery.acked_at.is_some()).count() as u64, deliveries.len() as u64)
}

fn report_of(operation: &Operation) -> Option<Report> {
    let kind = [INSTALLING, SUCCEEDED, FAILED, DEFERRED].into_iter().find(|kind| operation.input[1] == *kind)?;
    Some(Report { device: operation.key.clone()?, action: operation.input[0].as_u64()?, kind })
}

fn is_outcome(report: &Report) -> bool {
    [SUCCEEDED, FAILED].contains(&report.kind)
}

fn deliveries(operations: &[Operation]) -> Deliveries {
    let mut deliveries = Deliveries::new();
    for operation in operations.iter().filter(|operation| operation.f == "report") {
        let Some(report) = report_of(operation) else { continue };
        // Only its outcome closes an action that is installing, so a client takes 410 as an acknowledgement.
        let is_acked = operation.output().is_some_and(|result| result == APPLIED || (result == CLOSED && is_outcome(&report)));
        let delivery = deliveries.entry(report).or_default();
        delivery.is_repeated |= is_acked && delivery.acked_at.is_some();
        delivery.acked_at = delivery.acked_at.or(is_acked.then_some(operation.completed));
    }
    deliveries
}

/// The reports of an operation's device that were acknowledged before it began.
fn acked_before<'a>(operation: &Operation, deliveries: &'a Deliveries) -> Vec<&'a Report> {
    let device = operation.key.clone().unwrap_or_default();
    let from = deliveries.range(Report { device: device.clone(), action: 0, kind: "" }..);
    let own = from.take_while(|(report, _)| report.device == device);
    own.filter(|(_, delivery)| delivery.acked_at.is_some_and(|at| at < operation.invoked)).map(|(report, _)| report).collect()
}

/// There is one release and nobody clears a failure, so no action follows an outcome. An action that is installing is neither
/// canceled nor replaced. A poll without links is always right: a node that cannot decide responds so.
fn wrong_links(poll: &Operation, links: &Value, deliveries: &Deliveries) -> Option<String> {
    let (deployment, cancel) = (links["deployment"].as_u64(), links["cancel"].as_u64());
    let linked = deployment.or(cancel)?;
    acked_before(poll, deliveries).into_iter().find_map(|report @ Report { device, action, kind }| {
        let is_wrong = match *kind {
            INSTALLING => cancel.is_some() || linked != *action,
            _ => is_outcome(report) || linked <= *action,
        };
        let link = if cancel.is_some() { "told to cancel" } else { "offered" };
        is_wrong.then(|| format!("{device} is {link} action {linked} after it reported action {action} as {kind}"))
    })
}

/// An action that was fetched stays known, and stays closed after its outcome.
fn wrong_response(operation: &Operation, result: &Value, deliveries: &Deliveries) -> Option<String> {
    // A cancellation is forgotten when the next action begins.
    let report = report_of(operation).filter(|report| report.kind != DEFERRED)?;
    let Report { device, action, .. } = &report;
    if result == NOT_FOUND {
        return Some(format!("action {action} of {device} is lost"));
    }
    let is_reopened = result == APPLIED && is_outcome(&report) && acked_before(operation, deliveries).contains(&&report);
    is_reopened.then(|| format!("action {action} of {device} is open again after its outcome"))
}

/// The numbers of acknowledged and of sent reports of a kind.
fn bounds(deliveries: &Deliveries, kind: &str) -> (u64, u64) {
    let sent = deliveries.iter().filter(|(report, _)| report.kind == kind);
    sent.fold((0, 0), |(acked, sent), (_, delivery)| (acked + u64::from(delivery.acked_at.is_some()), sent + 1))
}

/// `succeeded` and `failed` count devices. Only `failure_reports` would show a report that counts twice.
fn wrong_counts(counts: &Value, deliveries: &Deliveries) -> Vec<String> {
    let wrong = |(name, kind): (&str, &str)| {
        let (count, (acked, sent)) = (counts[name].as_u64().unwrap_or(0), bounds(deliveries, kind));
        if count < acked {
            Some(format!("the rollout counts {count} {name}, {acked} were acknowledged"))
        } else {
            (count > sent).then(|| format!("the rollout counts {count} {name}, {sent} were sent"))
        }
    };
    [(SUCCEEDED, SUCCEEDED), (FAILED, FAILED), ("failure_reports", FAILED)].into_iter().filter_map(wrong).collect()
}

/// The archive has only outcomes that were sent, each once. If it is complete, it has all that were acknowledged.
fn wrong_archive(archive: &Value, deliveries: &Deliveries) -> Vec<String> {
    let outcomes = || deliveries.iter().filter(|(report, _)| is_outcome(report));
    let sent: BTreeSet<(&str, &str)> = outcomes().map(|(report, _)| (report.device.as_str(), report.kind)).collect();
    let (mut violations, mut archived) = (Vec::new(), BTreeSet::new());
    for row in archive["outcomes"].as_array().into_iter().flatten() {
        let (device, kind) = (row[0].as_str().unwrap_or_default(), row[1].as_str().unwrap_or_default());
        if !sent.contains(&(device, kind)) {
            violations.push(format!("the event {kind} of {device} was never sent"));
        } else if !archived.insert((device, kind)) {
            violations.push(format!("the event {kind} of {device} is archived twice"));
        }
    }
    let expected = outcomes().filter(|(_, delivery)| archive["complete"] == true && delivery.acked_at.is_some());
    for (Report { device, kind, .. }, _) in expected {
        if !archived.contains(&(device.as_str(), *kind)) {
            violations.push(format!("the event {kind} of {device} was acknowledged, and is not archived"));
        }
    }
    violations
}

/// Inconclusive unless enough actions ended, in both ways, and each was still closed when its outcome was repeated.
fn coverage(deliveries: &Deliveries) -> Verdict {
    let ((succeeded, _), (failed, _)) = (bounds(deliveries, SUCCEEDED), bounds(deliveries, FAILED));
    // An outcome that was in doubt at the end is acknowledged only once. Each client can have one.
    let unrepeated = deliveries.iter().filter(|(report, delivery)| is_outcome(report) && !delivery.is_repeated).count() as u64;
    if succeeded + failed < OUTCOMES_MIN || succeeded.min(failed) == 0 {
        Verdict::Unknown(format!("only {succeeded} successes and {failed} failures were acknowledged"))
    } else if unrepeated > super::CLIENTS {
        Verdict::Unknown(format!("{unrepeated} outcomes could not be repeated at the end"))
    } else {
        Verdict::Valid
    }
}
