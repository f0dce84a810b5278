//! Events that are lost, counted twice, or not the same everywhere.

use super::super::events::Events;
use super::*;

const JUDGE: Judge = Judge { workload: &Events, honest };

/// Batches that are sent until they are acknowledged, some of them again, and what all nodes have counted in the end: whatever was
/// acknowledged, and some of what was not.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let (mut dids, mut counted) = (Vec::new(), 0_u64);
    for client in 0..3 {
        let mut now = 0;
        for number in 0..6 {
            let (name, count) = (format!("b{client}-{number}"), dice.random_range(1..20_u64));
            let attempts = dice.random_range(1..4);
            let mut is_there = false;
            for attempt in 0..attempts {
                now += dice.random_range(10..200);
                let report = did("events", "report", client, (now, now + 5)).to(name.as_str()).asks(count).on("n1");
                now += 6;
                // The first batch of each client is acknowledged.
                let is_safe = number == 0 || attempt + 1 == attempts && dice.random_ratio(3, 4);
                is_there |= is_safe || dice.random_ratio(1, 3);
                dids.push(if is_safe { report.receives(json!({"accepted": count})) } else { report.gets_lost() });
            }
            counted += if is_there { count } else { 0 };
        }
    }
    for (node, place) in (0..).zip(["n1", "n2", "n3"]) {
        dids.push(did("events", "counted", 10, (10_000 + node * 10, 10_005 + node * 10)).on(place).receives(counted));
    }
    dids
}

fn counts(dids: &mut [Did]) -> impl Iterator<Item = &mut Did> {
    dids.iter_mut().filter(|did| did.f == "counted")
}

fn sum(dids: &[Did], counts: impl Fn(&Did) -> bool) -> u64 {
    let reports = dids.iter().filter(|did| did.f == "report" && counts(did));
    let batches: BTreeSet<_> = reports.map(|did| (did.key.clone(), did.input.as_u64())).collect();
    batches.into_iter().filter_map(|(_, count)| count).sum()
}

#[test]
fn events_that_count_once_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn a_lost_event_is_found() {
    JUDGE.finds("were acknowledged", |dids, _| {
        let safe = sum(dids, |did| did.heard().is_some());
        counts(dids).for_each(|did| did.ending = Ending::Ok(json!(safe - 1)));
        Some(())
    });
}

#[test]
fn an_event_that_counts_twice_is_found() {
    JUDGE.finds("were sent", |dids, _| {
        let sent = sum(dids, |_| true);
        counts(dids).for_each(|did| did.ending = Ending::Ok(json!(sent + 1)));
        Some(())
    });
}

#[test]
fn nodes_that_differ_are_found() {
    JUDGE.finds("n2 has", |dids, _| {
        let did = counts(dids).nth(1)?;
        let count = did.heard()?.as_u64()?;
        did.ending = Ending::Ok(json!(count + 1));
        Some(())
    });
}
