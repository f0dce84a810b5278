//! The `pauses` checker: offers after a pause or a withdrawal.

use super::super::pauses::Pauses;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Pauses, valid_history };
const BOUND: u64 = 5_000;
const END: u64 = 60_000;
const PLACES: [&str; 5] = ["n1", "n2", "n3", "e1", "e2"];

#[derive(Clone, Copy, PartialEq)]
enum State {
    Draft,
    Active,
    Paused,
    Withdrawn,
}

/// A model of the cluster's releases, with delayed requests.
struct Cluster {
    /// State changes: time, release, new state.
    moves: Vec<(u64, u64, State)>,
    /// Timed-out requests that arrive later: time, release, verb.
    late: Vec<(u64, u64, &'static str)>,
}

impl Cluster {
    fn state(&self, release: u64, at: u64) -> State {
        let moved = self.moves.iter().filter(|(time, moved, _)| *moved == release && *time <= at);
        moved.max_by_key(|(time, ..)| *time).map_or(State::Draft, |(.., state)| *state)
    }

    /// Applies a request. False if it is rejected.
    fn take(&mut self, release: u64, f: &str, at: u64) -> bool {
        self.late.sort_unstable();
        while let Some((time, late, f)) = self.late.first().copied().filter(|(time, ..)| *time < at) {
            self.late.remove(0);
            self.take(late, f, time);
        }
        let next = match (f, self.state(release, at)) {
            ("publish", State::Draft) | ("resume", State::Paused) => State::Active,
            ("pause", State::Active) => State::Paused,
            ("withdraw", State::Active | State::Paused) => State::Withdrawn,
            _ => return false,
        };
        self.moves.push((at, release, next));
        true
    }

    /// The release on offer at this time.
    fn offered(&self, at: u64) -> Option<u64> {
        (1..=self.moves.iter().map(|(_, release, _)| *release).max()?)
            .rev()
            .find(|release| self.state(*release, at) == State::Active)
    }
}

struct Operator {
    cluster: Cluster,
    ops: Vec<Op>,
    now: u64,
}

impl Operator {
    fn moves(&mut self, release: u64, f: &'static str, may_fail: bool, rng: &mut TestRng) -> bool {
        let time = (self.now, self.now + rng.random_range(3..400));
        let op = op("pauses", f, 0, time).to(format!("pauses-{release}"));
        self.now = time.1;
        let chance = if may_fail { rng.random_range(0..10) } else { 9 };
        let op = match chance {
            0 => op.fails("UNREACHABLE"),
            1 => {
                if rng.random() {
                    self.cluster.late.push((time.0 + rng.random_range(1..9_000), release, f));
                }
                op.times_out()
            }
            _ if self.cluster.take(release, f, within(time, rng)) => op.receives(f),
            _ => op.fails("ILLEGAL_TRANSITION"),
        };
        let is_done = op.result().is_some();
        self.ops.push(op);
        is_done
    }
}

/// An operator who pauses, resumes and withdraws, and devices that check on all hosts, some of them almost as stale as the bound.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let cluster = Cluster { moves: Vec::new(), late: Vec::new() };
    let mut operator = Operator { cluster, ops: Vec::new(), now: 100 };
    let mut release = 1;
    operator.moves(release, "publish", false, rng);
    // The first pause is long and always succeeds, so that every history has one.
    let mut is_first = true;
    while operator.now < END - 15_000 {
        operator.now += rng.random_range(500..4_000);
        if !is_first && rng.random_ratio(1, 5) {
            if operator.moves(release, "withdraw", true, rng) {
                release += 1;
                operator.moves(release, "publish", false, rng);
            }
            continue;
        }
        operator.moves(release, "pause", !is_first, rng);
        operator.now += if is_first { 9_000 } else { rng.random_range(1_000..12_000) };
        while !operator.moves(release, "resume", !is_first, rng) && operator.now < END - 15_000 {
            operator.now += rng.random_range(200..1_000);
            operator.moves(release, "pause", true, rng);
        }
        is_first = false;
    }
    operator.moves(release + 1, "publish", false, rng);
    operator.moves(release + 1, "withdraw", false, rng);
    // Apply the remaining delayed requests.
    operator.cluster.take(0, "nothing", u64::MAX);
    let Operator { cluster, mut ops, .. } = operator;
    for (client, place) in (1..).zip(PLACES) {
        let mut now = 0;
        while now < END {
            let time = super::from(now + rng.random_range(100..7_000), 2_000, rng);
            now = time.1;
            let age = if rng.random_ratio(1, 3) { rng.random_range(0..BOUND) } else { rng.random_range(0..50) };
            let offered = cluster.offered(within(time, rng).saturating_sub(age)).map(|release| format!("pauses-{release}"));
            let check = op("pauses", "check", client, time).to("d1").on(place);
            ops.push(match &offered {
                _ if rng.random_ratio(1, 30) => check.fails("did not answer"),
                Some(release) => check.receives(answer("OFFER_LATEST", Some(release))),
                None => check.receives(answer("PAUSED", None)),
            });
        }
    }
    ops
}

/// Adds an offer of the release that `stop` stopped, after the bound and before `until`.
fn offer_late(ops: &mut Vec<Op>, stop: &Op, until: u64, rng: &mut TestRng) -> Option<()> {
    let began = rng.random_range(stop.ended + BOUND + 1..until - 10);
    let check = op("pauses", "check", EXTRA_CLIENT, (began, rng.random_range(began + 1..until)));
    ops.push(check.to("d2").on("n2").receives(answer("OFFER_LATEST", stop.key.as_deref())));
    Some(())
}

/// The first pause, and the index of the resume that ends it.
fn first_pause(ops: &[Op]) -> Option<(Op, usize)> {
    let pause = ops.iter().find(|op| op.f == "pause")?;
    let resume = ops.iter().position(|op| op.f == "resume")?;
    Some((pause.clone(), resume))
}

#[test]
fn offers_within_the_bound_and_after_a_lost_resume_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn an_offer_after_a_pause_is_found() {
    CHECKER.detects("after it was stopped", |ops, rng| {
        let (pause, resume) = first_pause(ops)?;
        let until = ops[resume].began;
        offer_late(ops, &pause, until, rng)
    });
}

#[test]
fn a_resume_that_was_refused_ends_no_pause() {
    CHECKER.detects("after it was stopped", |ops, rng| {
        let (pause, resume) = first_pause(ops)?;
        let time = (pause.ended + 10, pause.ended + rng.random_range(20..4_000));
        let until = ops[resume].began;
        ops.insert(resume, op("pauses", "resume", 0, time).to("pauses-1").fails("UNREACHABLE"));
        offer_late(ops, &pause, until, rng)
    });
}

#[test]
fn an_offer_after_a_withdrawal_is_found() {
    CHECKER.detects("after it was stopped", |ops, rng| {
        let withdrawals = ops.iter().filter(|op| op.f == "withdraw" && op.result().is_some());
        let withdrawal = any(withdrawals.cloned(), rng)?;
        offer_late(ops, &withdrawal, withdrawal.ended + 2 * BOUND, rng)
    });
}

#[test]
fn an_offer_that_was_on_its_way_when_the_rollout_was_resumed_is_fine() {
    CHECKER.accepts(|ops, _| {
        let (pause, resume) = first_pause(ops)?;
        let at = ops[resume].began;
        let check = op("pauses", "check", EXTRA_CLIENT, (at - 1_000, at + 1)).to("d2").on("n2");
        ops.push(check.receives(answer("OFFER_LATEST", pause.key.as_deref())));
        Some(())
    });
}
