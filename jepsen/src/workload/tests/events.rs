//! The `events` checker: lost, duplicated and divergent counts.

use super::super::events::Events;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Events, valid_history };

/// Batches with retries and duplicates, and each node's final count: all acknowledged events and some unacknowledged ones.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let (mut ops, mut counted) = (Vec::new(), 0_u64);
    for client in 0..3 {
        let mut now = 0;
        for number in 0..6 {
            let (name, count) = (format!("b{client}-{number}"), rng.random_range(1..20_u64));
            let attempts = rng.random_range(1..4);
            let mut is_ingested = false;
            for attempt in 0..attempts {
                now += rng.random_range(10..200);
                let report = op("events", "report", client, (now, now + 5)).to(name.as_str()).with_input(count).on("n1");
                now += 6;
                // The first batch of each client is acknowledged.
                let is_acked = number == 0 || attempt + 1 == attempts && rng.random_ratio(3, 4);
                is_ingested |= is_acked || rng.random_ratio(1, 3);
                ops.push(if is_acked { report.receives(json!({"accepted": count})) } else { report.times_out() });
            }
            counted += if is_ingested { count } else { 0 };
        }
    }
    for (node, place) in (0..).zip(["n1", "n2", "n3"]) {
        ops.push(op("events", "counted", 10, (10_000 + node * 10, 10_005 + node * 10)).on(place).receives(counted));
    }
    ops
}

fn counts(ops: &mut [Op]) -> impl Iterator<Item = &mut Op> {
    ops.iter_mut().filter(|op| op.f == "counted")
}

fn sum(ops: &[Op], counts: impl Fn(&Op) -> bool) -> u64 {
    let reports = ops.iter().filter(|op| op.f == "report" && counts(op));
    let batches: BTreeSet<_> = reports.map(|op| (op.key.clone(), op.input.as_u64())).collect();
    batches.into_iter().filter_map(|(_, count)| count).sum()
}

#[test]
fn events_that_count_once_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn a_lost_event_is_found() {
    CHECKER.detects("were acknowledged", |ops, _| {
        let acked = sum(ops, |op| op.result().is_some());
        counts(ops).for_each(|op| op.ending = Ending::Ok(json!(acked - 1)));
        Some(())
    });
}

#[test]
fn an_event_that_counts_twice_is_found() {
    CHECKER.detects("were sent", |ops, _| {
        let sent = sum(ops, |_| true);
        counts(ops).for_each(|op| op.ending = Ending::Ok(json!(sent + 1)));
        Some(())
    });
}

#[test]
fn nodes_that_differ_are_found() {
    CHECKER.detects("n2 has", |ops, _| {
        let op = counts(ops).nth(1)?;
        let count = op.result()?.as_u64()?;
        op.ending = Ending::Ok(json!(count + 1));
        Some(())
    });
}
