//! Files that are installed half, and agents that stop too early.

use super::super::agents::Agents;
use super::*;

const JUDGE: Judge = Judge { workload: &Agents, honest };

/// Releases one after the other, of which some are not known to be there, and agents that install some of them and the last one.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let (mut dids, mut installed) = (Vec::new(), [Vec::new(), Vec::new()]);
    let mut now = 0;
    for number in 1..8 {
        now += dice.random_range(10..100);
        let (release, digest) = (format!("agents-{number}"), format!("d{number}"));
        let did = did("agents", "release", 0, (now, now + 5)).to(release.as_str()).asks(digest.as_str());
        now += 6;
        let is_lost = number < 7 && dice.random_ratio(1, 4);
        dids.push(if is_lost { did.gets_lost() } else { did.receives(100).at(number) });
        for files in &mut installed {
            if number == 7 || dice.random_ratio(1, 2) {
                // A command that was broken off is run again.
                let times = dice.random_range(1..3);
                files.extend((0..times).map(|_| json!([release, digest])));
            }
        }
    }
    let mut now = 10_000;
    for (agent, files) in (0..).zip(installed) {
        let mut tell = |f, value: Value| {
            dids.push(did("agents", f, 1, (now, now + 5)).to(format!("a{agent}")).receives(value));
            now += 6;
        };
        files.into_iter().for_each(|file| tell("installed", file));
        tell("runs", json!("agents-7"));
    }
    dids
}

#[test]
fn whole_files_up_to_the_last_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn half_a_file_is_found() {
    JUDGE.finds("was given 00", |dids, dice| {
        let did = any(dids.iter_mut().filter(|did| did.f == "installed"), dice)?;
        did.heard_mut()?[1] = json!("00");
        Some(())
    });
}

#[test]
fn an_agent_that_stays_behind_is_found() {
    JUDGE.finds("agents-7 was released", |dids, dice| {
        let did = any(dids.iter_mut().filter(|did| did.f == "runs"), dice)?;
        did.ending = Ending::Ok(any([json!("agents-6"), Value::Null], dice)?);
        Some(())
    });
}
