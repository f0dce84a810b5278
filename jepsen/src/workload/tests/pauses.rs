//! Offers after a pause or a withdrawal.

use super::super::pauses::Pauses;
use super::*;

const JUDGE: Judge = Judge { workload: &Pauses::AllProtocols, honest };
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

/// The releases as the cluster has them, and requests that are under way for long.
struct Cluster {
    /// When which release went where.
    moves: Vec<(u64, u64, State)>,
    /// Lost requests that arrive in the end: when, for which release, what.
    late: Vec<(u64, u64, &'static str)>,
}

impl Cluster {
    fn state(&self, release: u64, at: u64) -> State {
        let moved = self.moves.iter().filter(|(time, moved, _)| *moved == release && *time <= at);
        moved.max_by_key(|(time, ..)| *time).map_or(State::Draft, |(.., state)| *state)
    }

    /// Does what a request asks for; false if it is refused.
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

    /// What is offered to everybody.
    fn offered(&self, at: u64) -> Option<u64> {
        (1..=self.moves.iter().map(|(_, release, _)| *release).max()?)
            .rev()
            .find(|release| self.state(*release, at) == State::Active)
    }
}

struct Operator {
    cluster: Cluster,
    dids: Vec<Did>,
    now: u64,
}

impl Operator {
    fn moves(&mut self, release: u64, f: &'static str, may_fail: bool, dice: &mut Dice) -> bool {
        let time = (self.now, self.now + dice.random_range(3..400));
        let did = did("pauses", f, 0, time).to(format!("pauses-{release}"));
        self.now = time.1;
        let chance = if may_fail { dice.random_range(0..10) } else { 9 };
        let did = match chance {
            0 => did.fails("UNREACHABLE"),
            1 => {
                if dice.random() {
                    self.cluster.late.push((time.0 + dice.random_range(1..9_000), release, f));
                }
                did.gets_lost()
            }
            _ if self.cluster.take(release, f, within(time, dice)) => did.receives(f),
            _ => did.fails("ILLEGAL_TRANSITION"),
        };
        let is_done = did.heard().is_some();
        self.dids.push(did);
        is_done
    }
}

/// An operator who pauses, resumes and withdraws, and devices that ask everywhere, also where nothing new was heard for
/// nearly as long as the bound.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let cluster = Cluster { moves: Vec::new(), late: Vec::new() };
    let mut operator = Operator { cluster, dids: Vec::new(), now: 100 };
    let mut release = 1;
    operator.moves(release, "publish", false, dice);
    // The first pause is long and undisturbed, so that there is always one.
    let mut is_first = true;
    while operator.now < END - 15_000 {
        operator.now += dice.random_range(500..4_000);
        if !is_first && dice.random_ratio(1, 5) {
            if operator.moves(release, "withdraw", true, dice) {
                release += 1;
                operator.moves(release, "publish", false, dice);
            }
            continue;
        }
        operator.moves(release, "pause", !is_first, dice);
        operator.now += if is_first { 9_000 } else { dice.random_range(1_000..12_000) };
        while !operator.moves(release, "resume", !is_first, dice) && operator.now < END - 15_000 {
            operator.now += dice.random_range(200..1_000);
            operator.moves(release, "pause", true, dice);
        }
        is_first = false;
    }
    operator.moves(release + 1, "publish", false, dice);
    operator.moves(release + 1, "withdraw", false, dice);
    // What is still under way arrives.
    operator.cluster.take(0, "nothing", u64::MAX);
    let Operator { cluster, mut dids, .. } = operator;
    for (client, place) in (1..).zip(PLACES) {
        let mut now = 0;
        while now < END {
            let time = super::from(now + dice.random_range(100..7_000), 2_000, dice);
            now = time.1;
            let age = if dice.random_ratio(1, 3) { dice.random_range(0..BOUND) } else { dice.random_range(0..50) };
            let offered = cluster.offered(within(time, dice).saturating_sub(age)).map(|release| format!("pauses-{release}"));
            let check = did("pauses", "check", client, time).to("d1").on(place);
            dids.push(match &offered {
                _ if dice.random_ratio(1, 30) => check.fails("did not answer"),
                Some(release) => check.receives(answer("OFFER_LATEST", Some(release))),
                None => check.receives(answer("PAUSED", None)),
            });
        }
    }
    dids
}

/// A device is offered what this one stopped, at some time after the bound and before `until`.
fn offer_late(dids: &mut Vec<Did>, stop: &Did, until: u64, dice: &mut Dice) -> Option<()> {
    let began = dice.random_range(stop.ended + BOUND + 1..until - 10);
    let check = did("pauses", "check", STRANGER, (began, dice.random_range(began + 1..until)));
    dids.push(check.to("d2").on("n2").receives(answer("OFFER_LATEST", stop.key.as_deref())));
    Some(())
}

/// The first pause, which is long, and where its end is.
fn first_pause(dids: &[Did]) -> Option<(Did, usize)> {
    let pause = dids.iter().find(|did| did.f == "pause")?;
    let resume = dids.iter().position(|did| did.f == "resume")?;
    Some((pause.clone(), resume))
}

#[test]
fn offers_within_the_bound_and_after_a_lost_resume_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn an_offer_after_a_pause_is_found() {
    JUDGE.finds("after it was stopped", |dids, dice| {
        let (pause, resume) = first_pause(dids)?;
        let until = dids[resume].began;
        offer_late(dids, &pause, until, dice)
    });
}

#[test]
fn a_resume_that_was_refused_ends_no_pause() {
    JUDGE.finds("after it was stopped", |dids, dice| {
        let (pause, resume) = first_pause(dids)?;
        let time = (pause.ended + 10, pause.ended + dice.random_range(20..4_000));
        let until = dids[resume].began;
        dids.insert(resume, did("pauses", "resume", 0, time).to("pauses-1").fails("UNREACHABLE"));
        offer_late(dids, &pause, until, dice)
    });
}

#[test]
fn an_offer_after_a_withdrawal_is_found() {
    JUDGE.finds("after it was stopped", |dids, dice| {
        let withdrawals = dids.iter().filter(|did| did.f == "withdraw" && did.heard().is_some());
        let withdrawal = any(withdrawals.cloned(), dice)?;
        offer_late(dids, &withdrawal, withdrawal.ended + 2 * BOUND, dice)
    });
}

#[test]
fn an_offer_that_was_on_its_way_when_the_rollout_was_resumed_is_fine() {
    JUDGE.accepts(|dids, _| {
        let (pause, resume) = first_pause(dids)?;
        let at = dids[resume].began;
        let check = did("pauses", "check", STRANGER, (at - 1_000, at + 1)).to("d2").on("n2");
        dids.push(check.receives(answer("OFFER_LATEST", pause.key.as_deref())));
        Some(())
    });
}
