//! The `availability` checker: failed and stale checks on hosts that no fault affects.

use super::super::availability::Availability;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Availability, valid_history };
const BOUND: u64 = 5_000;
/// Maximum time without a leader after the healthy set changes.
const ELECTION: u64 = 4_000;
/// Maximum delay before the nemesis records a fault, and maximum interval between freshness proofs.
const LATE: u64 = 450;
const END: u64 = 110_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

/// The healthy and the reachable hosts, starting at `at`.
struct Moment {
    at: u64,
    healthy: Vec<&'static str>,
    answering: Vec<&'static str>,
    /// Time until a leader is elected.
    election: u64,
}

/// The fixed start of every history. Consecutive elections at 45 s, 48 s and 51.9 s. A restart from 70 s to 72 s. The first edge,
/// the upstream of the second, is down from 80 s.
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

fn without(all: &[&'static str], rng: &mut TestRng) -> Vec<&'static str> {
    let out = any(all.iter().copied(), rng).filter(|_| rng.random());
    all.iter().copied().filter(|name| Some(*name) != out).collect()
}

fn moments(rng: &mut TestRng) -> Vec<Moment> {
    let mut moments: Vec<Moment> = Vec::new();
    let mut take = |at, healthy: Vec<_>, answering: Vec<_>, election| {
        moments.push(Moment { at, healthy, answering, election });
    };
    for (at, healthy, answering) in BEGINNING {
        take(at, healthy.to_vec(), answering.to_vec(), rng.random_range(0..ELECTION));
    }
    let mut now = 89_000;
    while now < END {
        let answering = without(&PLACES, rng);
        // An unreachable node can still be healthy. If majorities overlap in one node, only that node is.
        let healthy = match rng.random_range(0..5) {
            0 => Vec::new(),
            1 => any(NODES, rng).into_iter().collect(),
            _ => without(&NODES, rng),
        };
        take(now, healthy, answering, rng.random_range(0..ELECTION));
        now += rng.random_range(300..9_000);
    }
    moments
}

/// The freshness proofs of a node or edge during one `Moment`.
struct Proof {
    /// Time of the last earlier proof, unless the process has been down since.
    before: Option<u64>,
    /// From this time on, proofs are renewed continuously.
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
        // An edge cannot follow a node that clients cannot reach.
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

fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let moments = moments(rng);
    let mut ops: Vec<Op> = Vec::new();
    for moment in &moments {
        let value = json!({"healthy": moment.healthy, "answering": moment.answering});
        let at = ops.last().map_or(0, |last| last.began).max(moment.at + rng.random_range(0..LATE));
        ops.push(note("left-alone", at, value));
    }
    let workloads = ["availability", "pauses", "rosters", "sessions"];
    for (client, place) in (1..).zip(PLACES) {
        let workload = any(workloads, rng).expect("there are some");
        let proofs = proofs(&moments, place);
        let mut now = 600;
        while now < END {
            let began = now + rng.random_range(100..11_000);
            let time = from(began, 2_000, rng);
            now = time.1;
            let during = |moment: &&Moment| moment.at <= time.1;
            let first = moments.partition_point(|moment| moment.at <= time.0).max(1) - 1;
            let is_up = moments[first..].iter().take_while(during).all(|moment| moment.answering.contains(&place));
            let decided = within(time, rng);
            let last = moments.partition_point(|moment| moment.at <= decided).max(1) - 1;
            let proof = proofs[last].newest(decided).map(|at| at.saturating_sub(rng.random_range(0..LATE)));
            let check = op(workload, "check", client, time).to("d1").on(place);
            ops.push(match proof {
                _ if !is_up => check.fails("cannot connect"),
                Some(at) if decided - at <= BOUND => check.receives(answer("OFFER_LATEST", Some("availability-1"))),
                _ => check.receives(answer("SNAPSHOT_STALE", None)),
            });
        }
    }
    ops
}

/// An extra check against one of `places` within the interval.
fn ask(places: &[&'static str], (from, to): (u64, u64), rng: &mut TestRng) -> Option<Op> {
    let time = super::from(rng.random_range(from..to - 10), 2_000, rng);
    let check = op("availability", "check", EXTRA_CLIENT, (time.0, time.1.min(to))).to("d1");
    Some(check.on(any(places.iter().copied(), rng)?))
}

fn is_stale(ops: &mut Vec<Op>, places: &[&'static str], time: (u64, u64), rng: &mut TestRng) -> Option<()> {
    let check = ask(places, time, rng)?.receives(answer("SNAPSHOT_STALE", None));
    ops.push(check);
    Some(())
}

#[test]
fn what_faults_explain_is_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn a_check_without_answer_is_found() {
    CHECKER.detects("was unaffected by faults but answered", |ops, rng| {
        let times = [(2_000, 18_000), (22_000, 30_000), (34_000, 43_000)];
        let time = any(times, rng)?;
        let error = any(["503 NOT_READY", "did not answer /v1/check within 2s", "cannot connect"], rng)?;
        let check = ask(&PLACES, time, rng)?.fails(error);
        ops.push(check);
        Some(())
    });
}

#[test]
fn a_stale_answer_on_a_settled_side_is_found() {
    CHECKER.detects("answered SNAPSHOT_STALE", |ops, rng| {
        // With all nodes healthy, in a majority of two, and just after a fault begins.
        let (places, time) =
            any([(&PLACES[..], (12_000, 23_000)), (&PLACES[1..3], (26_000, 35_500)), (&["n1"], (38_000, 48_000))], rng)?;
        is_stale(ops, places, time, rng)
    });
}

#[test]
fn a_stale_answer_after_two_elections_in_a_row_is_fine() {
    CHECKER.accepts(|ops, rng| is_stale(ops, &["n1", "e1", "e2"], (50_000, 52_000), rng));
}

#[test]
fn a_stale_answer_after_a_short_lived_leader_is_fine() {
    CHECKER.accepts(|ops, rng| is_stale(ops, &["n3"], (52_500, 55_500), rng));
}

#[test]
fn a_stale_answer_after_a_restart_is_fine() {
    CHECKER.accepts(|ops, rng| is_stale(ops, &["n2"], (72_500, 76_000), rng));
}

#[test]
fn a_stale_answer_just_before_a_fault_is_recorded_is_fine() {
    CHECKER.accepts(|ops, rng| is_stale(ops, &["n2"], (69_500, 70_000), rng));
}

#[test]
fn a_stale_answer_of_an_edge_whose_upstream_is_away_is_fine() {
    CHECKER.accepts(|ops, rng| is_stale(ops, &["e2"], (85_500, 88_500), rng));
}

#[test]
fn a_stale_answer_without_a_majority_is_fine_once_the_bound_is_over() {
    CHECKER.accepts(|ops, rng| is_stale(ops, &["n1"], (25_500, 32_000), rng));
}

/// Makes the clock of `node` drift during the whole history.
fn drift(ops: &mut [Op], node: &str) {
    ops.iter_mut().filter(|op| op.f == "left-alone").for_each(|op| op.input["drifting"] = json!([node]));
}

#[test]
fn a_drifting_node_may_be_stale_early_in_an_election() {
    CHECKER.accepts(|ops, rng| {
        drift(ops, "n2");
        is_stale(ops, &["n2"], (21_500, 23_000), rng)
    });
}

#[test]
fn drift_excuses_no_stale_answer_under_a_stable_leader_or_on_another_node() {
    CHECKER.detects("answered SNAPSHOT_STALE", |ops, rng| {
        drift(ops, "n2");
        let (node, time) = any([("n2", (12_000, 12_900)), ("n3", (21_500, 23_000))], rng)?;
        is_stale(ops, &[node], time, rng)
    });
}

#[test]
fn a_stall_of_the_test_machine_is_no_violation() {
    CHECKER.accepts(|ops, rng| {
        ops.push(note("held-up", 14_000, json!({"ms": 2_000})));
        is_stale(ops, &PLACES, (12_000, 19_000), rng)
    });
}
