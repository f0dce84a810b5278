//! Watches that miss a change, or hear something else than others.

use super::super::streams::Streams;
use super::*;

const JUDGE: Judge = Judge { workload: &Streams, honest };
const VERSIONS: u64 = 40;

fn said(version: u64) -> Value {
    json!([version % 3 + 1, format!("{:016x}", version * 7_919)])
}

/// Three watches that hear everything from where they begin, each at its own pace and not always at once. The last one is
/// told now and then that it is too late, and begins anew. What clients changed is known from elsewhere.
fn honest(dice: &mut Dice) -> Vec<Did> {
    // When each config version was there.
    let mut made = Vec::new();
    let mut now = 0;
    for _ in 0..=VERSIONS {
        now += dice.random_range(5..300);
        made.push(now);
    }
    let end = now + 10_000;
    let mut dids = Vec::new();
    for client in 0..3 {
        // The second one is there from the beginning.
        let (mut life, mut began) = (0, if client == 1 { 0 } else { dice.random_range(0..500) });
        let mut place = None;
        while began < end {
            let name = format!("w{client}-{life}");
            let next = place.map_or_else(|| made.partition_point(|at| *at <= began).max(1) - 1, |place: usize| place + 1);
            let Some(there) = made.get(next).copied() else {
                dids.push(Did { ending: Ending::Open, ..did("streams", "changes", client, (began, end)).to(name) });
                break;
            };
            let ended = from(there.max(began), 2_000, dice).1;
            let changes = did("streams", "changes", client, (began, ended)).to(name);
            began = ended;
            if client == 2 && dice.random_ratio(1, 30) {
                dids.push(changes.fails("changes after config version 9 are no longer kept"));
                (life, place) = (life + 1, None);
                continue;
            }
            if place.is_some() && dice.random_ratio(1, 40) {
                dids.push(changes.fails("UNREACHABLE"));
                continue;
            }
            // The first message only says where a watch begins.
            let heard = if place.is_none() { json!([0, "nothing"]) } else { said(next as u64) };
            dids.push(changes.receives(heard).at(next as u64));
            place = Some(next);
        }
    }
    for (version, at) in made.iter().enumerate().skip(1).filter(|(version, _)| version % 4 == 0) {
        let time = (at - 1, at + dice.random_range(1..50));
        dids.push(did("requests", "create", 100 + version as u64, time).to("q").receives("made").at(version as u64));
    }
    dids
}

/// What the first watch heard, without its first and last messages: places in the history.
fn heard(dids: &[Did]) -> Vec<usize> {
    let places = dids.iter().enumerate().filter(|(_, did)| did.is("changes", "w0-0") && did.heard().is_some());
    let mut places: Vec<usize> = places.map(|(place, _)| place).collect();
    places.pop();
    places.split_off(2)
}

#[test]
fn watches_that_break_off_and_go_on_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn a_change_that_one_did_not_hear_is_found() {
    JUDGE.finds("w0-0 missed the change", |dids, dice| {
        let place = any(heard(dids), dice)?;
        dids.remove(place);
        Some(())
    });
}

#[test]
fn an_acknowledged_change_that_nobody_heard_is_found() {
    JUDGE.finds("missed the change", |dids, dice| {
        let is_acknowledged = |place: &usize| dids[*place].version.is_some_and(|version| version % 4 == 0);
        let version = dids[any(heard(dids).into_iter().filter(is_acknowledged), dice)?].version;
        dids.retain(|did| did.f != "changes" || did.version != version);
        Some(())
    });
}

#[test]
fn a_change_that_was_told_twice_is_found() {
    JUDGE.finds("w0-0 heard", |dids, dice| {
        let again = dids[any(heard(dids), dice)?].clone();
        dids.push(Did { client: STRANGER, began: again.ended, ended: again.ended + 1, ..again });
        Some(())
    });
}

#[test]
fn changes_out_of_order_are_found() {
    JUDGE.finds("w0-0 heard", |dids, dice| {
        let places = heard(dids);
        let first = dice.random_range(0..places.len() - 1);
        let (one, other) = (places[first], places[first + 1]);
        let (version, ending) = (dids[one].version, dids[one].ending.clone());
        (dids[one].version, dids[one].ending) = (dids[other].version, dids[other].ending.clone());
        (dids[other].version, dids[other].ending) = (version, ending);
        Some(())
    });
}

#[test]
fn a_change_that_others_heard_otherwise_is_found() {
    JUDGE.finds("another watch", |dids, dice| {
        let place = any(heard(dids), dice)?;
        dids[place].ending = Ending::Ok(json!([1, "something else"]));
        Some(())
    });
}
