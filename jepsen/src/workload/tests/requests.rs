//! The `requests` checker: retries that get a different response or are executed again.

use super::super::requests::Requests;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Requests, valid_history };

fn create(client: u64, time: (u64, u64), name: &str) -> Op {
    op("requests", "create", client, time).to(name).with_input(format!("id of {name}"))
}

/// Objects that are created by two concurrent copies of a request and deleted. A last retry has no effect.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let mut ops = Vec::new();
    for client in 0..3 {
        let mut now = 0;
        for count in 1..=8 {
            let name = format!("q{client}-{count}");
            let began = now + rng.random_range(100..900);
            let ends = [began + rng.random_range(2..300), began + rng.random_range(2..300)];
            now = ends[0].max(ends[1]);
            let version = began * 3 + client;
            let made = |op: Op| op.receives(format!("{name} created, version 1")).at(version);
            // All operations on each client's first object succeed.
            let fates = if count == 1 { [9, 9] } else { [rng.random_range(0..8), rng.random_range(0..8)] };
            for (at, fate) in fates.into_iter().enumerate() {
                let op = create(10 + client * 10 + at as u64, (began, ends[at]), &name);
                ops.push(match fate {
                    0 => op.times_out(),
                    1 => op.fails("UNREACHABLE"),
                    _ => made(op),
                });
            }
            if fates[0].max(fates[1]) < 2 {
                continue;
            }
            let delete = op("requests", "delete", client, (now + 1, now + 20)).to(name.as_str());
            now += 20;
            if count > 1 && rng.random_ratio(1, 8) {
                ops.push(if rng.random() { delete.times_out() } else { delete.fails("UNREACHABLE") });
                continue;
            }
            ops.push(delete.at(version + 1));
            let again = create(10 + client * 10, (now + 1, now + 20), &name);
            ops.push(if count > 1 && rng.random_ratio(1, 8) { again.times_out() } else { made(again) });
            ops.push(op("requests", "exists", client, (now + 21, now + 30)).to(name.as_str()).receives(false));
            now += 30;
        }
    }
    ops
}

/// The last retry of a request whose object was deleted.
fn repeated<'a>(ops: &'a mut [Op], rng: &mut TestRng) -> Option<&'a mut Op> {
    let name = format!("q{}-1", rng.random_range(0..3));
    ops.iter_mut().rfind(|op| op.is("create", &name))
}

#[test]
fn repeated_requests_with_one_answer_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn a_request_that_is_answered_otherwise_is_found() {
    CHECKER.detects("one request was answered", |ops, rng| {
        let repeated = repeated(ops, rng)?;
        if rng.random() {
            repeated.version = repeated.version.map(|version| version + 1);
        } else {
            repeated.ending = Ending::Ok(json!("created, version 3"));
        }
        Some(())
    });
}

#[test]
fn a_request_that_is_evaluated_again_is_found() {
    CHECKER.detects("evaluated again", |ops, rng| {
        repeated(ops, rng)?.ending = Ending::Fail("CONFLICT: it exists".to_owned());
        Some(())
    });
}

#[test]
fn an_object_that_comes_back_is_found() {
    CHECKER.detects("recreated the deleted object", |ops, rng| {
        let looks = ops.iter_mut().filter(|op| op.f == "exists");
        any(looks, rng)?.ending = Ending::Ok(json!(true));
        Some(())
    });
}
