//! Files that are not there, or not right.

use super::super::payloads::Payloads;
use super::*;

const JUDGE: Judge = Judge { workload: &Payloads, honest };
const PLACES: [&str; 4] = ["n1", "n2", "n3", "e1"];

/// Uploads of which some fail, downloads of what is there, and in the end everything from everywhere, at the second attempt now and then.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let (mut dids, mut ready) = (Vec::new(), Vec::new());
    let mut now = 0;
    for number in 0..10 {
        now += dice.random_range(10..100);
        let digest = format!("d{number}");
        let push = did("payloads", "push", 0, (now, now + 5)).to(digest.as_str()).asks(number);
        now += 6;
        dids.push(match dice.random_range(0..4) {
            0 if number > 0 => push.fails("upload: DISK_LOW"),
            1 if number > 0 => push.gets_lost(),
            _ => {
                ready.push(digest.clone());
                push.receives(100).at(number)
            }
        });
        let fetch = did("payloads", "fetch", 1, (now, now + 5)).to(ready[0].as_str()).on("n2");
        now += 6;
        dids.push(if dice.random_ratio(1, 3) { fetch.fails("503") } else { fetch.receives(ready[0].as_str()) });
    }
    for (client, place) in (10..).zip(PLACES) {
        let mut now = 10_000;
        for digest in &ready {
            let last = |now| did("payloads", "last", client, (now, now + 5)).to(digest.as_str()).on(place);
            if dice.random_ratio(1, 4) {
                dids.push(last(now).fails("404"));
                now += 6;
            }
            dids.push(last(now).receives(digest.as_str()));
            now += 6;
        }
    }
    dids
}

#[test]
fn files_that_are_everywhere_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn a_ready_file_that_a_place_lacks_is_found() {
    JUDGE.finds("e1 does not have d0", |dids, _| {
        let mut lasts = dids.iter_mut().filter(|did| did.is("last", "d0") && did.node.as_deref() == Some("e1"));
        lasts.next_back()?.ending = Ending::Fail("404".to_owned());
        Some(())
    });
}

#[test]
fn other_bytes_are_found() {
    JUDGE.finds("sent 00 for", |dids, dice| {
        let did = any(dids.iter_mut().filter(|did| did.f != "push" && did.heard().is_some()), dice)?;
        did.ending = Ending::Ok(json!("00"));
        Some(())
    });
}
