//! Checks without answer, and stale ones, at nodes and edges that were left alone.

use super::super::availability::Availability;
use super::*;

const JUDGE: Judge = Judge { workload: &Availability, honest };
const BOUND: u64 = 5_000;
/// Longest time without a leader once others come or go.
const ELECTION: u64 = 4_000;
/// What passes between a fault and the word of the nemesis, at most, and between two proofs of freshness.
const LATE: u64 = 450;
const END: u64 = 110_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

/// From a moment on: who has a majority, and who runs and can be reached.
struct Moment {
    at: u64,
    healthy: Vec<&'static str>,
    answering: Vec<&'static str>,
    /// How long it takes from here until there is a leader.
    election: u64,
}

/// What always happens first. Elections in a row: at 45 s, 48 s and 51.9 s. A restart: from 70 s to 72 s. The first edge, which
/// feeds the second, is away from 80 s on.
const BEGINNING: [(u64, &[&str], &[&str]); 10] = [
    (500, &NODES, &PLACES),
    (20_000, &["n2", "n3"], &PLACES),
    (32_000, &NODES, &PLACES),
    (45_000, &["n1", "n2"], &PLACES),
    (48_000, &["n1", "n3"], &PLACES),
    (51_900, &["n2", "n3"], &PLACES),
    (60_000, &NODES, &PLACES),
    (70_000, &["n1", "n3"], &["n1", "n3", "e1", "e2"]),
    (72_000, &NODES, &PLACES),
    (80_000, &["n1", "n2"], &["n1", "n2", "e2"]),
];

