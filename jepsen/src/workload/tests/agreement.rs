//! Nodes that do not have the same catalog, or the same leader.

use super::super::agreement::Agreement;
use super::*;

const JUDGE: Judge = Judge { workload: &Agreement, honest };
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

fn verify(time: (u64, u64)) -> Did {
    did("agreement", "verify", 9, time).receives(json!({"agree": true, "missing": []}))
}

/// Catalogs of all places, some behind, and leaders, of whom two can be at one time, as one has not heard of the other.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let mut dids = Vec::new();
    for (client, place) in (0..).zip(PLACES) {
        let mut now = 0;
        while now < 15_000 {
            let began = now + dice.random_range(50..900);
            let time = from(began, 2_000, dice);
            now = time.1;
            if dice.random_ratio(1, 20) {
                dids.push(did("agreement", "catalog", client, time).on(place).fails("503"));
                continue;
            }
            if place.starts_with('n') && dice.random() {
                // A term lasts for three seconds, and who led it may believe so for longer.
                let term = (time.0 - dice.random_range(0..3_000.min(time.0))) / 3_000 + 1;
                let leader = term * 7 % 3 + 1;
                let leads = did("agreement", "leads", client, time).on(place);
                dids.push(if place.ends_with(&leader.to_string()) { leads.receives(leader).at(term) } else { leads });
                continue;
            }
            let version = (time.0 / 100).saturating_sub(dice.random_range(0..50));
            dids.push(did("agreement", "catalog", client, time).on(place).receives(format!("digest {version}")).at(version));
        }
    }
    let mut now = 70_000;
    for _ in 0..dice.random_range(0..3) {
        let early = verify((now, now + 50));
        dids.push(if dice.random() {
            early.fails("UNREACHABLE")
        } else {
            early.receives(json!({"agree": true, "missing": ["n2 is behind"]}))
        });
        now += 100;
    }
    dids.push(verify((now, now + 50)));
    dids
}

/// Says something else than was said here, at another place.
fn contradict(dids: &mut Vec<Did>, f: &str, other: Value, dice: &mut Dice) -> Option<()> {
    let said = any(dids.iter().filter(|did| did.f == f && did.version.is_some()).cloned(), dice)?;
    dids.push(Did { client: STRANGER, ..said }.on("n9").receives(other));
    Some(())
}

#[test]
fn places_that_are_behind_and_leaders_that_are_late_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn two_leaders_of_a_term_are_found() {
    JUDGE.finds("term ", |dids, dice| contradict(dids, "leads", json!(9), dice));
}

#[test]
fn two_catalogs_of_a_config_version_are_found() {
    JUDGE.finds("config version ", |dids, dice| contradict(dids, "catalog", json!("another digest"), dice));
}

#[test]
fn nodes_that_do_not_agree_in_the_end_are_found() {
    JUDGE.finds("the nodes do not agree", |dids, dice| {
        let last = dids.pop()?;
        dids.push(match dice.random_range(0..3) {
            0 => last.receives(json!({"agree": false, "missing": []})),
            1 => last.receives(json!({"agree": true, "missing": ["n2 cannot be reached"]})),
            _ => last.fails("UNREACHABLE"),
        });
        Some(())
    });
}
