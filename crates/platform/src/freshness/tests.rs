//! Ages and decision times, on clocks that the test moves.
#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;

const MS: Duration = Duration::from_millis(1);

/// Clocks that the test moves: both together, or the wall clock alone.
#[derive(Default)]
struct ManualClock {
    boot_ms: Mutex<u64>,
    wall_ms: Mutex<i64>,
}

impl Clock for ManualClock {
    fn boot(&self) -> BootTime {
        BootTime(MS * u32::try_from(*self.boot_ms.lock().unwrap()).unwrap())
    }
    fn wall_ms(&self) -> i64 {
        *self.wall_ms.lock().unwrap()
    }
}

impl ManualClock {
    fn pass(&self, ms: u32) {
        *self.boot_ms.lock().unwrap() += u64::from(ms);
        *self.wall_ms.lock().unwrap() += i64::from(ms);
    }
    fn step(&self, ms: i64) {
        *self.wall_ms.lock().unwrap() += ms;
    }
}

/// Handles a probe response as a follower does.
fn answered(freshness: &Freshness, probe: ProbeStart, age: Option<Duration>, wall_ms: i64) -> bool {
    freshness.note_time(&probe, wall_ms);
    let is_proven = age.is_some_and(|age| freshness.prove(&probe, age));
    freshness.probe_succeeded();
    is_proven
}

fn bench() -> (Arc<ManualClock>, Freshness) {
    let clock = Arc::new(ManualClock::default());
    clock.pass(100_000);
    let freshness = Freshness::new(Arc::clone(&clock) as Arc<dyn Clock>, MS * 5_000);
    (clock, freshness)
}

/// P-41 at an edge: round trip and upstream staleness add up, padded for drift.
#[test]
fn p_41_ages_add_up_and_grow() {
    let (clock, freshness) = bench();
    assert_eq!(freshness.current_staleness(), None, "never fresh before the first answer");
    let asked = freshness.start_probe();
    clock.pass(150);
    assert!(answered(&freshness, asked, Some(MS * 400), 0));
    let age = freshness.current_staleness().unwrap();
    assert!(age >= MS * 550 && age <= MS * 551, "{age:?}");
    clock.pass(2_000);
    assert!(freshness.current_staleness().unwrap() >= MS * 2_552);
}

#[test]
fn a_suspended_edge_raises_no_clock_alarm() {
    let (clock, freshness) = bench();
    let now_ms = || *clock.wall_ms.lock().unwrap();
    assert!(answered(&freshness, freshness.start_probe(), Some(MS), now_ms()));
    let (asked, told_ms) = (freshness.start_probe(), now_ms());
    clock.pass(30_000);
    assert!(answered(&freshness, asked, Some(MS), told_ms));
    assert_eq!((freshness.clock_alarm_ms(), freshness.decision_wall_ms()), (None, now_ms()));
    assert!(answered(&freshness, freshness.start_probe(), Some(MS), now_ms() - 5_000));
    assert_eq!(freshness.clock_alarm_ms(), Some(5_000), "one that is wrong is found out all the same");
}

#[test]
fn an_upstream_that_does_not_know_its_age_proves_nothing() {
    let (_hands, freshness) = bench();
    assert!(!answered(&freshness, freshness.start_probe(), None, 0));
    assert_eq!(freshness.proof(), None);
    // The age reaches back before boot.
    assert!(!answered(&freshness, freshness.start_probe(), Some(Duration::from_secs(1_000)), 0));
    assert_eq!(freshness.proof(), None);
}

#[test]
fn an_older_response_does_not_replace_a_newer_proof() {
    let (clock, freshness) = bench();
    let first = freshness.start_probe();
    clock.pass(200);
    let second = freshness.start_probe();
    assert!(answered(&freshness, second, Some(MS), 0));
    let proof = freshness.proof();
    assert!(answered(&freshness, first, Some(MS), 0));
    assert_eq!(freshness.proof(), proof);
}

#[test]
fn a_clock_step_invalidates_the_proof_and_probes_in_flight() {
    for step_ms in [3_600_000, -3_600_000, 101] {
        let (clock, freshness) = bench();
        assert!(answered(&freshness, freshness.start_probe(), Some(MS), 0));
        let under_way = freshness.start_probe();
        clock.step(step_ms);
        assert_eq!(freshness.current_staleness(), None, "step of {step_ms} ms");
        assert!(!answered(&freshness, under_way, Some(MS), 0), "asked before the step");
        assert!(answered(&freshness, freshness.start_probe(), Some(MS), 0));
        assert!(freshness.current_staleness().is_some());
    }
    let (clock, freshness) = bench();
    assert!(answered(&freshness, freshness.start_probe(), Some(MS), 0));
    clock.step(99);
    assert!(freshness.current_staleness().is_some(), "small corrections are no steps");
}

/// P-43 at an edge: a fast local clock opens nothing early, and a slow one is used unchanged.
#[test]
fn p_43_decision_time_is_never_ahead_of_the_upstream() {
    let (clock, freshness) = bench();
    let cluster_ms = clock.wall_ms();
    clock.step(3_600_000);
    assert!(answered(&freshness, freshness.start_probe(), Some(MS), cluster_ms));
    clock.pass(500);
    assert_eq!(freshness.decision_wall_ms(), cluster_ms + 500);
    assert!(freshness.clock_alarm_ms().is_some_and(|ahead_ms| ahead_ms > 3_590_000));
    clock.step(-3_600_000 - 7_000);
    assert_eq!(freshness.decision_wall_ms(), cluster_ms + 500 - 7_000);
}

#[tokio::test(start_paused = true)]
async fn a_stale_check_waits_only_for_a_responsive_upstream() {
    let (clock, freshness) = bench();
    freshness.unreachable();
    let begun = tokio::time::Instant::now();
    assert!(freshness.ensure_fresh(MS * 5).await.is_err());
    assert_eq!(begun.elapsed(), Duration::ZERO, "no upstream answers");
    assert!(answered(&freshness, freshness.start_probe(), Some(MS), 0));
    clock.pass(1_000);
    assert!(freshness.ensure_fresh(MS * 5).await.is_err());
    assert_eq!(begun.elapsed(), FRESHNESS_TIMEOUT);
    let waiting = {
        let freshness = freshness.clone();
        tokio::spawn(async move { freshness.ensure_fresh(MS * 5).await })
    };
    freshness.probe_requested().await;
    assert!(answered(&freshness, freshness.start_probe(), Some(MS), 0));
    waiting.await.unwrap().unwrap();
    assert!(begun.elapsed() < FRESHNESS_TIMEOUT + MS * 50);
    freshness.unreachable();
    clock.pass(1_000);
    let again = tokio::time::Instant::now();
    assert!(freshness.ensure_fresh(MS * 5).await.is_err());
    assert_eq!(again.elapsed(), Duration::ZERO);
}