fn without(all: &[&'static str], dice: &mut Dice) -> Vec<&'static str> {
    let out = any(all.iter().copied(), dice).filter(|_| dice.random());
    all.iter().copied().filter(|name| Some(*name) != out).collect()
}

fn moments(dice: &mut Dice) -> Vec<Moment> {
    let mut moments: Vec<Moment> = Vec::new();
    let mut take = |at, healthy: Vec<_>, answering: Vec<_>, election| {
        moments.push(Moment { at, healthy, answering, election });
    };
    for (at, healthy, answering) in BEGINNING {
        take(at, healthy.to_vec(), answering.to_vec(), dice.random_range(0..ELECTION));
    }
    let mut now = 89_000;
    while now < END {
        let answering = without(&PLACES, dice);
        // Who cannot be reached can be healthy all the same. Only one is sure to be if majorities overlap in it.
        let healthy = match dice.random_range(0..5) {
            0 => Vec::new(),
            1 => any(NODES, dice).into_iter().collect(),
            _ => without(&NODES, dice),
        };
        take(now, healthy, answering, dice.random_range(0..ELECTION));
        now += dice.random_range(300..9_000);
    }
    moments
}

/// Proofs of being fresh that a node or edge has from a moment on.
struct Proof {
    /// The last one before this moment, if it has run since.
    before: Option<u64>,
    /// From here on there is always a new one.
    from: u64,
}

impl Proof {
    fn newest(&self, at: u64) -> Option<u64> {
        if self.from <= at { Some(at) } else { self.before }
    }
}

fn proofs(moments: &[Moment], node: &str) -> Vec<Proof> {
    let is_edge = node.starts_with('e');
    let (mut proofs, mut newest, mut leads_from) = (Vec::new(), None, 0);
    for (place, moment) in moments.iter().enumerate() {
        let before = place.checked_sub(1).map(|before| &moments[before]);
        let is_same = before.is_some_and(|before| before.healthy == moment.healthy);
        // An edge cannot follow whom clients cannot reach.
        let is_fed = before.is_some_and(|before| before.answering == moment.answering);
        let was_up = before.is_some_and(|before| before.answering.contains(&node));
        if !is_same || !was_up || (is_edge && !is_fed) {
            leads_from = moment.at + moment.election;
        }
        let is_up = moment.answering.contains(&node);
        let is_well = match node {
            "e2" if !moment.answering.contains(&"e1") => false,
            "e1" | "e2" => moment.healthy.iter().any(|node| moment.answering.contains(node)),
            _ => moment.healthy.contains(&node),
        };
        let proof = Proof { before: newest.filter(|_| is_up), from: if is_up && is_well { leads_from } else { u64::MAX } };
        newest = moments.get(place + 1).and_then(|next| proof.newest(next.at));
        proofs.push(proof);
    }
    proofs
}

fn honest(dice: &mut Dice) -> Vec<Did> {
    let moments = moments(dice);
    let mut dids: Vec<Did> = Vec::new();
    for moment in &moments {
        let value = json!({"healthy": moment.healthy, "answering": moment.answering});
        let at = dids.last().map_or(0, |last| last.began).max(moment.at + dice.random_range(0..LATE));
        dids.push(told("left-alone", at, value));
    }
    let workloads = ["availability", "pauses", "rosters", "sessions"];
    for (client, place) in (1..).zip(PLACES) {
        let workload = any(workloads, dice).expect("there are some");
        let proofs = proofs(&moments, place);
        let mut now = 600;
        while now < END {
            let began = now + dice.random_range(100..11_000);
            let time = from(began, 2_000, dice);
            now = time.1;
            let during = |moment: &&Moment| moment.at <= time.1;
            let first = moments.partition_point(|moment| moment.at <= time.0).max(1) - 1;
            let is_up = moments[first..].iter().take_while(during).all(|moment| moment.answering.contains(&place));
            let decided = within(time, dice);
            let last = moments.partition_point(|moment| moment.at <= decided).max(1) - 1;
            let proof = proofs[last].newest(decided).map(|at| at.saturating_sub(dice.random_range(0..LATE)));
            let check = did(workload, "check", client, time).to("d1").on(place);
            dids.push(match proof {
                _ if !is_up => check.fails("cannot connect"),
                Some(at) if decided - at <= BOUND => check.receives(answer("OFFER_LATEST", Some("availability-1"))),
                _ => check.receives(answer("SNAPSHOT_STALE", None)),
            });
        }
    }
    dids
}

/// One more check, which one of these places was asked in this time.
fn ask(places: &[&'static str], (from, to): (u64, u64), dice: &mut Dice) -> Option<Did> {
    let time = super::from(dice.random_range(from..to - 10), 2_000, dice);
    let check = did("availability", "check", STRANGER, (time.0, time.1.min(to))).to("d1");
    Some(check.on(any(places.iter().copied(), dice)?))
}

fn is_stale(dids: &mut Vec<Did>, places: &[&'static str], time: (u64, u64), dice: &mut Dice) -> Option<()> {
    let check = ask(places, time, dice)?.receives(answer("SNAPSHOT_STALE", None));
    dids.push(check);
    Some(())
}

#[test]
fn what_faults_explain_is_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn a_check_without_answer_is_found() {
    JUDGE.finds("was left alone and answered", |dids, dice| {
        let times = [(2_000, 18_000), (22_000, 30_000), (34_000, 43_000)];
        let time = any(times, dice)?;
        let error = any(["503 NOT_READY", "did not answer /v1/check within 2s", "cannot connect"], dice)?;
        let check = ask(&PLACES, time, dice)?.fails(error);
        dids.push(check);
        Some(())
    });
}

#[test]
fn a_stale_answer_on_a_settled_side_is_found() {
    JUDGE.finds("answered SNAPSHOT_STALE", |dids, dice| {
        // With all others, in a majority without one, and just after it was settled.
        let (places, time) =
            any([(&PLACES[..], (12_000, 23_000)), (&PLACES[1..3], (26_000, 35_500)), (&["n1"], (38_000, 48_000))], dice)?;
        is_stale(dids, places, time, dice)
    });
}

#[test]
fn a_stale_answer_after_two_elections_in_a_row_is_fine() {
    JUDGE.accepts(|dids, dice| is_stale(dids, &["n1", "e1", "e2"], (50_000, 52_000), dice));
}

#[test]
fn a_stale_answer_of_who_had_just_found_a_leader_when_it_was_lost_is_fine() {
    JUDGE.accepts(|dids, dice| is_stale(dids, &["n3"], (52_500, 55_500), dice));
}

#[test]
fn a_stale_answer_after_a_restart_is_fine() {
    JUDGE.accepts(|dids, dice| is_stale(dids, &["n2"], (72_500, 76_000), dice));
}

#[test]
fn a_stale_answer_just_before_a_fault_is_told_is_fine() {
    JUDGE.accepts(|dids, dice| is_stale(dids, &["n2"], (69_500, 70_000), dice));
}

#[test]
fn a_stale_answer_of_an_edge_whose_upstream_is_away_is_fine() {
    JUDGE.accepts(|dids, dice| is_stale(dids, &["e2"], (85_500, 88_500), dice));
}

#[test]
fn a_stale_answer_without_a_majority_is_fine_once_the_bound_is_over() {
    JUDGE.accepts(|dids, dice| is_stale(dids, &["n1"], (25_500, 32_000), dice));
}

#[test]
fn nobody_is_blamed_while_the_machine_itself_stood_still() {
    JUDGE.accepts(|dids, dice| {
        dids.push(told("held-up", 14_000, json!({"ms": 2_000})));
        is_stale(dids, &PLACES, (12_000, 19_000), dice)
    });
}
