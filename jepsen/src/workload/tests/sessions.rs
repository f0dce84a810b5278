//! Config versions that go back.

use super::super::sessions::Sessions;
use super::*;

const JUDGE: Judge = Judge { workload: &Sessions, honest };
const END: u64 = 25_000;
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

/// Devices that move from place to place and say what they know. Nodes are behind by more or less, and never go back; edges
/// can, when they start anew.
fn honest(dice: &mut Dice) -> Vec<Did> {
    // By place and half a second: the config version that it has.
    let mut shown: Vec<Vec<u64>> = Vec::new();
    for place in PLACES {
        let mut versions: Vec<u64> = Vec::new();
        for now in 0..=END / 500 {
            let behind = if dice.random_ratio(1, 5) { dice.random_range(0..12) } else { 0 };
            let reached = versions.last().copied().filter(|_| !place.starts_with('e') || !dice.random_ratio(1, 60)).unwrap_or(0);
            versions.push(reached.max((10 + now).saturating_sub(behind)));
        }
        shown.push(versions);
    }
    let mut dids = Vec::new();
    for client in 0..4 {
        let (mut now, mut known) = (0, 0);
        while now < END - 4_000 {
            let began = now + dice.random_range(30..1_500);
            let time = from(began, 2_000, dice);
            now = time.1;
            let place = dice.random_range(0..PLACES.len());
            let version = shown[place][usize::try_from(within(time, dice) / 500).expect("small")];
            let check = did("sessions", "check", client, time).to(format!("d{client}")).asks(known).on(PLACES[place]);
            dids.push(match dice.random_range(0..20) {
                0 => check.fails("did not answer"),
                1 => check.receives(answer("SNAPSHOT_STALE", None)).at(version),
                _ if version < known => check.receives(answer("REPLICA_BEHIND", None)).at(version),
                _ => check.receives(answer("UP_TO_DATE", None)).at(version),
            });
            known = known.max(dids.last().and_then(|did| did.version).unwrap_or(0));
        }
    }
    dids
}

/// An answer that somebody got, late enough for a lower version.
fn seen(dids: &[Did], dice: &mut Dice) -> Option<Did> {
    any(dids.iter().filter(|did| did.began > 5_000 && did.version.is_some()).cloned(), dice)
}

#[test]
fn places_that_are_behind_and_say_so_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn an_answer_from_below_what_the_device_knew_is_found() {
    JUDGE.finds("which knew", |dids, dice| {
        let seen = seen(dids, dice)?;
        let known = seen.version? + dice.random_range(1..9);
        let check = Did { client: STRANGER, input: json!(known), ..seen };
        dids.push(check.receives(answer(any(["UP_TO_DATE", "OFFER_LATEST"], dice)?, None)));
        Some(())
    });
}

#[test]
fn a_node_that_goes_back_is_found() {
    JUDGE.finds("went back from", |dids, dice| {
        let node = any(["n1", "n2", "n3"], dice)?;
        let highest = dids.iter().filter(|did| did.node.as_deref() == Some(node)).filter_map(|did| did.version).max()?;
        // Also one that is behind says so from what it had before.
        let reason = any(["UP_TO_DATE", "SNAPSHOT_STALE"], dice)?;
        let check = did("sessions", "check", STRANGER, (END + 1_000, END + 1_009)).to("new").asks(0).on(node);
        dids.push(check.receives(answer(reason, None)).at(highest - dice.random_range(1..9)));
        Some(())
    });
}

#[test]
fn an_edge_that_begins_anew_is_fine() {
    JUDGE.accepts(|dids, dice| {
        let check = did("sessions", "check", STRANGER, (END + 1_000, END + 1_009)).to("new").asks(0).on(any(["e1", "e2"], dice)?);
        dids.push(check.receives(answer("UP_TO_DATE", None)).at(1));
        Some(())
    });
}

#[test]
fn a_host_that_has_another_node_now_is_fine() {
    JUDGE.accepts(|dids, _| {
        let check = did("sessions", "check", STRANGER, (END + 1_000, END + 1_009)).to("new").asks(0).on("n2");
        dids.push(check.receives(json!({"reason": "UP_TO_DATE", "release": null, "age": 100, "by": "n2-anew"})).at(1));
        Some(())
    });
}
