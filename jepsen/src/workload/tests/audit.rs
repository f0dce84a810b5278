//! The `audit` checker: missing and duplicate records.

use super::super::audit::Audit;
use super::*;
use crate::report::Report;

const CHECKER: CheckerTest = CheckerTest { workload: &Audit, valid_history };
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const OBJECTS: [&str; 3] = ["a0", "a1", "a2"];
/// Versions retained per object.
const KEPT: usize = 8;

/// Writes, some failed or indeterminate, and the final journal of every node.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let mut ops = Vec::new();
    // Committed writes: time, request, object, and the operation that waits for it.
    let mut writes: Vec<(u64, String, usize, Option<usize>)> = Vec::new();
    for client in 0..3 {
        let mut now = 0;
        for count in 0..12 {
            let began = now + rng.random_range(1..100);
            let time = (began, began + rng.random_range(3..200));
            now = time.1;
            // The first write to each object is acknowledged. The last object gets the most writes.
            let is_first = count < OBJECTS.len();
            let object = if is_first { count } else { rng.random_range(0..5).min(OBJECTS.len() - 1) };
            let request = format!("audit-{client}-{count}");
            let write = op("audit", "write", client, time).to(OBJECTS[object]).with_input(request.as_str());
            match if is_first { 9 } else { rng.random_range(0..10) } {
                0 => ops.push(write.fails("UNREACHABLE")),
                1 => {
                    if rng.random() {
                        writes.push((time.0 + rng.random_range(1..2_000), request, object, None));
                    }
                    ops.push(write.times_out());
                }
                _ => {
                    writes.push((within(time, rng), request.clone(), object, Some(ops.len())));
                    ops.push(write.receives(request));
                }
            }
        }
    }
    writes.sort();
    let (mut records, mut versions) = (Vec::new(), vec![Vec::new(); OBJECTS.len()]);
    for (_, request, object, waits) in writes {
        // Interleave records of other workloads.
        for is_ours in [vec![false; rng.random_range(0..2)], vec![true]].concat() {
            let number = records.len() + 1;
            records.push(json!([number, format!("{:012x}", rng.random::<u32>()), is_ours.then_some(&request)]));
        }
        let version = versions[object].len() + 1;
        versions[object].push(json!([version, request]));
        if let Some(place) = waits {
            ops[place].version = Some(version as u64);
        }
    }
    let mut now = 100_000;
    let mut read = |f, node: &str, rows: &[Value]| {
        now += 10;
        op("audit", f, EXTRA_CLIENT, (now - 9, now)).on(node).receives(rows)
    };
    for node in NODES {
        ops.push(read("records", node, &records));
        for (object, rows) in OBJECTS.iter().zip(&versions) {
            ops.push(read("versions", node, &rows[rows.len().saturating_sub(KEPT)..]).to(*object));
        }
    }
    ops
}

/// One node's audit records, or its versions of one object.
fn journal<'a>(ops: &'a mut [Op], f: &str, rng: &mut TestRng) -> Option<&'a mut Vec<Value>> {
    any(ops.iter_mut().filter(|op| op.f == f), rng)?.result_mut()?.as_array_mut()
}

/// A row that is neither the first nor the last.
fn inner(rows: &[Value], rng: &mut TestRng) -> usize {
    rng.random_range(1..rows.len() - 1)
}

/// Requests that were acknowledged.
fn acknowledged(ops: &[Op]) -> BTreeSet<String> {
    ops.iter()
        .filter(|op| op.f == "write" && op.result().is_some())
        .filter_map(|op| Some(op.input.as_str()?.to_owned()))
        .collect()
}

#[test]
fn complete_journals_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn an_unreadable_journal_is_no_violation() {
    CHECKER.accepts(|ops, rng| {
        let node = any(NODES, rng)?;
        let reads = ops.iter_mut().filter(|op| op.node.as_deref() == Some(node));
        reads.for_each(|read| read.ending = Ending::Fail("REBUILDING".to_owned()));
        Some(())
    });
}

