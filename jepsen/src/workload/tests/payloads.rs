//! The `payloads` checker: missing and corrupt files.

use super::super::payloads::Payloads;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Payloads, valid_history };
const PLACES: [&str; 4] = ["n1", "n2", "n3", "e1"];

/// Uploads, some failing, downloads, and final downloads from every host, some needing a retry.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let (mut ops, mut ready) = (Vec::new(), Vec::new());
    let mut now = 0;
    for number in 0..10 {
        now += rng.random_range(10..100);
        let digest = format!("d{number}");
        let push = op("payloads", "push", 0, (now, now + 5)).to(digest.as_str()).with_input(number);
        now += 6;
        ops.push(match rng.random_range(0..4) {
            0 if number > 0 => push.fails("upload: DISK_LOW"),
            1 if number > 0 => push.times_out(),
            _ => {
                ready.push(digest.clone());
                push.receives(100).at(number)
            }
        });
        let fetch = op("payloads", "fetch", 1, (now, now + 5)).to(ready[0].as_str()).on("n2");
        now += 6;
        ops.push(if rng.random_ratio(1, 3) { fetch.fails("503") } else { fetch.receives(ready[0].as_str()) });
    }
    for (client, place) in (10..).zip(PLACES) {
        let mut now = 10_000;
        for digest in &ready {
            let last = |now| op("payloads", "last", client, (now, now + 5)).to(digest.as_str()).on(place);
            if rng.random_ratio(1, 4) {
                ops.push(last(now).fails("404"));
                now += 6;
            }
            ops.push(last(now).receives(digest.as_str()));
            now += 6;
        }
    }
    ops
}

#[test]
fn files_that_are_everywhere_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn a_ready_file_that_a_place_lacks_is_found() {
    CHECKER.detects("e1 does not have d0", |ops, _| {
        let mut lasts = ops.iter_mut().filter(|op| op.is("last", "d0") && op.node.as_deref() == Some("e1"));
        lasts.next_back()?.ending = Ending::Fail("404".to_owned());
        Some(())
    });
}

#[test]
fn other_bytes_are_found() {
    CHECKER.detects("sent 00 for", |ops, rng| {
        let op = any(ops.iter_mut().filter(|op| op.f != "push" && op.result().is_some()), rng)?;
        op.ending = Ending::Ok(json!("00"));
        Some(())
    });
}
