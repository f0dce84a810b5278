//! One device too many, and devices that are sent away.

use super::super::rosters::Rosters;
use super::*;

const JUDGE: Judge = Judge { workload: &Rosters, honest };
const RELEASE: &str = "rosters-1";
const FIRST: u64 = 5;
const STEP: u64 = 5;
const END: u64 = 30_000;

/// An operator who raises the count, not always with success, and devices that ask everywhere; places know of a device that
/// was admitted, and of a greater count, some time later.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let (mut dids, mut counts) = (Vec::new(), vec![(0, FIRST)]);
    let (mut now, mut count) = (0, FIRST);
    while now < END - 15_000 {
        count += STEP;
        let began = now + dice.random_range(4_000..12_000);
        let time = (began, began + dice.random_range(3..500));
        now = time.1;
        let raise = did("rosters", "raise", 0, time).to(RELEASE).asks(count);
        match dice.random_range(0..6) {
            0 => dids.push(raise.fails("UNREACHABLE")),
            1 => {
                if dice.random() {
                    counts.push((time.0 + dice.random_range(1..3_000), count));
                }
                dids.push(raise.gets_lost());
            }
            _ => {
                counts.push((within(time, dice), count));
                dids.push(raise.receives(count));
            }
        }
    }
    // In the order in which the cluster hears of them.
    let mut asked: Vec<(u64, (u64, u64), u64, u64)> = Vec::new();
    for client in 1..=4 {
        let mut now = 0;
        while now < END {
            let began = now + dice.random_range(20..3_000);
            let time = from(began, 2_000, dice);
            asked.push((within(time, dice), time, client, dice.random_range(0..40)));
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
        // A config version is a moment, as far as this place knows.
        let version = at.saturating_sub(if dice.random() { 0 } else { dice.random_range(0..5_000) });
        let node = any(["n1", "n2", "n3", "e1"], dice).expect("there are some");
        let check = did("rosters", "check", client, time).to(format!("d{device}")).on(node);
        let is_in = admitted.get(&device).is_some_and(|since| *since <= version);
        dids.push(match dice.random_range(0..30) {
            0 => check.fails("did not answer"),
            1 => check.receives(answer("SNAPSHOT_STALE", None)).at(version),
            _ if is_in => check.receives(answer("OFFER_LATEST", Some(RELEASE))).at(version),
            _ => check.receives(answer("NOT_IN_PHASE", None)).at(version),
        });
    }
    dids
}

/// Strangers ask after everything else and are offered the release, until so many more than were ever allowed have been.
fn fill(dids: &mut Vec<Did>, more: u64) {
    let is_offered = |did: &&Did| did.heard().is_some_and(|heard| heard["release"] == RELEASE);
    let offered: BTreeSet<_> = dids.iter().filter(is_offered).filter_map(|did| did.key.clone()).collect();
    let raises = dids.iter().filter(|did| did.f == "raise" && !matches!(did.ending, Ending::Fail(_)));
    let most = raises.filter_map(|raise| raise.input.as_u64()).max().unwrap_or(0).max(FIRST);
    for stranger in offered.len() as u64..most + more {
        let time = (END + 10_000 + stranger * 10, END + 10_005 + stranger * 10);
        let check = did("rosters", "check", STRANGER, time).to(format!("stranger {stranger}")).on("n3");
        dids.push(check.receives(answer("OFFER_LATEST", Some(RELEASE))).at(time.0));
    }
}

/// Somebody who was offered the release is not any more, when asked at this time.
fn send_away(dids: &mut Vec<Did>, time: (u64, u64), dice: &mut Dice) -> Option<()> {
    let offers = dids.iter().filter(|did| did.heard().is_some_and(|heard| heard["release"] == RELEASE));
    let offer = any(offers.cloned(), dice)?;
    let version = offer.version? + dice.random_range(0..2_000);
    let check = did("rosters", "check", STRANGER, time).to(offer.key?).on("n1");
    dids.push(check.receives(answer("NOT_IN_PHASE", None)).at(version));
    Some(())
}

#[test]
fn a_count_that_is_kept_is_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn as_many_devices_as_are_allowed_are_fine() {
    JUDGE.accepts(|dids, _| {
        fill(dids, 0);
        Some(())
    });
}

#[test]
fn one_device_more_is_found() {
    JUDGE.finds("th device", |dids, _| {
        fill(dids, 1);
        Some(())
    });
}

#[test]
fn a_raise_that_was_refused_admits_nobody() {
    JUDGE.finds("th device", |dids, _| {
        dids.push(did("rosters", "raise", 0, (END, END + 10)).to(RELEASE).asks(1_000).fails("UNREACHABLE"));
        fill(dids, 1);
        Some(())
    });
}

#[test]
fn a_device_that_is_sent_away_is_found() {
    JUDGE.finds("was admitted and is not any more", |dids, dice| send_away(dids, (END + 5_000, END + 5_010), dice));
}

#[test]
fn a_device_that_was_sent_away_before_its_offer_by_a_later_config_is_found() {
    JUDGE.finds("was admitted and is not any more", |dids, dice| send_away(dids, (1, 2), dice));
}
