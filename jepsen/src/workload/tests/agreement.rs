//! The `agreement` checker: divergent catalogs, and two leaders in one term.

use super::super::agreement::Agreement;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Agreement, valid_history };
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

fn verify(time: (u64, u64)) -> Op {
    op("agreement", "verify", 9, time).receives(json!({"agree": true, "missing": []}))
}

/// Catalogs of all hosts, some lagging, and leaders of different terms that overlap in time.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let mut ops = Vec::new();
    for (client, place) in (0..).zip(PLACES) {
        let mut now = 0;
        while now < 15_000 {
            let began = now + rng.random_range(50..900);
            let time = from(began, 2_000, rng);
            now = time.1;
            if rng.random_ratio(1, 20) {
                ops.push(op("agreement", "catalog", client, time).on(place).fails("503"));
                continue;
            }
            if place.starts_with('n') && rng.random() {
                // A term lasts three seconds. A deposed leader may report itself as leader for longer.
                let term = (time.0 - rng.random_range(0..3_000.min(time.0))) / 3_000 + 1;
                let leader = term * 7 % 3 + 1;
                let leads = op("agreement", "leads", client, time).on(place);
                ops.push(if place.ends_with(&leader.to_string()) { leads.receives(leader).at(term) } else { leads });
                continue;
            }
            let version = (time.0 / 100).saturating_sub(rng.random_range(0..50));
            ops.push(op("agreement", "catalog", client, time).on(place).receives(format!("digest {version}")).at(version));
        }
    }
    let mut now = 70_000;
    for _ in 0..rng.random_range(0..3) {
        let early = verify((now, now + 50));
        ops.push(if rng.random() {
            early.fails("UNREACHABLE")
        } else {
            early.receives(json!({"agree": true, "missing": ["n2 is behind"]}))
        });
        now += 100;
    }
    ops.push(verify((now, now + 50)));
    ops
}

/// Adds a contradicting response from another node.
fn contradict(ops: &mut Vec<Op>, f: &str, other: Value, rng: &mut TestRng) -> Option<()> {
    let payload = any(ops.iter().filter(|op| op.f == f && op.version.is_some()).cloned(), rng)?;
    ops.push(Op { client: EXTRA_CLIENT, ..payload }.on("n9").receives(other));
    Some(())
}

#[test]
fn places_that_are_behind_and_leaders_that_are_late_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn two_leaders_of_a_term_are_found() {
    CHECKER.detects("term ", |ops, rng| contradict(ops, "leads", json!(9), rng));
}

#[test]
fn two_catalogs_of_a_config_version_are_found() {
    CHECKER.detects("config version ", |ops, rng| contradict(ops, "catalog", json!("another digest"), rng));
}

#[test]
fn nodes_that_do_not_agree_in_the_end_are_found() {
    CHECKER.detects("the nodes do not agree", |ops, rng| {
        let last = ops.pop()?;
        ops.push(match rng.random_range(0..3) {
            0 => last.receives(json!({"agree": false, "missing": []})),
            1 => last.receives(json!({"agree": true, "missing": ["n2 cannot be reached"]})),
            _ => last.fails("UNREACHABLE"),
        });
        Some(())
    });
}
