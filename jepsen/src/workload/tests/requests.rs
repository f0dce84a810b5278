//! Repeated requests that are answered anew, or carried out anew.

use super::super::requests::Requests;
use super::*;

const JUDGE: Judge = Judge { workload: &Requests, honest };

fn create(client: u64, time: (u64, u64), name: &str) -> Did {
    did("requests", "create", client, time).to(name).asks(format!("id of {name}"))
}

/// Objects that are created twice at once, deleted, and asked for again under the old id, which changes nothing any more.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let mut dids = Vec::new();
    for client in 0..3 {
        let mut now = 0;
        for count in 1..=8 {
            let name = format!("q{client}-{count}");
            let began = now + dice.random_range(100..900);
            let ends = [began + dice.random_range(2..300), began + dice.random_range(2..300)];
            now = ends[0].max(ends[1]);
            let version = began * 3 + client;
            let made = |did: Did| did.receives(format!("{name} created, version 1")).at(version);
            // The first object of each client goes all the way.
            let fates = if count == 1 { [9, 9] } else { [dice.random_range(0..8), dice.random_range(0..8)] };
            for (at, fate) in fates.into_iter().enumerate() {
                let did = create(10 + client * 10 + at as u64, (began, ends[at]), &name);
                dids.push(match fate {
                    0 => did.gets_lost(),
                    1 => did.fails("UNREACHABLE"),
                    _ => made(did),
                });
            }
            if fates[0].max(fates[1]) < 2 {
                continue;
            }
            let delete = did("requests", "delete", client, (now + 1, now + 20)).to(name.as_str());
            now += 20;
            if count > 1 && dice.random_ratio(1, 8) {
                dids.push(if dice.random() { delete.gets_lost() } else { delete.fails("UNREACHABLE") });
                continue;
            }
            dids.push(delete.at(version + 1));
            let again = create(10 + client * 10, (now + 1, now + 20), &name);
            dids.push(if count > 1 && dice.random_ratio(1, 8) { again.gets_lost() } else { made(again) });
            dids.push(did("requests", "exists", client, (now + 21, now + 30)).to(name.as_str()).receives(false));
            now += 30;
        }
    }
    dids
}

/// The last answer to the request that made an object which is gone: there were others before.
fn repeated<'a>(dids: &'a mut [Did], dice: &mut Dice) -> Option<&'a mut Did> {
    let name = format!("q{}-1", dice.random_range(0..3));
    dids.iter_mut().rfind(|did| did.is("create", &name))
}

#[test]
fn repeated_requests_with_one_answer_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn a_request_that_is_answered_otherwise_is_found() {
    JUDGE.finds("one request was answered", |dids, dice| {
        let repeated = repeated(dids, dice)?;
        if dice.random() {
            repeated.version = repeated.version.map(|version| version + 1);
        } else {
            repeated.ending = Ending::Ok(json!("created, version 3"));
        }
        Some(())
    });
}

#[test]
fn a_request_that_is_judged_anew_is_found() {
    JUDGE.finds("evaluated again", |dids, dice| {
        repeated(dids, dice)?.ending = Ending::Fail("CONFLICT: it exists".to_owned());
        Some(())
    });
}

#[test]
fn an_object_that_comes_back_is_found() {
    JUDGE.finds("brought it back", |dids, dice| {
        let looks = dids.iter_mut().filter(|did| did.f == "exists");
        any(looks, dice)?.ending = Ending::Ok(json!(true));
        Some(())
    });
}
