//! The `rosters` checker: too many devices, and admitted devices that are dropped.

use super::super::rosters::Rosters;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Rosters, valid_history };
const RELEASE: &str = "rosters-1";
const FIRST: u64 = 5;
const STEP: u64 = 5;
const END: u64 = 30_000;

/// An operator who raises the count, not always successfully, and devices that check on hosts with replication lag.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let (mut ops, mut counts) = (Vec::new(), vec![(0, FIRST)]);
    let (mut now, mut count) = (0, FIRST);
    while now < END - 15_000 {
        count += STEP;
        let began = now + rng.random_range(4_000..12_000);
        let time = (began, began + rng.random_range(3..500));
        now = time.1;
        let raise = op("rosters", "raise", 0, time).to(RELEASE).with_input(count);
        match rng.random_range(0..6) {
            0 => ops.push(raise.fails("UNREACHABLE")),
            1 => {
                if rng.random() {
                    counts.push((time.0 + rng.random_range(1..3_000), count));
                }
                ops.push(raise.times_out());
            }
            _ => {
                counts.push((within(time, rng), count));
                ops.push(raise.receives(count));
            }
        }
    }
    // Checks in the order in which the cluster processes them.
    let mut asked: Vec<(u64, (u64, u64), u64, u64)> = Vec::new();
    for client in 1..=4 {
        let mut now = 0;
        while now < END {
            let began = now + rng.random_range(20..3_000);
            let time = from(began, 2_000, rng);
            asked.push((within(time, rng), time, client, rng.random_range(0..40)));
            now = time.1;
        }
    }
    asked.sort_unstable();
    let mut admitted: BTreeMap<u64, u64> = BTreeMap::new();
    for (at, time, client, device) in asked {
        let most = counts.iter().filter(|(since, _)| *since <= at).map(|(_, count)| *count).max().unwrap_or(0);
        if (admitted.len() as u64) < most {
            admitted.entry(device).or_insert(at);
        }
        // Config versions are modelled as timestamps. This host may lag.
        let version = at.saturating_sub(if rng.random() { 0 } else { rng.random_range(0..5_000) });
        let node = any(["n1", "n2", "n3", "e1"], rng).expect("there are some");
        let check = op("rosters", "check", client, time).to(format!("d{device}")).on(node);
        let is_in = admitted.get(&device).is_some_and(|since| *since <= version);
        ops.push(match rng.random_range(0..30) {
            0 => check.fails("did not answer"),
            1 => check.receives(answer("SNAPSHOT_STALE", None)).at(version),
            _ if is_in => check.receives(answer("OFFER_LATEST", Some(RELEASE))).at(version),
            _ => check.receives(answer("NOT_IN_PHASE", None)).at(version),
        });
    }
    ops
}

/// Appends offers to new devices until the total exceeds the highest count by `more`.
fn fill(ops: &mut Vec<Op>, more: u64) {
    let is_offered = |op: &&Op| op.result().is_some_and(|result| result["release"] == RELEASE);
    let offered: BTreeSet<_> = ops.iter().filter(is_offered).filter_map(|op| op.key.clone()).collect();
    let raises = ops.iter().filter(|op| op.f == "raise" && !matches!(op.ending, Ending::Fail(_)));
    let most = raises.filter_map(|raise| raise.input.as_u64()).max().unwrap_or(0).max(FIRST);
    for stranger in offered.len() as u64..most + more {
        let time = (END + 10_000 + stranger * 10, END + 10_005 + stranger * 10);
        let check = op("rosters", "check", EXTRA_CLIENT, time).to(format!("stranger {stranger}")).on("n3");
        ops.push(check.receives(answer("OFFER_LATEST", Some(RELEASE))).at(time.0));
    }
}

/// Adds a check at `time` that rejects an admitted device.
fn drop_admitted(ops: &mut Vec<Op>, time: (u64, u64), rng: &mut TestRng) -> Option<()> {
    let offers = ops.iter().filter(|op| op.result().is_some_and(|result| result["release"] == RELEASE));
    let offer = any(offers.cloned(), rng)?;
    let version = offer.version? + rng.random_range(0..2_000);
    let check = op("rosters", "check", EXTRA_CLIENT, time).to(offer.key?).on("n1");
    ops.push(check.receives(answer("NOT_IN_PHASE", None)).at(version));
    Some(())
}

#[test]
fn a_count_that_is_kept_is_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn as_many_devices_as_are_allowed_are_fine() {
    CHECKER.accepts(|ops, _| {
        fill(ops, 0);
        Some(())
    });
}

#[test]
fn one_device_more_is_found() {
    CHECKER.detects("th device", |ops, _| {
        fill(ops, 1);
        Some(())
    });
}

#[test]
fn a_raise_that_was_refused_admits_nobody() {
    CHECKER.detects("th device", |ops, _| {
        ops.push(op("rosters", "raise", 0, (END, END + 10)).to(RELEASE).with_input(1_000).fails("UNREACHABLE"));
        fill(ops, 1);
        Some(())
    });
}

#[test]
fn a_device_that_is_sent_away_is_found() {
    CHECKER.detects("was admitted and is not any more", |ops, rng| drop_admitted(ops, (END + 5_000, END + 5_010), rng));
}

#[test]
fn a_device_that_was_sent_away_before_its_offer_by_a_later_config_is_found() {
    CHECKER.detects("was admitted and is not any more", |ops, rng| drop_admitted(ops, (1, 2), rng));
}
