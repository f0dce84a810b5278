//! The members' wall clocks, and the cluster time derived from them.
//!
//! Cluster time is the lower median of the voters' clocks, so one fast clock, even the leader's, does not move it. It bounds
//! decision times only; staleness never depends on it.
//!
//! Samples are stored relative to the local boot clock. Relative to the wall clock, a local step would shift them all.
//!
//! A sample with a long round trip is discarded: one of the processes was suspended, and the other clock would look slow. Round
//! trips are measured on one clock, minus the time that the peer held the echo.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidegate_platform::freshness::{offset_ms, whole_ms};
use tidegate_platform::limits::CLOCK_ROUND_TRIP_MAX;
use tidegate_platform::{BootTime, Clock};
use tidegate_proto::peer::v1 as wire;

use crate::cluster_members::ClusterMembers;
use crate::limits::CLOCK_REPORT_AGE_MAX;

/// The latest report of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    /// Its latest timely clock sample.
    reading: Option<Reading>,
    pub(crate) supported_version: u32,
    pub(crate) at: BootTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reading {
    /// How far its wall clock was ahead of this node's boot clock, transit time included.
    ahead_of_boot_ms: i64,
    at: BootTime,
}

/// A peer's boot time from its last response, to be echoed back.
#[derive(Clone, Copy, Debug)]
struct Echo {
    boot_ms: u64,
    received_at: BootTime,
}

/// Bounded by the number of nodes that ever were members: probes of other nodes are rejected.
pub(crate) struct PeerClocks {
    clock: Arc<dyn Clock>,
    cluster_members: ClusterMembers,
    node: u64,
    reports: Mutex<BTreeMap<u64, Report>>,
    echoes: Mutex<BTreeMap<u64, Echo>>,
}

impl PeerClocks {
    pub(crate) fn new(clock: Arc<dyn Clock>, cluster_members: ClusterMembers, node: u64) -> Self {
        Self { clock, cluster_members, node, reports: Mutex::default(), echoes: Mutex::default() }
    }

    pub(crate) fn local_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    pub(crate) fn now(&self) -> BootTime {
        self.clock.boot()
    }

    /// Records a clock sample of `node`. The round trip is unknown for a first probe.
    pub(crate) fn record_sample(&self, node: u64, wall_ms: i64, supported_version: u32, round_trip: Option<Duration>) {
        let at = self.clock.boot();
        let is_timely = round_trip.is_none_or(|round_trip| round_trip <= CLOCK_ROUND_TRIP_MAX);
        let reading = is_timely.then(|| Reading { ahead_of_boot_ms: offset_ms(wall_ms, at), at });
        let mut reports = self.reports.lock().expect("no panic happens under this lock");
        let known = reports.get(&node).and_then(|report| report.reading);
        reports.insert(node, Report { reading: reading.or(known), supported_version, at });
    }

    /// This node's boot time, for a response.
    pub(crate) fn boot_ms(&self) -> u64 {
        u64::try_from(self.clock.boot().0.as_millis()).unwrap_or(u64::MAX)
    }

    /// Stores the boot time from a response of `node`.
    pub(crate) fn store_echo(&self, node: u64, boot_ms: u64) {
        let echo = Echo { boot_ms, received_at: self.clock.boot() };
        self.echoes.lock().expect("no panic happens under this lock").insert(node, echo);
    }

    /// The echo for the next probe to `node`.
    pub(crate) fn echo_to(&self, node: u64) -> Option<wire::Echo> {
        let echo = self.echoes.lock().expect("no panic happens under this lock").get(&node).copied()?;
        let held = self.clock.boot().since(echo.received_at);
        // Older builds send no boot time.
        (echo.boot_ms > 0)
            .then(|| wire::Echo { boot_ms: echo.boot_ms, held_ms: u64::try_from(held.as_millis()).unwrap_or(u64::MAX) })
    }

