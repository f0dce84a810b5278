//! The `lifecycle` checker: illegal transitions and inconsistent versions.

use super::super::lifecycle::Lifecycle;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Lifecycle, valid_history };
/// Versions retained per release.
const KEPT: usize = 30;

const VERBS: [&str; 5] = ["publish", "pause", "resume", "complete", "withdraw"];

/// The state after transition `f`, if it is legal.
fn next(state: &str, f: &str) -> Option<&'static str> {
    Some(match (f, state) {
        ("publish", "DRAFT") | ("resume", "PAUSED") => "ACTIVE",
        ("pause", "ACTIVE") => "PAUSED",
        ("complete", "ACTIVE") => "COMPLETED",
        ("withdraw", "ACTIVE" | "PAUSED" | "COMPLETED" | "ROLLED_BACK") => "ROLLED_BACK",
        _ => return None,
    })
}

/// Four concurrent operators on successive releases, and the final history of each release.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let mut ops = Vec::new();
    let mut start = 0;
    for release in 1..=2 {
        let name = format!("lifecycle-{release}");
        let began = start;
        // Committed transitions: time, verb, and the operation that waits for it.
        let mut moves: Vec<(u64, &'static str, Option<usize>)> = Vec::new();
        for client in 1..=4 {
            let mut now = began;
            for turn in 0..12 {
                let begins = now + rng.random_range(1..300);
                let time = (begins, begins + rng.random_range(3..400));
                now = time.1;
                let f = match rng.random_range(0..40) {
                    _ if turn == 0 => "publish",
                    0..18 => "pause",
                    18..37 => "resume",
                    37 => "complete",
                    38 => "withdraw",
                    _ => "publish",
                };
                let done = op("lifecycle", f, client, time).to(name.as_str());
                match if turn == 0 { 9 } else { rng.random_range(0..12) } {
                    0 => ops.push(done.fails("UNREACHABLE")),
                    1 => {
                        if rng.random() {
                            moves.push((time.0 + rng.random_range(1..2_000), f, None));
                        }
                        ops.push(done.times_out());
                    }
                    _ => {
                        moves.push((within(time, rng), f, Some(ops.len())));
                        ops.push(done);
                    }
                }
            }
            start = start.max(now);
        }
        // Finally, withdraw it twice.
        for _ in 0..2 {
            moves.push((start + 2_005, "withdraw", Some(ops.len())));
            ops.push(op("lifecycle", "withdraw", 5, (start + 2_001, start + 2_010)).to(name.as_str()));
            start += 2_010;
        }
        let rows = replay(moves, &mut ops, rng);
        let kept = &rows[rows.len().saturating_sub(KEPT)..];
        let read = op("lifecycle", "history", 9, (1_000_000 + release, 1_000_001 + release));
        ops.push(read.to(name).receives(kept));
    }
    ops
}

/// Applies the transitions in time order, completes the waiting operations, and returns the release's history.
fn replay(mut moves: Vec<(u64, &'static str, Option<usize>)>, ops: &mut [Op], rng: &mut TestRng) -> Vec<Value> {
    moves.sort_unstable();
    let (mut state, mut version) = ("DRAFT", 1_u64);
    let mut rows = vec![json!([version, state])];
    for (_, f, waits) in moves {
        let moved = next(state, f);
        if let Some(next) = moved.filter(|next| *next != state) {
            (state, version) = (next, version + 1);
            rows.push(json!([version, state]));
            // A change caused by a neighbouring release does not bump the version.
            if rng.random_ratio(1, 8) {
                rows.push(json!([version, state]));
            }
        }
        if let Some(place) = waits {
            let op = ops[place].clone();
            ops[place] = match moved {
                Some(state) => op.receives(state).at(version),
                None => op.fails(format!("ILLEGAL_TRANSITION: cannot {f} while {state}")),
            };
        }
    }
    rows
}

/// The history rows of a random release.
fn rows<'a>(ops: &'a mut [Op], rng: &mut TestRng) -> Option<&'a mut Vec<Value>> {
    any(ops.iter_mut().filter(|op| op.f == "history"), rng)?.result_mut()?.as_array_mut()
}

