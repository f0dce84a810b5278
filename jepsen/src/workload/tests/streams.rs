//! The `streams` checker: missed, repeated and divergent changes.

use super::super::streams::Streams;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Streams, valid_history };
const VERSIONS: u64 = 40;

fn payload(version: u64) -> Value {
    json!([version % 3 + 1, format!("{:016x}", version * 7_919)])
}

/// Three watches that receive every change at their own pace. The last one sometimes hits compaction and restarts. Acknowledged
/// writes come from the `requests` workload.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    // The commit time of each config version.
    let mut made = Vec::new();
    let mut now = 0;
    for _ in 0..=VERSIONS {
        now += rng.random_range(5..300);
        made.push(now);
    }
    let end = now + 10_000;
    let mut ops = Vec::new();
    for client in 0..3 {
        // The second watch starts at time 0.
        let (mut life, mut began) = (0, if client == 1 { 0 } else { rng.random_range(0..500) });
        let mut place = None;
        while began < end {
            let name = format!("w{client}-{life}");
            let next = place.map_or_else(|| made.partition_point(|at| *at <= began).max(1) - 1, |place: usize| place + 1);
            let Some(there) = made.get(next).copied() else {
                ops.push(Op { ending: Ending::Open, ..op("streams", "changes", client, (began, end)).to(name) });
                break;
            };
            let ended = from(there.max(began), 2_000, rng).1;
            let changes = op("streams", "changes", client, (began, ended)).to(name);
            began = ended;
            if client == 2 && rng.random_ratio(1, 30) {
                ops.push(changes.fails("changes after config version 9 are no longer kept"));
                (life, place) = (life + 1, None);
                continue;
            }
            if place.is_some() && rng.random_ratio(1, 40) {
                ops.push(changes.fails("UNREACHABLE"));
                continue;
            }
            // The first message only gives the starting position.
            let result = if place.is_none() { json!([0, "nothing"]) } else { payload(next as u64) };
            ops.push(changes.receives(result).at(next as u64));
            place = Some(next);
        }
    }
    for (version, at) in made.iter().enumerate().skip(1).filter(|(version, _)| version % 4 == 0) {
        let time = (at - 1, at + rng.random_range(1..50));
        ops.push(op("requests", "create", 100 + version as u64, time).to("q").receives("made").at(version as u64));
    }
    ops
}

/// Indexes of the first watch's messages, without the first two and the last.
fn result(ops: &[Op]) -> Vec<usize> {
    let places = ops.iter().enumerate().filter(|(_, op)| op.is("changes", "w0-0") && op.result().is_some());
    let mut places: Vec<usize> = places.map(|(place, _)| place).collect();
    places.pop();
    places.split_off(2)
}

#[test]
fn watches_that_break_off_and_go_on_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn a_change_that_one_watch_missed_is_found() {
    CHECKER.detects("w0-0 missed the change", |ops, rng| {
        let place = any(result(ops), rng)?;
        ops.remove(place);
        Some(())
    });
}

#[test]
fn an_acknowledged_change_that_all_watches_missed_is_found() {
    CHECKER.detects("missed the change", |ops, rng| {
        let is_acknowledged = |place: &usize| ops[*place].version.is_some_and(|version| version % 4 == 0);
        let version = ops[any(result(ops).into_iter().filter(is_acknowledged), rng)?].version;
        ops.retain(|op| op.f != "changes" || op.version != version);
        Some(())
    });
}

#[test]
fn a_change_delivered_twice_is_found() {
    CHECKER.detects("w0-0 received", |ops, rng| {
        let again = ops[any(result(ops), rng)?].clone();
        ops.push(Op { client: EXTRA_CLIENT, began: again.ended, ended: again.ended + 1, ..again });
        Some(())
    });
}

#[test]
fn changes_out_of_order_are_found() {
    CHECKER.detects("w0-0 received", |ops, rng| {
        let places = result(ops);
        let first = rng.random_range(0..places.len() - 1);
        let (one, other) = (places[first], places[first + 1]);
        let (version, ending) = (ops[one].version, ops[one].ending.clone());
        (ops[one].version, ops[one].ending) = (ops[other].version, ops[other].ending.clone());
        (ops[other].version, ops[other].ending) = (version, ending);
        Some(())
    });
}

#[test]
fn a_change_that_differs_between_watches_is_found() {
    CHECKER.detects("another watch", |ops, rng| {
        let place = any(result(ops), rng)?;
        ops[place].ending = Ending::Ok(json!([1, "something else"]));
        Some(())
    });
}
