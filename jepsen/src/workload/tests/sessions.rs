//! The `sessions` checker: config versions that decrease.

use super::super::sessions::Sessions;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Sessions, valid_history };
const END: u64 = 25_000;
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

/// Devices that change hosts and send their last config version. Nodes lag but never go back; edges can when they restart.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    // The config version per host and half second.
    let mut shown: Vec<Vec<u64>> = Vec::new();
    for place in PLACES {
        let mut versions: Vec<u64> = Vec::new();
        for now in 0..=END / 500 {
            let behind = if rng.random_ratio(1, 5) { rng.random_range(0..12) } else { 0 };
            let reached = versions.last().copied().filter(|_| !place.starts_with('e') || !rng.random_ratio(1, 60)).unwrap_or(0);
            versions.push(reached.max((10 + now).saturating_sub(behind)));
        }
        shown.push(versions);
    }
    let mut ops = Vec::new();
    for client in 0..4 {
        let (mut now, mut known) = (0, 0);
        while now < END - 4_000 {
            let began = now + rng.random_range(30..1_500);
            let time = from(began, 2_000, rng);
            now = time.1;
            let place = rng.random_range(0..PLACES.len());
            let version = shown[place][usize::try_from(within(time, rng) / 500).expect("small")];
            let check = op("sessions", "check", client, time).to(format!("d{client}")).with_input(known).on(PLACES[place]);
            ops.push(match rng.random_range(0..20) {
                0 => check.fails("did not answer"),
                1 => check.receives(answer("SNAPSHOT_STALE", None)).at(version),
                _ if version < known => check.receives(answer("REPLICA_BEHIND", None)).at(version),
                _ => check.receives(answer("UP_TO_DATE", None)).at(version),
            });
            known = known.max(ops.last().and_then(|op| op.version).unwrap_or(0));
        }
    }
    ops
}

/// A successful check that is late enough for lower versions to exist.
fn seen(ops: &[Op], rng: &mut TestRng) -> Option<Op> {
    any(ops.iter().filter(|op| op.began > 5_000 && op.version.is_some()).cloned(), rng)
}

#[test]
fn places_that_are_behind_and_say_so_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn an_answer_from_below_what_the_device_knew_is_found() {
    CHECKER.detects("which had seen version", |ops, rng| {
        let seen = seen(ops, rng)?;
        let known = seen.version? + rng.random_range(1..9);
        let check = Op { client: EXTRA_CLIENT, input: json!(known), ..seen };
        ops.push(check.receives(answer(any(["UP_TO_DATE", "OFFER_LATEST"], rng)?, None)));
        Some(())
    });
}

#[test]
fn a_node_that_goes_back_is_found() {
    CHECKER.detects("went back from", |ops, rng| {
        let node = any(["n1", "n2", "n3"], rng)?;
        let highest = ops.iter().filter(|op| op.node.as_deref() == Some(node)).filter_map(|op| op.version).max()?;
        // Even a stale response must not go back.
        let reason = any(["UP_TO_DATE", "SNAPSHOT_STALE"], rng)?;
        let check = op("sessions", "check", EXTRA_CLIENT, (END + 1_000, END + 1_009)).to("new").with_input(0).on(node);
        ops.push(check.receives(answer(reason, None)).at(highest - rng.random_range(1..9)));
        Some(())
    });
}

#[test]
fn an_edge_that_restarts_is_fine() {
    CHECKER.accepts(|ops, rng| {
        let check =
            op("sessions", "check", EXTRA_CLIENT, (END + 1_000, END + 1_009)).to("new").with_input(0).on(any(["e1", "e2"], rng)?);
        ops.push(check.receives(answer("UP_TO_DATE", None)).at(1));
        Some(())
    });
}

#[test]
fn a_host_that_has_another_node_now_is_fine() {
    CHECKER.accepts(|ops, _| {
        let check = op("sessions", "check", EXTRA_CLIENT, (END + 1_000, END + 1_009)).to("new").with_input(0).on("n2");
        ops.push(check.receives(json!({"reason": "UP_TO_DATE", "release": null, "age": 100, "by": "n2-anew"})).at(1));
        Some(())
    });
}