/// An acknowledged transition, other than a withdrawal, that is still in its release's history.
fn kept(ops: &[Op], rng: &mut TestRng) -> Option<usize> {
    let oldest = |key: &Option<String>| {
        let read = ops.iter().find(|op| op.f == "history" && op.key == *key)?;
        read.result()?[0][0].as_u64()
    };
    let is_kept = |op: &Op| op.f != "history" && op.f != "withdraw" && op.version >= oldest(&op.key) && op.version.is_some();
    any(ops.iter().enumerate().filter(|(_, op)| is_kept(op)).map(|(place, _)| place), rng)
}

#[test]
fn operators_who_compete_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn an_illegal_transition_is_found() {
    CHECKER.detects("went from ", |ops, rng| {
        let states = ["DRAFT", "ACTIVE", "PAUSED", "COMPLETED", "ROLLED_BACK"];
        // The generated histories never pause a completed rollout.
        let is_legal = |from, to| {
            from == to
                || matches!((from, to), ("COMPLETED", "PAUSED") | ("PAUSED", "COMPLETED"))
                || VERBS.iter().any(|verb| next(from, verb) == Some(to))
        };
        let pairs = states.iter().flat_map(|from| states.iter().map(move |to| (*from, *to)));
        let (from, to) = any(pairs.filter(|(from, to)| !is_legal(*from, *to)), rng)?;
        let read = op("lifecycle", "history", EXTRA_CLIENT, (1, 2)).to("lifecycle-9");
        ops.push(read.receives(json!([[4, from], [5, to]])));
        Some(())
    });
}

#[test]
fn a_state_that_changes_without_a_version_is_found() {
    CHECKER.detects("without a new version", |ops, rng| {
        let rows = rows(ops, rng)?;
        let moves = (1..rows.len()).filter(|row| rows[row - 1][1] != rows[*row][1]);
        let row = any(moves, rng)?;
        rows[row][0] = rows[row - 1][0].clone();
        Some(())
    });
}

#[test]
fn a_version_that_is_missing_is_found() {
    CHECKER.detects(" follows ", |ops, rng| {
        let rows = rows(ops, rng)?;
        let (first, last) = (rows.first()?[0].clone(), rows.last()?[0].clone());
        let inner = rows.iter().map(|row| row[0].clone()).filter(|version| *version != first && *version != last);
        let version = any(inner, rng)?;
        rows.retain(|row| row[0] != version);
        Some(())
    });
}

#[test]
fn a_release_without_any_history_is_found() {
    CHECKER.detects("its history has None", |ops, rng| {
        rows(ops, rng)?.clear();
        Some(())
    });
}

#[test]
fn two_moves_that_made_one_version_are_found() {
    CHECKER.detects("both made version", |ops, rng| {
        let twin = ops[kept(ops, rng)?].clone();
        ops.push(Op { client: EXTRA_CLIENT, ..twin });
        Some(())
    });
}

#[test]
fn a_move_and_a_withdrawal_that_made_one_version_are_found() {
    CHECKER.detects("both made version", |ops, rng| {
        // A withdrawal and a concurrent pause both claim the same version.
        let withdrawals = ops.iter().filter(|op| op.f == "withdraw" && op.client == 5);
        let withdrawal = any(withdrawals.cloned(), rng)?;
        let pause = Op { client: EXTRA_CLIENT, f: "pause", began: withdrawal.began - 1, ..withdrawal };
        ops.push(pause.receives("PAUSED"));
        Some(())
    });
}

#[test]
fn a_move_that_left_another_state_is_found() {
    CHECKER.detects("its history has Some", |ops, rng| {
        let place = kept(ops, rng)?;
        let other = if ops[place].result()? == "PAUSED" { "ACTIVE" } else { "PAUSED" };
        ops[place].ending = Ending::Ok(json!(other));
        Some(())
    });
}

#[test]
fn answers_before_an_upgrade_tell_versions_only() {
    CHECKER.accepts(|ops, rng| {
        let place = kept(ops, rng)?;
        ops[place].ending = Ending::Ok(json!("of the moment"));
        ops.push(note("end", 900_000, json!({"fault": "upgrade"})));
        Some(())
    });
}
