//! Ages and decision times, on clocks that the test moves.
#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;

const MS: Duration = Duration::from_millis(1);

/// Clocks that the test moves: both together, or the wall clock alone.
#[derive(Default)]
struct Hands {
    boot_ms: Mutex<u64>,
    wall_ms: Mutex<i64>,
}

impl Clock for Hands {
    fn boot(&self) -> BootTime {
        BootTime(MS * u32::try_from(*self.boot_ms.lock().unwrap()).unwrap())
    }
    fn wall_ms(&self) -> i64 {
        *self.wall_ms.lock().unwrap()
    }
}

impl Hands {
    fn pass(&self, ms: u32) {
        *self.boot_ms.lock().unwrap() += u64::from(ms);
        *self.wall_ms.lock().unwrap() += i64::from(ms);
    }
    fn step(&self, ms: i64) {
        *self.wall_ms.lock().unwrap() += ms;
    }
}

/// Handles a probe response as a follower does.
fn answered(freshness: &Freshness, question: Question, age: Option<Duration>, wall_ms: i64) -> bool {
    freshness.note_time(&question, wall_ms);
    let is_proven = age.is_some_and(|age| freshness.prove(&question, age));
    freshness.answered();
    is_proven
}

fn bench() -> (Arc<Hands>, Freshness) {
    let hands = Arc::new(Hands::default());
    hands.pass(100_000);
    let freshness = Freshness::new(Arc::clone(&hands) as Arc<dyn Clock>, MS * 5_000);
    (hands, freshness)
}

/// P-41 at an edge: round trip and upstream staleness add up, padded for drift.
#[test]
fn p_41_ages_add_up_and_grow() {
    let (hands, freshness) = bench();
    assert_eq!(freshness.current_staleness(), None, "never fresh before the first answer");
    let asked = freshness.ask();
    hands.pass(150);
    assert!(answered(&freshness, asked, Some(MS * 400), 0));
    let age = freshness.current_staleness().unwrap();
    assert!(age >= MS * 550 && age <= MS * 551, "{age:?}");
    hands.pass(2_000);
    assert!(freshness.current_staleness().unwrap() >= MS * 2_552);
}

#[test]
fn a_gap_in_the_running_of_an_edge_is_no_wrong_clock() {
    let (hands, freshness) = bench();
    let now_ms = || *hands.wall_ms.lock().unwrap();
    assert!(answered(&freshness, freshness.ask(), Some(MS), now_ms()));
    let (asked, told_ms) = (freshness.ask(), now_ms());
    hands.pass(30_000);
    assert!(answered(&freshness, asked, Some(MS), told_ms));
    assert_eq!((freshness.clock_alarm_ms(), freshness.decision_wall_ms()), (None, now_ms()));
    assert!(answered(&freshness, freshness.ask(), Some(MS), now_ms() - 5_000));
    assert_eq!(freshness.clock_alarm_ms(), Some(5_000), "one that is wrong is found out all the same");
}

#[test]
fn an_upstream_that_does_not_know_its_age_proves_nothing() {
    let (_hands, freshness) = bench();
    assert!(!answered(&freshness, freshness.ask(), None, 0));
    assert_eq!(freshness.proof(), None);
    // The age reaches back before boot.
    assert!(!answered(&freshness, freshness.ask(), Some(Duration::from_secs(1_000)), 0));
    assert_eq!(freshness.proof(), None);
}

#[test]
fn an_older_answer_does_not_take_a_newer_proof_back() {
    let (hands, freshness) = bench();
    let first = freshness.ask();
    hands.pass(200);
    let second = freshness.ask();
    assert!(answered(&freshness, second, Some(MS), 0));
    let proof = freshness.proof();
    assert!(answered(&freshness, first, Some(MS), 0));
    assert_eq!(freshness.proof(), proof);
}

#[test]
fn a_stepped_wall_clock_ends_a_proof_and_the_probes_under_way() {
    for step_ms in [3_600_000, -3_600_000, 101] {
        let (hands, freshness) = bench();
        assert!(answered(&freshness, freshness.ask(), Some(MS), 0));
        let under_way = freshness.ask();
        hands.step(step_ms);
        assert_eq!(freshness.current_staleness(), None, "step of {step_ms} ms");
        assert!(!answered(&freshness, under_way, Some(MS), 0), "asked before the step");
        assert!(answered(&freshness, freshness.ask(), Some(MS), 0));
        assert!(freshness.current_staleness().is_some());
    }
    let (hands, freshness) = bench();
    assert!(answered(&freshness, freshness.ask(), Some(MS), 0));
    hands.step(99);
    assert!(freshness.current_staleness().is_some(), "small corrections are no steps");
}

/// P-43 at an edge: a fast local clock opens nothing early, a slow one counts as it is.
#[test]
fn p_43_decision_time_is_never_ahead_of_the_upstream() {
    let (hands, freshness) = bench();
    let cluster_ms = hands.wall_ms();
    hands.step(3_600_000);
    assert!(answered(&freshness, freshness.ask(), Some(MS), cluster_ms));
    hands.pass(500);
    assert_eq!(freshness.decision_wall_ms(), cluster_ms + 500);
    assert!(freshness.clock_alarm_ms().is_some_and(|ahead_ms| ahead_ms > 3_590_000));
    hands.step(-3_600_000 - 7_000);
    assert_eq!(freshness.decision_wall_ms(), cluster_ms + 500 - 7_000);
}

#[tokio::test(start_paused = true)]
async fn a_stale_check_waits_briefly_for_an_upstream_that_answers_and_not_at_all_for_one_that_does_not() {
    let (hands, freshness) = bench();
    freshness.unreachable();
    let begun = tokio::time::Instant::now();
    assert!(freshness.ensure_fresh(MS * 5).await.is_err());
    assert_eq!(begun.elapsed(), Duration::ZERO, "no upstream answers");
    assert!(answered(&freshness, freshness.ask(), Some(MS), 0));
    hands.pass(1_000);
    assert!(freshness.ensure_fresh(MS * 5).await.is_err());
    assert_eq!(begun.elapsed(), FRESHNESS_WAIT_MAX);
    let waiting = {
        let freshness = freshness.clone();
        tokio::spawn(async move { freshness.ensure_fresh(MS * 5).await })
    };
    freshness.wanted().await;
    assert!(answered(&freshness, freshness.ask(), Some(MS), 0));
    waiting.await.unwrap().unwrap();
    assert!(begun.elapsed() < FRESHNESS_WAIT_MAX + MS * 50);
    freshness.unreachable();
    hands.pass(1_000);
    let again = tokio::time::Instant::now();
    assert!(freshness.ensure_fresh(MS * 5).await.is_err());
    assert_eq!(again.elapsed(), Duration::ZERO);
}
