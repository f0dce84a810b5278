//! The `locks` checker: too many holders, lost locks, and runs that prove nothing.

use super::super::locks::Locks;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Locks, valid_history };
const ROUNDS: u64 = 12;
const END: u64 = (ROUNDS + 1) * 1_000;

fn request(f: &'static str, client: u64, at: u64, group: &str, id: &str) -> Op {
    op("locks", f, client, (at, at + 10)).to(group).with_input(id).on("n1")
}

fn list(f: &'static str, client: u64, times: (u64, u64), single: &[&str]) -> Op {
    op("locks", f, client, times).on("n1").receives(json!({"single": single, "triple": ["keeper"]}))
}

/// In round `n`, `mn` holds the slot of `single` from 110 to 500 ms, and a rival is refused. Some first attempts time out.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let mut ops = vec![request("lock", 0, 0, "triple", "keeper")];
    for round in 1..=ROUNDS {
        let (at, id) = (round * 1_000, format!("m{round}"));
        ops.extend(rng.random_ratio(1, 3).then(|| request("lock", 1, at, "single", &id).times_out()));
        ops.push(request("lock", 1, at + 100, "single", &id));
        ops.push(request("lock", 2, at + 200, "single", "rival").fails("FULL"));
        ops.push(list("list", 0, (at + 300, at + 310), &[&id]));
        let unlock = request("unlock", 1, at + 500, "single", &id);
        ops.push(if rng.random_ratio(1, 3) { unlock.times_out() } else { unlock });
        ops.push(request("unlock", 1, at + 800, "single", &id));
    }
    ops.push(list("holders", 0, (END, END + 10), &[]));
    ops
}

fn add(ops: &mut Vec<Op>, more: impl IntoIterator<Item = Op>) -> Option<()> {
    ops.extend(more);
    Some(())
}

fn remove(ops: &mut Vec<Op>, is_removed: fn(&Op) -> bool) -> Option<()> {
    ops.retain(|op| !is_removed(op));
    Some(())
}

/// A machine that holds a slot for 20 ms.
fn visit(client: u64, at: u64, group: &str) -> [Op; 2] {
    let id = format!("visitor-{client}");
    [request("lock", client, at, group, &id), request("unlock", client, at + 30, group, &id)]
}

#[test]
fn machines_that_take_turns_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn a_slot_may_be_free_as_soon_as_an_unlock_is_sent() {
    CHECKER.accepts(|ops, _| add(ops, visit(EXTRA_CLIENT, 1_495, "single")));
    CHECKER.accepts(|ops, _| add(ops, [list("list", EXTRA_CLIENT, (1_400, 1_505), &[])]));
}

#[test]
fn a_lock_without_a_response_may_or_may_not_hold() {
    CHECKER.accepts(|ops, _| add(ops, [request("lock", EXTRA_CLIENT, 1_150, "single", "lost").times_out()]));
    CHECKER.accepts(|ops, _| add(ops, [list("list", EXTRA_CLIENT, (1_050, 1_060), &["m1"])]));
}

#[test]
fn a_late_duplicate_may_take_a_slot_after_its_unlock() {
    CHECKER.accepts(|ops, _| add(ops, [list("list", EXTRA_CLIENT, (1_900, 1_910), &["m1"])]));
}

#[test]
fn more_holders_than_slots_are_found() {
    CHECKER.detects("hold one at once", |ops, _| add(ops, visit(EXTRA_CLIENT, 1_400, "single")));
    CHECKER.accepts(|ops, _| add(ops, (0..2).flat_map(|more| visit(EXTRA_CLIENT + more, 1_400, "triple"))));
    CHECKER.detects("triple has 3 slots", |ops, _| add(ops, (0..3).flat_map(|more| visit(EXTRA_CLIENT + more, 1_400, "triple"))));
    CHECKER.detects("but lists", |ops, _| add(ops, [list("list", EXTRA_CLIENT, (1_400, 1_410), &["m1", "rival"])]));
}

#[test]
fn a_lost_lock_is_found() {
    CHECKER.detects("m1 in single is lost", |ops, _| add(ops, [list("list", EXTRA_CLIENT, (1_400, 1_410), &[])]));
    CHECKER.detects("was refused", |ops, _| add(ops, [request("lock", 1, 1_400, "single", "m1").fails("FULL")]));
    CHECKER.detects("keeper in triple is lost", |ops, _| {
        ops.last_mut()?.ending = Ending::Ok(json!({}));
        Some(())
    });
}

#[test]
fn a_run_that_proves_nothing_is_inconclusive() {
    CHECKER.doubts("only 3 locks", |ops, _| remove(ops, |op| (3_000..END).contains(&op.began)));
    CHECKER.doubts("found its group full", |ops, _| remove(ops, |op| op.input == "rival"));
    CHECKER.doubts("held at the end", |ops, _| remove(ops, |op| op.input == "keeper"));
    CHECKER.doubts("no final read", |ops, _| remove(ops, |op| op.f == "holders"));
    CHECKER.doubts("failed on n2", |ops, _| add(ops, [list("holders", 0, (END + 20, END + 30), &[]).on("n2").fails("BUSY")]));
}
