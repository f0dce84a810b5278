//! The `agents` checker: partial files, and agents that fall behind.

use super::super::agents::Agents;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Agents, valid_history };

/// Successive releases, some with an unknown outcome, and agents that install some of them and the last one.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let (mut ops, mut installed) = (Vec::new(), [Vec::new(), Vec::new()]);
    let mut now = 0;
    for number in 1..8 {
        now += rng.random_range(10..100);
        let (release, digest) = (format!("agents-{number}"), format!("d{number}"));
        let op = op("agents", "release", 0, (now, now + 5)).to(release.as_str()).with_input(digest.as_str());
        now += 6;
        let is_lost = number < 7 && rng.random_ratio(1, 4);
        ops.push(if is_lost { op.times_out() } else { op.receives(100).at(number) });
        for files in &mut installed {
            if number == 7 || rng.random_ratio(1, 2) {
                // An interrupted install command runs again.
                let times = rng.random_range(1..3);
                files.extend((0..times).map(|_| json!([release, digest])));
            }
        }
    }
    let mut now = 10_000;
    for (agent, files) in (0..).zip(installed) {
        let mut tell = |f, value: Value| {
            ops.push(op("agents", f, 1, (now, now + 5)).to(format!("a{agent}")).receives(value));
            now += 6;
        };
        files.into_iter().for_each(|file| tell("installed", file));
        tell("runs", json!("agents-7"));
    }
    ops
}

#[test]
fn whole_files_up_to_the_last_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn half_a_file_is_found() {
    CHECKER.detects("was given 00", |ops, rng| {
        let op = any(ops.iter_mut().filter(|op| op.f == "installed"), rng)?;
        op.result_mut()?[1] = json!("00");
        Some(())
    });
}

#[test]
fn an_agent_that_stays_behind_is_found() {
    CHECKER.detects("agents-7 was released", |ops, rng| {
        let op = any(ops.iter_mut().filter(|op| op.f == "runs"), rng)?;
        op.ending = Ending::Ok(any([json!("agents-6"), Value::Null], rng)?);
        Some(())
    });
}
