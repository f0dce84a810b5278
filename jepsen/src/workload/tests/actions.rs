//! The `actions` checker: lost and duplicated outcomes, actions that come back, and runs that prove nothing.

use super::super::actions::{Actions, reported};
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Actions, valid_history };
/// Every third device fails.
const DEVICES: u64 = 12;
const END: u64 = (DEVICES + 1) * 1_000;

fn poll(client: u64, at: u64, device: &str, links: Value) -> Op {
    op("actions", "poll", client, (at, at + 10)).to(device).on("n1").receives(links)
}

fn report(at: u64, device: &str, kind: &str, result: &str) -> Op {
    op("actions", "report", 0, (at, at + 10)).to(device).with_input(json!([1, kind])).on("n1").receives(result)
}

/// In second `n`, device `dn` reports progress at 100 ms and its outcome at 500 ms. Some first attempts time out, and may have
/// closed the action.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let (mut ops, mut archived) = (Vec::new(), Vec::new());
    for number in 1..=DEVICES {
        let (at, device) = (number * 1_000, format!("d{number}"));
        let kind = if number % 3 == 0 { "failed" } else { "succeeded" };
        ops.push(poll(0, at, &device, json!({"deployment": 1})));
        ops.push(report(at + 100, &device, "installing", "applied"));
        let is_retried = rng.random_ratio(1, 3);
        ops.extend(is_retried.then(|| report(at + 300, &device, kind, "").times_out()));
        ops.push(poll(0, at + 400, &device, json!({"deployment": 1})));
        ops.push(report(at + 500, &device, kind, if is_retried && rng.random() { "closed" } else { "applied" }));
        ops.push(poll(0, at + 600, &device, json!({})));
        ops.push(report(END + number * 20, &device, kind, "closed"));
        archived.push(json!([device, kind]));
    }
    let read = |f, at: u64| op("actions", f, 0, (END + at, END + at + 10)).on("n1");
    ops.push(read("outcomes", 1_000).receives(json!({"succeeded": 8, "failed": 4, "failure_reports": 4})));
    ops.push(read("archive", 1_100).receives(json!({"complete": true, "outcomes": archived})));
    ops
}

fn add(ops: &mut Vec<Op>, op: Op) -> Option<()> {
    ops.push(op);
    Some(())
}

fn remove(ops: &mut Vec<Op>, is_removed: fn(&Op) -> bool) -> Option<()> {
    ops.retain(|op| !is_removed(op));
    Some(())
}

/// A field in the result of a final read.
fn field<'a>(ops: &'a mut [Op], f: &str, name: &str) -> Option<&'a mut Value> {
    ops.iter_mut().find(|op| op.f == f)?.result_mut()?.get_mut(name)
}

fn set_count(ops: &mut [Op], name: &str, count: u64) -> Option<()> {
    field(ops, "outcomes", name).map(|field| *field = json!(count))
}

fn archived(ops: &mut [Op]) -> Option<&mut Vec<Value>> {
    field(ops, "archive", "outcomes")?.as_array_mut()
}

#[test]
fn outcomes_that_count_once_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn an_outcome_without_a_response_may_or_may_not_count() {
    CHECKER.accepts(|ops, _| add(ops, report(0, "d0", "succeeded", "").times_out()));
    CHECKER.accepts(|ops, _| {
        add(ops, report(0, "d0", "succeeded", "").times_out());
        archived(ops)?.push(json!(["d0", "succeeded"]));
        set_count(ops, "succeeded", 9)
    });
}

#[test]
fn a_lost_outcome_is_found() {
    CHECKER.detects("7 succeeded, 8 were acknowledged", |ops, _| set_count(ops, "succeeded", 7));
    CHECKER.detects("3 failed, 4 were acknowledged", |ops, _| set_count(ops, "failed", 3));
    CHECKER.detects("d12 was acknowledged, and is not archived", |ops, _| archived(ops)?.pop().map(drop));
}

#[test]
fn an_archive_that_was_trimmed_may_lack_outcomes() {
    CHECKER.accepts(|ops, _| {
        archived(ops)?.remove(0);
        field(ops, "archive", "complete").map(|complete| *complete = json!(false))
    });
}

#[test]
fn an_outcome_that_counts_twice_or_was_never_sent_is_found() {
    CHECKER.detects("5 failure_reports, 4 were sent", |ops, _| set_count(ops, "failure_reports", 5));
    CHECKER.detects("archived twice", |ops, _| archived(ops).map(|rows| rows.push(json!(["d1", "succeeded"]))));
    CHECKER.detects("never sent", |ops, _| archived(ops).map(|rows| rows.push(json!(["d1", "failed"]))));
}

#[test]
fn a_closed_action_that_comes_back_is_found() {
    CHECKER.detects("d1 is offered action 1", |ops, _| add(ops, poll(0, 1_700, "d1", json!({"deployment": 1}))));
    CHECKER.detects("d3 is offered action 2", |ops, _| add(ops, poll(0, 3_700, "d3", json!({"deployment": 2}))));
    CHECKER.detects("open again", |ops, _| add(ops, report(1_700, "d1", "succeeded", "applied")));
    CHECKER.accepts(|ops, _| add(ops, poll(EXTRA_CLIENT, 1_505, "d1", json!({"deployment": 1}))));
}

#[test]
fn an_installing_action_that_is_lost_canceled_or_replaced_is_found() {
    CHECKER.detects("action 1 of d1 is lost", |ops, _| add(ops, report(1_200, "d1", "succeeded", "not found")));
    CHECKER.detects("told to cancel", |ops, _| add(ops, poll(0, 1_200, "d1", json!({"cancel": 1}))));
    CHECKER.detects("offered action 2", |ops, _| add(ops, poll(0, 1_200, "d1", json!({"deployment": 2}))));
}

#[test]
fn a_canceled_action_is_followed_only_by_a_new_one() {
    fn offer_after_cancellation(ops: &mut Vec<Op>, action: u64) -> Option<()> {
        add(ops, report(0, "d0", "deferred", "applied"));
        add(ops, poll(0, 100, "d0", json!({"deployment": action})))
    }
    CHECKER.accepts(|ops, _| offer_after_cancellation(ops, 2));
    CHECKER.detects("as deferred", |ops, _| offer_after_cancellation(ops, 1));
}

#[test]
fn a_run_that_proves_nothing_is_inconclusive() {
    CHECKER.doubts("only 0 successes", |ops, _| remove(ops, |op| op.f != "poll"));
    CHECKER.doubts("could not be repeated", |ops, _| remove(ops, |op| op.f == "report" && op.began > END));
    CHECKER.doubts("no final read of outcomes", |ops, _| remove(ops, |op| op.f == "outcomes"));
    CHECKER.doubts("archive failed on n1", |ops, _| ops.last_mut().map(|read| read.ending = Ending::Fail("BUSY".to_owned())));
}

#[test]
fn the_events_of_actions_are_bounded_by_acknowledged_and_sent_reports() {
    let mut ops = valid_history(&mut TestRng::seed_from_u64(0));
    ops.push(report(0, "d0", "installing", "").times_out());
    assert_eq!(reported(&history(&ops)), (2 * DEVICES, 2 * DEVICES + 1));
}