#[test]
fn an_acknowledged_write_without_a_record_is_found() {
    CHECKER.detects("was acknowledged and has no audit record", |ops, rng| {
        let written = acknowledged(ops);
        let rows = journal(ops, "records", rng)?;
        let rows = rows.iter_mut().filter(|row| row[2].as_str().is_some_and(|request| written.contains(request)));
        any(rows, rng)?[2] = Value::Null;
        Some(())
    });
}

#[test]
fn a_write_that_was_carried_out_twice_is_found() {
    CHECKER.detects("was applied 2 times", |ops, rng| {
        let rows = journal(ops, "records", rng)?;
        let again = any(rows.iter().filter(|row| !row[2].is_null()), rng)?[2].clone();
        let number = rows.len() + 1;
        rows.push(json!([number, "of one node", again]));
        Some(())
    });
}

#[test]
fn a_gap_in_the_records_is_found() {
    CHECKER.detects(": record ", |ops, rng| {
        let rows = journal(ops, "records", rng)?;
        let strangers: Vec<usize> = (1..rows.len() - 1).filter(|row| rows[*row][2].is_null()).collect();
        rows.remove(any(strangers, rng)?);
        Some(())
    });
}

#[test]
fn records_that_begin_late_are_found() {
    CHECKER.detects("was acknowledged and has no audit record", |ops, rng| {
        let rows = journal(ops, "records", rng)?;
        rows.drain(..rows.len() / 2);
        Some(())
    });
}

#[test]
fn a_node_without_any_record_is_found() {
    CHECKER.detects("was acknowledged and has no audit record", |ops, rng| {
        journal(ops, "records", rng)?.clear();
        Some(())
    });
}

#[test]
fn heads_that_differ_are_found() {
    CHECKER.detects("differs on", |ops, rng| {
        let rows = journal(ops, "records", rng)?;
        let row = inner(rows, rng);
        rows[row][1] = json!("another");
        Some(())
    });
}

#[test]
fn a_version_that_is_missing_in_a_history_is_found() {
    CHECKER.detects(" are missing between ", |ops, rng| {
        let rows = journal(ops, "versions", rng)?;
        let row = inner(rows, rng);
        rows.remove(row);
        Some(())
    });
}

#[test]
fn the_newest_versions_must_be_there_too() {
    CHECKER.detects("its history has None", |ops, rng| {
        let written = acknowledged(ops);
        let rows = journal(ops, "versions", rng)?;
        let last = rows.iter().rposition(|row| row[1].as_str().is_some_and(|request| written.contains(request)))?;
        rows.truncate(last);
        Some(())
    });
}

#[test]
fn an_object_without_any_history_is_found() {
    CHECKER.detects("its history has None", |ops, rng| {
        journal(ops, "versions", rng)?.clear();
        Some(())
    });
}

#[test]
fn a_version_of_another_request_is_found() {
    CHECKER.detects("its history has Some", |ops, rng| {
        let written = acknowledged(ops);
        let rows = journal(ops, "versions", rng)?;
        let rows = rows.iter_mut().filter(|row| row[1].as_str().is_some_and(|request| written.contains(request)));
        any(rows, rng)?[1] = json!("somebody-else");
        Some(())
    });
}

#[test]
fn a_write_that_made_two_versions_is_found() {
    CHECKER.detects("made versions", |ops, rng| {
        let rows = journal(ops, "versions", rng)?;
        let again = rows[inner(rows, rng)][1].clone();
        let next = rows.last()?[0].as_u64()? + 1;
        rows.push(json!([next, again]));
        Some(())
    });
}

#[test]
fn a_run_without_any_readable_journal_is_inconclusive() {
    let verdict = |ops: &[Op]| Report::of(&history(ops), &[&Audit]).verdict();
    let mut ops = valid_history(&mut TestRng::seed_from_u64(1));
    assert_eq!(verdict(&ops), Verdict::Valid);
    ops.iter_mut().filter(|op| op.f == "records").for_each(|read| read.ending = Ending::Fail("REBUILDING".to_owned()));
    assert_eq!(verdict(&ops), Verdict::Unknown("audit: the final reads failed on every node".to_owned()));
    assert!(matches!(Report::of(&[], &[]).verdict(), Verdict::Unknown(_)), "an empty history proves nothing");
}