    /// The transit time of the previous response plus that of this request.
    pub(crate) fn round_trip(&self, echo: &wire::Echo) -> Duration {
        Duration::from_millis(self.boot_ms().saturating_sub(echo.boot_ms).saturating_sub(echo.held_ms))
    }

    pub(crate) fn report(&self, node: u64) -> Option<Report> {
        self.reports.lock().expect("no panic happens under this lock").get(&node).copied()
    }

    pub(crate) fn age(&self, report: &Report) -> Duration {
        self.clock.boot().since(report.at)
    }

    /// How far the reporter's clock is ahead of the local one, if there is a timely sample.
    pub(crate) fn offset_ms(&self, report: &Report) -> Option<i64> {
        Some(report.reading?.ahead_of_boot_ms.saturating_sub(self.own_ms()))
    }

    /// This node's wall clock ahead of its boot clock.
    fn own_ms(&self) -> i64 {
        let (boot, wall_ms) = self.clock.both();
        offset_ms(wall_ms, boot)
    }

    /// How far the local wall clock is ahead of cluster time; 0 without samples.
    pub(crate) fn ahead_ms(&self) -> i64 {
        self.local_ms().saturating_sub(self.reference_ms())
    }

    /// Cluster time: the lower median of this node's clock and recent samples of the voters.
    pub(crate) fn reference_ms(&self) -> i64 {
        let now = self.clock.boot();
        let reports = self.reports.lock().expect("no panic happens under this lock");
        let members = self.cluster_members.load();
        let others = members.voters().filter(|voter| voter.id != self.node);
        let readings = others.filter_map(|voter| reports.get(&voter.id)?.reading);
        let fresh = readings.filter(|reading| now.since(reading.at) <= CLOCK_REPORT_AGE_MAX);
        let mut clocks: Vec<i64> = fresh.map(|reading| reading.ahead_of_boot_ms).chain([self.own_ms()]).collect();
        whole_ms(now.0).saturating_add(lower_median(&mut clocks))
    }
}

