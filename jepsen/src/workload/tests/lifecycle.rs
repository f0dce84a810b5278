//! Moves that should not have been possible, and versions that do not add up.

use super::super::lifecycle::Lifecycle;
use super::*;

const JUDGE: Judge = Judge { workload: &Lifecycle, honest };
/// Versions that are kept of a release.
const KEPT: usize = 30;

const VERBS: [&str; 5] = ["publish", "pause", "resume", "complete", "withdraw"];

/// Where a move leads from here, if it may.
fn next(state: &str, f: &str) -> Option<&'static str> {
    Some(match (f, state) {
        ("publish", "DRAFT") | ("resume", "PAUSED") => "ACTIVE",
        ("pause", "ACTIVE") => "PAUSED",
        ("complete", "ACTIVE") => "COMPLETED",
        ("withdraw", "ACTIVE" | "PAUSED" | "COMPLETED" | "ROLLED_BACK") => "ROLLED_BACK",
        _ => return None,
    })
}

/// Four operators who move one release after the other, each as if it were alone, and what became of each release.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let mut dids = Vec::new();
    let mut start = 0;
    for release in 1..=2 {
        let name = format!("lifecycle-{release}");
        let began = start;
        // What reaches the log, and when: the move, and the operation that waits for it.
        let mut moves: Vec<(u64, &'static str, Option<usize>)> = Vec::new();
        for client in 1..=4 {
            let mut now = began;
            for turn in 0..12 {
                let begins = now + dice.random_range(1..300);
                let time = (begins, begins + dice.random_range(3..400));
                now = time.1;
                let f = match dice.random_range(0..40) {
                    _ if turn == 0 => "publish",
                    0..18 => "pause",
                    18..37 => "resume",
                    37 => "complete",
                    38 => "withdraw",
                    _ => "publish",
                };
                let done = did("lifecycle", f, client, time).to(name.as_str());
                match if turn == 0 { 9 } else { dice.random_range(0..12) } {
                    0 => dids.push(done.fails("UNREACHABLE")),
                    1 => {
                        if dice.random() {
                            moves.push((time.0 + dice.random_range(1..2_000), f, None));
                        }
                        dids.push(done.gets_lost());
                    }
                    _ => {
                        moves.push((within(time, dice), f, Some(dids.len())));
                        dids.push(done);
                    }
                }
            }
            start = start.max(now);
        }
        // In the end somebody withdraws it, and somebody else does so again.
        for _ in 0..2 {
            moves.push((start + 2_005, "withdraw", Some(dids.len())));
            dids.push(did("lifecycle", "withdraw", 5, (start + 2_001, start + 2_010)).to(name.as_str()));
            start += 2_010;
        }
        let rows = replay(moves, &mut dids, dice);
        let kept = &rows[rows.len().saturating_sub(KEPT)..];
        let read = did("lifecycle", "history", 9, (1_000_000 + release, 1_000_001 + release));
        dids.push(read.to(name).receives(kept));
    }
    dids
}

/// Does these moves in their order, answers who waits for them, and returns what became of the release.
fn replay(mut moves: Vec<(u64, &'static str, Option<usize>)>, dids: &mut [Did], dice: &mut Dice) -> Vec<Value> {
    moves.sort_unstable();
    let (mut state, mut version) = ("DRAFT", 1_u64);
    let mut rows = vec![json!([version, state])];
    for (_, f, waits) in moves {
        let moved = next(state, f);
        if let Some(next) = moved.filter(|next| *next != state) {
            (state, version) = (next, version + 1);
            rows.push(json!([version, state]));
            // What a neighbour does to it makes no new version.
            if dice.random_ratio(1, 8) {
                rows.push(json!([version, state]));
            }
        }
        if let Some(place) = waits {
            let did = dids[place].clone();
            dids[place] = match moved {
                Some(state) => did.receives(state).at(version),
                None => did.fails(format!("ILLEGAL_TRANSITION: cannot {f} while {state}")),
            };
        }
    }
    rows
}

/// What became of one of the releases.
fn rows<'a>(dids: &'a mut [Did], dice: &mut Dice) -> Option<&'a mut Vec<Value>> {
    any(dids.iter_mut().filter(|did| did.f == "history"), dice)?.heard_mut()?.as_array_mut()
}

