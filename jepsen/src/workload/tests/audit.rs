//! Journals that lack something, or have it twice.

use super::super::audit::Audit;
use super::*;

const JUDGE: Judge = Judge { workload: &Audit, honest };
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const OBJECTS: [&str; 3] = ["a0", "a1", "a2"];
/// Versions that are kept of an object.
const KEPT: usize = 8;

/// Writers of whom some hear nothing or a refusal, and what is in the journal of every node in the end.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let mut dids = Vec::new();
    // What reaches the log, and when: request, object, and the operation that waits for it.
    let mut writes: Vec<(u64, String, usize, Option<usize>)> = Vec::new();
    for client in 0..3 {
        let mut now = 0;
        for count in 0..12 {
            let began = now + dice.random_range(1..100);
            let time = (began, began + dice.random_range(3..200));
            now = time.1;
            // The first write to each object is acknowledged, the last object has most.
            let is_first = count < OBJECTS.len();
            let object = if is_first { count } else { dice.random_range(0..5).min(OBJECTS.len() - 1) };
            let request = format!("audit-{client}-{count}");
            let write = did("audit", "write", client, time).to(OBJECTS[object]).asks(request.as_str());
            match if is_first { 9 } else { dice.random_range(0..10) } {
                0 => dids.push(write.fails("UNREACHABLE")),
                1 => {
                    if dice.random() {
                        writes.push((time.0 + dice.random_range(1..2_000), request, object, None));
                    }
                    dids.push(write.gets_lost());
                }
                _ => {
                    writes.push((within(time, dice), request.clone(), object, Some(dids.len())));
                    dids.push(write.receives(request));
                }
            }
        }
    }
    writes.sort();
    let (mut records, mut versions) = (Vec::new(), vec![Vec::new(); OBJECTS.len()]);
    for (_, request, object, waits) in writes {
        // Others write, too.
        for is_ours in [vec![false; dice.random_range(0..2)], vec![true]].concat() {
            let number = records.len() + 1;
            records.push(json!([number, format!("{:012x}", dice.random::<u32>()), is_ours.then_some(&request)]));
        }
        let version = versions[object].len() + 1;
        versions[object].push(json!([version, request]));
        if let Some(place) = waits {
            dids[place].version = Some(version as u64);
        }
    }
    let mut now = 100_000;
    let mut read = |f, node: &str, rows: &[Value]| {
        now += 10;
        did("audit", f, STRANGER, (now - 9, now)).on(node).receives(rows)
    };
    for node in NODES {
        dids.push(read("records", node, &records));
        for (object, rows) in OBJECTS.iter().zip(&versions) {
            dids.push(read("versions", node, &rows[rows.len().saturating_sub(KEPT)..]).to(*object));
        }
    }
    dids
}

/// What one node has in its journal: its audit records, or the versions of some object.
fn journal<'a>(dids: &'a mut [Did], f: &str, dice: &mut Dice) -> Option<&'a mut Vec<Value>> {
    any(dids.iter_mut().filter(|did| did.f == f), dice)?.heard_mut()?.as_array_mut()
}

/// A row that is neither the first nor the last.
fn inner(rows: &[Value], dice: &mut Dice) -> usize {
    dice.random_range(1..rows.len() - 1)
}

/// Requests that were acknowledged.
fn acknowledged(dids: &[Did]) -> BTreeSet<String> {
    dids.iter()
        .filter(|did| did.f == "write" && did.heard().is_some())
        .filter_map(|did| Some(did.input.as_str()?.to_owned()))
        .collect()
}

#[test]
fn books_that_are_whole_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn a_node_whose_books_cannot_be_read_says_nothing() {
    JUDGE.accepts(|dids, dice| {
        let node = any(NODES, dice)?;
        let reads = dids.iter_mut().filter(|did| did.node.as_deref() == Some(node));
        reads.for_each(|read| read.ending = Ending::Fail("REBUILDING".to_owned()));
        Some(())
    });
}

#[test]
fn an_acknowledged_write_without_a_record_is_found() {
    JUDGE.finds("was acknowledged and has no audit record", |dids, dice| {
        let written = acknowledged(dids);
        let rows = journal(dids, "records", dice)?;
        let rows = rows.iter_mut().filter(|row| row[2].as_str().is_some_and(|request| written.contains(request)));
        any(rows, dice)?[2] = Value::Null;
        Some(())
    });
}

#[test]
fn a_write_that_was_carried_out_twice_is_found() {
    JUDGE.finds("was applied 2 times", |dids, dice| {
        let rows = journal(dids, "records", dice)?;
        let again = any(rows.iter().filter(|row| !row[2].is_null()), dice)?[2].clone();
        let number = rows.len() + 1;
        rows.push(json!([number, "of one node", again]));
        Some(())
    });
}

#[test]
fn a_gap_in_the_records_is_found() {
    JUDGE.finds(": record ", |dids, dice| {
        let rows = journal(dids, "records", dice)?;
        let strangers: Vec<usize> = (1..rows.len() - 1).filter(|row| rows[*row][2].is_null()).collect();
        rows.remove(any(strangers, dice)?);
        Some(())
    });
}

#[test]
fn records_that_begin_late_are_found() {
    JUDGE.finds("was acknowledged and has no audit record", |dids, dice| {
        let rows = journal(dids, "records", dice)?;
        rows.drain(..rows.len() / 2);
        Some(())
    });
}

#[test]
fn a_node_without_any_record_is_found() {
    JUDGE.finds("was acknowledged and has no audit record", |dids, dice| {
        journal(dids, "records", dice)?.clear();
        Some(())
    });
}

#[test]
fn heads_that_differ_are_found() {
    JUDGE.finds("differs on", |dids, dice| {
        let rows = journal(dids, "records", dice)?;
        let row = inner(rows, dice);
        rows[row][1] = json!("another");
        Some(())
    });
}

#[test]
fn a_version_that_is_missing_in_a_history_is_found() {
    JUDGE.finds(" are missing between ", |dids, dice| {
        let rows = journal(dids, "versions", dice)?;
        let row = inner(rows, dice);
        rows.remove(row);
        Some(())
    });
}

#[test]
fn the_newest_versions_must_be_there_too() {
    JUDGE.finds("its history has None", |dids, dice| {
        let written = acknowledged(dids);
        let rows = journal(dids, "versions", dice)?;
        let last = rows.iter().rposition(|row| row[1].as_str().is_some_and(|request| written.contains(request)))?;
        rows.truncate(last);
        Some(())
    });
}

#[test]
fn an_object_without_any_history_is_found() {
    JUDGE.finds("its history has None", |dids, dice| {
        journal(dids, "versions", dice)?.clear();
        Some(())
    });
}

#[test]
fn a_version_of_another_request_is_found() {
    JUDGE.finds("its history has Some", |dids, dice| {
        let written = acknowledged(dids);
        let rows = journal(dids, "versions", dice)?;
        let rows = rows.iter_mut().filter(|row| row[1].as_str().is_some_and(|request| written.contains(request)));
        any(rows, dice)?[1] = json!("somebody-else");
        Some(())
    });
}

#[test]
fn a_write_that_made_two_versions_is_found() {
    JUDGE.finds("made versions", |dids, dice| {
        let rows = journal(dids, "versions", dice)?;
        let again = rows[inner(rows, dice)][1].clone();
        let next = rows.last()?[0].as_u64()? + 1;
        rows.push(json!([next, again]));
        Some(())
    });
}