fn lower_median(values: &mut [i64]) -> i64 {
    values.sort_unstable();
    values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or(0)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

    use super::*;
    use crate::cluster_members::{Entry, Members};
    use crate::status::{Member, MemberKind};

    const TRUE_MS: i64 = 1_700_000_000_000;
    const HOUR_MS: i64 = 3_600_000;

    /// A clock that stands still but for what a test does to its wall time.
    struct SetClock(AtomicI64);

    impl Clock for SetClock {
        fn boot(&self) -> BootTime {
            BootTime(Duration::from_secs(100))
        }

        fn wall_ms(&self) -> i64 {
            TRUE_MS + self.0.load(Ordering::Relaxed)
        }
    }

    /// A correct clock that the test advances.
    struct RightClock(AtomicU64);

    impl Clock for RightClock {
        fn boot(&self) -> BootTime {
            BootTime(Duration::from_millis(100_000 + self.0.load(Ordering::Relaxed)))
        }

        fn wall_ms(&self) -> i64 {
            TRUE_MS + i64::try_from(self.0.load(Ordering::Relaxed)).unwrap()
        }
    }

    fn peer_clocks(clock: Arc<dyn Clock>, voters: u64) -> PeerClocks {
        let voter = |id| Entry { member: Member { id, ..Member::default() }, kind: MemberKind::Voter };
        let cluster_members = ClusterMembers::default();
        cluster_members.store(Arc::new(Members::new((1..=voters).map(voter))));
        PeerClocks::new(clock, cluster_members, 1)
    }

    /// A suspended leader reads old probes when it resumes; their senders' clocks are not slow.
    #[test]
    fn suspending_either_node_is_not_clock_skew() {
        for (voters, stopped_ms) in [(2, 3_000), (3, 3_000), (3, 60_000)] {
            let clock = Arc::new(RightClock(AtomicU64::new(0)));
            let pass = |ms| clock.0.fetch_add(ms, Ordering::Relaxed);
            let peer_clocks = peer_clocks(Arc::clone(&clock) as Arc<dyn Clock>, voters);
            let mut probes = Vec::new();
            for node in 2..=voters {
                // 5 ms in transit each way, and 200 ms at the peer.
                peer_clocks.record_sample(node, clock.wall_ms(), 1, None);
                let boot_ms = peer_clocks.boot_ms();
                pass(205);
                probes.push((node, clock.wall_ms(), wire::Echo { boot_ms, held_ms: 200 }));
                pass(5);
            }
            pass(stopped_ms);
            for (node, wall_ms, echo) in probes {
                let round_trip = peer_clocks.round_trip(&echo);
                assert!(round_trip >= Duration::from_millis(stopped_ms), "{round_trip:?}");
                peer_clocks.record_sample(node, wall_ms, 1, Some(round_trip));
                assert!(peer_clocks.ahead_ms().abs() <= 10, "{} ms ahead after {stopped_ms} ms", peer_clocks.ahead_ms());
            }
            let boot_ms = peer_clocks.boot_ms();
            pass(210);
            peer_clocks.record_sample(
                2,
                clock.wall_ms() - 5_000,
                1,
                Some(peer_clocks.round_trip(&wire::Echo { boot_ms, held_ms: 200 })),
            );
            assert_eq!(
                peer_clocks.offset_ms(&peer_clocks.report(2).unwrap()),
                Some(-5_000),
                "one that is wrong is found out all the same"
            );
        }
    }

    #[test]
    fn the_echo_repeats_the_last_response() {
        let clock = Arc::new(RightClock(AtomicU64::new(0)));
        let peer_clocks = peer_clocks(Arc::clone(&clock) as Arc<dyn Clock>, 3);
        assert_eq!(peer_clocks.echo_to(2), None);
        peer_clocks.store_echo(2, 777);
        clock.0.fetch_add(150, Ordering::Relaxed);
        assert_eq!(peer_clocks.echo_to(2), Some(wire::Echo { boot_ms: 777, held_ms: 150 }));
        peer_clocks.store_echo(2, 0);
        assert_eq!(peer_clocks.echo_to(2), None, "an older build says nothing of its clock");
    }

    /// P-43: a step of the leader's clock does not shift the stored samples.
    #[test]
    fn a_clock_that_is_set_moves_nobody_elses() {
        let clock = Arc::new(SetClock(AtomicI64::new(0)));
        let peer_clocks = peer_clocks(Arc::clone(&clock) as Arc<dyn Clock>, 3);
        peer_clocks.record_sample(2, TRUE_MS + 3, 1, None);
        peer_clocks.record_sample(3, TRUE_MS - 4, 1, None);
        assert_eq!(peer_clocks.reference_ms(), TRUE_MS);
        for (step_ms, expected_ms) in [(HOUR_MS, TRUE_MS + 3), (-HOUR_MS, TRUE_MS - 4)] {
            clock.0.store(step_ms, Ordering::Relaxed);
            assert_eq!(peer_clocks.reference_ms(), expected_ms, "own clock set by {step_ms} ms");
            assert!((peer_clocks.ahead_ms() - step_ms).abs() <= 4);
            assert_eq!(peer_clocks.offset_ms(&peer_clocks.report(2).unwrap()), Some(3 - step_ms));
        }
    }

    #[test]
    fn one_wrong_clock_of_three_moves_nothing() {
        assert_eq!(lower_median(&mut [0, 3_600_000, 5]), 5);
        assert_eq!(lower_median(&mut [0, -3_600_000, -4]), -4);
        // This node itself is an hour ahead of two others that agree.
        assert_eq!(lower_median(&mut [0, -3_600_000, -3_600_010]), -3_600_000);
    }

    #[test]
    fn of_two_clocks_the_earlier_counts() {
        assert_eq!(lower_median(&mut [0, 7_000]), 0);
        assert_eq!(lower_median(&mut [0, -7_000]), -7_000);
        assert_eq!(lower_median(&mut [0]), 0);
    }
}