/// A move that was acknowledged and is in the kept history of its release; not a second withdrawal.
fn kept(dids: &[Did], dice: &mut Dice) -> Option<usize> {
    let oldest = |key: &Option<String>| {
        let read = dids.iter().find(|did| did.f == "history" && did.key == *key)?;
        read.heard()?[0][0].as_u64()
    };
    let is_kept =
        |did: &Did| did.f != "history" && did.f != "withdraw" && did.version >= oldest(&did.key) && did.version.is_some();
    any(dids.iter().enumerate().filter(|(_, did)| is_kept(did)).map(|(place, _)| place), dice)
}

#[test]
fn operators_who_compete_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn an_illegal_transition_is_found() {
    JUDGE.finds("went from ", |dids, dice| {
        let states = ["DRAFT", "ACTIVE", "PAUSED", "COMPLETED", "ROLLED_BACK"];
        let is_legal = |from, to| from == to || VERBS.iter().any(|verb| next(from, verb) == Some(to));
        let pairs = states.iter().flat_map(|from| states.iter().map(move |to| (*from, *to)));
        let (from, to) = any(pairs.filter(|(from, to)| !is_legal(*from, *to)), dice)?;
        let read = did("lifecycle", "history", STRANGER, (1, 2)).to("lifecycle-9");
        dids.push(read.receives(json!([[4, from], [5, to]])));
        Some(())
    });
}

#[test]
fn a_state_that_changes_without_a_version_is_found() {
    JUDGE.finds("without a new version", |dids, dice| {
        let rows = rows(dids, dice)?;
        let moves = (1..rows.len()).filter(|row| rows[row - 1][1] != rows[*row][1]);
        let row = any(moves, dice)?;
        rows[row][0] = rows[row - 1][0].clone();
        Some(())
    });
}

#[test]
fn a_version_that_is_missing_is_found() {
    JUDGE.finds(" follows ", |dids, dice| {
        let rows = rows(dids, dice)?;
        let (first, last) = (rows.first()?[0].clone(), rows.last()?[0].clone());
        let inner = rows.iter().map(|row| row[0].clone()).filter(|version| *version != first && *version != last);
        let version = any(inner, dice)?;
        rows.retain(|row| row[0] != version);
        Some(())
    });
}

#[test]
fn a_release_without_any_history_is_found() {
    JUDGE.finds("its history has None", |dids, dice| {
        rows(dids, dice)?.clear();
        Some(())
    });
}

#[test]
fn two_moves_that_made_one_version_are_found() {
    JUDGE.finds("both made version", |dids, dice| {
        let twin = dids[kept(dids, dice)?].clone();
        dids.push(Did { client: STRANGER, ..twin });
        Some(())
    });
}

#[test]
fn a_move_and_a_withdrawal_that_made_one_version_are_found() {
    JUDGE.finds("both made version", |dids, dice| {
        // The first withdrawal won, and a pause of the same moment says that it did.
        let withdrawals = dids.iter().filter(|did| did.f == "withdraw" && did.client == 5);
        let withdrawal = any(withdrawals.cloned(), dice)?;
        let pause = Did { client: STRANGER, f: "pause", began: withdrawal.began - 1, ..withdrawal };
        dids.push(pause.receives("PAUSED"));
        Some(())
    });
}

#[test]
fn a_move_that_left_another_state_is_found() {
    JUDGE.finds("its history has Some", |dids, dice| {
        let place = kept(dids, dice)?;
        let other = if dids[place].heard()? == "PAUSED" { "ACTIVE" } else { "PAUSED" };
        dids[place].ending = Ending::Ok(json!(other));
        Some(())
    });
}

#[test]
fn answers_before_an_upgrade_tell_versions_only() {
    JUDGE.accepts(|dids, dice| {
        let place = kept(dids, dice)?;
        dids[place].ending = Ending::Ok(json!("of the moment"));
        dids.push(told("end", 900_000, json!({"fault": "upgrade"})));
        Some(())
    });
}
