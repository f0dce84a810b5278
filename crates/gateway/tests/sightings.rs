//! Which checks become sightings, and how they are delivered.

use std::cell::{Cell, RefCell};
use std::future::ready;
use std::time::Duration;

use prometheus_client::registry::Registry;
use tidegate_eligibility::{Request, Snapshot};
use tidegate_gateway::limits::{SIGHTINGS_BATCH_BYTES_MAX, SIGHTINGS_QUEUE_BYTES_MAX};
use tidegate_gateway::{CheckOutcome, Delivery, DeviceToken, Sightings};
use tidegate_model::cadence::{CHANGING_ATTRIBUTE, INTERVAL_ATTRIBUTE};
use tidegate_model::{Gate, Product, Span, Timestamp};
use tidegate_proto::edge::v1::Sighting;

use crate::support::{self, NOW};

/// A process on the catalog of [`support::snapshot`]: `os` has no rollout in progress, and `held` has one.
struct Process {
    sightings: Sightings,
    snapshot: Snapshot,
    now: Timestamp,
    /// The outcome of a check without an offer.
    without_offer: CheckOutcome<'static>,
}

fn request<'a>(device: &'a str, release: &'a str) -> Request<'a> {
    Request { product: "os", device: Some(device), release: Some(release), ..Request::default() }
}

impl Process {
    async fn new() -> Self {
        let process =
            Self { sightings: Sightings::default(), snapshot: support::snapshot(7), now: NOW, without_offer: CheckOutcome::Idle };
        process.tick(Delivery::Confirmed).await;
        process
    }

    /// Edits the product `os`.
    async fn edit(&mut self, edit: impl FnOnce(&mut Product)) {
        self.snapshot = support::with_edited_os(&self.snapshot, edit);
        self.tick(Delivery::Confirmed).await;
    }

    fn check(&self, request: &Request<'_>, offered: Option<&str>) {
        let outcome = offered.map_or(self.without_offer, CheckOutcome::Offered);
        self.sightings.record(self.snapshot.catalog(), (request, None), outcome, &DeviceToken::default(), self.now);
    }

    /// Runs one delivery interval, in which every batch gets `answer`. Returns the batches.
    async fn tick(&self, answer: Delivery) -> Vec<Vec<Sighting>> {
        let batches = RefCell::new(Vec::new());
        let send = |batch| {
            batches.borrow_mut().push(batch);
            ready(answer)
        };
        let run = self.sightings.run(|| Some((self.snapshot.clone(), self.now)), send);
        tokio::time::timeout(Duration::from_millis(100), run).await.unwrap_err();
        batches.into_inner()
    }

    async fn delivered(&self) -> Vec<Sighting> {
        self.tick(Delivery::Confirmed).await.concat()
    }

    /// Repeats a check every minute, and returns the minutes in which it was recorded.
    async fn minutes_recorded(&mut self, request: &Request<'_>, minutes: u64) -> Vec<u64> {
        let mut recorded = Vec::new();
        for minute in 0..minutes {
            self.check(request, None);
            recorded.extend(self.delivered().await.iter().map(|_| minute));
            self.now = self.now.plus(Span::from_secs(60));
        }
        recorded
    }

    fn metric(&self, series: &str) -> usize {
        let (mut registry, mut text) = (Registry::default(), String::new());
        self.sightings.register_metrics(&mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok()).unwrap()
    }

    fn dropped(&self, reason: &str) -> usize {
        self.metric(&format!("tidegate_sightings_dropped_total{{reason=\"{reason}\"}}"))
    }
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_check_is_recorded_hourly() {
    let mut process = Process::new().await;
    assert_eq!(process.minutes_recorded(&request("d1", "os-r1"), 124).await, [0, 3, 63, 123], "also when it has become regular");
    assert!(process.minutes_recorded(&request("", "os-r1"), 1).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn during_a_rollout_it_is_recorded_every_five_minutes_however_it_names_its_software() {
    let mut process = Process::new().await;
    let unnamed = |device| Request { product: "held", device: Some(device), ..Request::default() };
    for named in [
        Request { release: Some("held-r0"), ..unnamed("d1") },
        Request { release: Some("no-such-release"), bundle: Some("held-b1"), ..unnamed("d2") },
        Request { version: Some("1.0.0"), ..unnamed("d3") },
        Request { version: Some("0.0.1-factory"), ..unnamed("d4") },
        unnamed("d5"),
    ] {
        assert_eq!(process.minutes_recorded(&named, 14).await, [0, 3, 8, 13], "{named:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn under_a_continuous_gate_a_withheld_update_is_recorded_three_times_per_deadline() {
    let mut process = Process::new().await;
    let [tolerate, stop] = [10_000, 100_000].map(|ppm| tidegate_model::Ppm::new(ppm).unwrap());
    let (sequential_test, deadline) = (Some(tidegate_model::SequentialTest { tolerate, stop }), Some(Span::from_secs(30 * 60)));
    let gate = Gate { sequential_test, deadline, adaptive: true, continuous: true, ..Gate::default() };
    process.snapshot = support::with_gate(&process.snapshot, gate);
    process.tick(Delivery::Confirmed).await;
    assert_eq!(process.minutes_recorded(&request("idle", "os-r0"), 24).await, [0, 3]);
    process.without_offer = CheckOutcome::Waiting;
    assert_eq!(process.minutes_recorded(&request("waiting", "os-r0"), 24).await, [0, 3, 13, 23]);
    assert_eq!(process.minutes_recorded(&request("updated", "os-r1"), 24).await, [0, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_sighting_carries_the_interval_of_the_suppressed_checks_before_it() {
    let mut process = Process::new().await;
    for (device, minutes, interval) in [("d1", 3, "0"), ("d2", 4, "60000")] {
        let request = Request { attributes: &[(INTERVAL_ATTRIBUTE, "1")], ..request(device, "os-r0") };
        assert_eq!(process.minutes_recorded(&request, minutes).await.len(), 1 + usize::from(interval != "0"));
        process.check(&request, Some("os-r1"));
        assert_eq!(process.delivered().await[0].attributes[INTERVAL_ATTRIBUTE], interval);
    }
}

#[tokio::test(start_paused = true)]
async fn a_device_that_reports_its_uptime_is_marked_and_still_checks_regularly() {
    let mut process = Process::new().await;
    for minute in 0..6 {
        process.check(&Request { attributes: &[("uptime", &minute.to_string())], ..request("d1", "os-r0") }, None);
        let attributes = process.delivered().await.remove(0).attributes;
        assert_eq!(attributes.contains_key(CHANGING_ATTRIBUTE), minute >= 3, "{minute}");
        assert_eq!(attributes.get(INTERVAL_ATTRIBUTE).map(String::as_str), (minute == 5).then_some("60000"), "{minute}");
        process.now = process.now.plus(Span::from_secs(60));
    }
}

#[tokio::test(start_paused = true)]
async fn checks_during_a_rollout_are_regular_unless_they_are_rapid_polls() {
    for (secs, advised, interval) in [(5, 300, Some("0")), (10, 300, Some("10000")), (4, 4, Some("4000")), (2, 4, Some("0"))] {
        let (mut process, request) = (Process::new().await, request("d1", "os-r0"));
        process.edit(|product| product.poll_interval = Some(Span::from_secs(advised))).await;
        for _ in 0..10 {
            let token = DeviceToken::default();
            process.sightings.record(process.snapshot.catalog(), (&request, None), CheckOutcome::Waiting, &token, process.now);
            process.now = process.now.plus(Span::from_secs(secs));
        }
        process.check(&request, Some("os-r1"));
        let delivered = process.delivered().await;
        let intervals: Vec<_> = delivered.iter().map(|it| it.attributes.get(INTERVAL_ATTRIBUTE).map(String::as_str)).collect();
        assert_eq!((intervals.first(), intervals.last()), (Some(&None), Some(&interval)), "{secs} s");
    }
}

#[tokio::test(start_paused = true)]
async fn checks_with_an_ignored_offer_make_a_device_regular_and_retries_keep_its_interval() {
    for (gaps, interval) in [(&[5; 6], "0"), (&[60; 6], "60000"), (&[60, 60, 60, 10, 10, 10], "60000")] {
        let (mut process, request) = (Process::new().await, request("d1", "os-r0"));
        for secs in [0].iter().chain(gaps) {
            process.now = process.now.plus(Span::from_secs(*secs));
            process.check(&request, Some("os-r1"));
        }
        assert_eq!(process.delivered().await.last().unwrap().attributes[INTERVAL_ATTRIBUTE], interval, "{gaps:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_active_window_shortens_the_interval() {
    let mut process = Process::new().await;
    process.edit(|product| product.active_window = Span::from_secs(48 * 60)).await;
    assert_eq!(process.minutes_recorded(&request("d1", "os-r1"), 8).await, [0, 2, 3, 5, 7]);
}

#[tokio::test(start_paused = true)]
async fn a_change_is_repeated_until_it_can_overrule_a_recent_outcome() {
    let mut process = Process::new().await;
    process.minutes_recorded(&request("d1", "os-r1"), 1).await;
    assert_eq!(process.minutes_recorded(&request("d1", "os-r0"), 79).await, [0, 3, 8, 13, 18, 78]);
}

#[tokio::test(start_paused = true)]
async fn a_return_to_an_earlier_state_is_a_change() {
    let process = Process::new().await;
    let states = [("os-r0", "eu"), ("os-r1", "eu"), ("os-r0", "eu"), ("os-r0", "us"), ("os-r0", "eu")];
    for (release, region) in states.into_iter().flat_map(|state| [state, state]) {
        process.check(&Request { attributes: &[("region", region)], ..request("d1", release) }, None);
    }
    let delivered = process.delivered().await;
    assert_eq!(delivered.iter().map(|it| (it.release.as_str(), it.attributes["region"].as_str())).collect::<Vec<_>>(), states);
}

#[tokio::test(start_paused = true)]
async fn a_check_without_the_token_does_not_suppress_one_with_it() {
    let process = Process::new().await;
    for token in ["", "Bearer secret", ""] {
        process.sightings.record(
            process.snapshot.catalog(),
            (&request("d1", "os-r1"), None),
            CheckOutcome::Idle,
            &DeviceToken::new(token),
            NOW,
        );
    }
    assert_eq!(process.delivered().await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_refused_device_is_recorded_as_soon_as_it_is_admitted() {
    let mut process = Process::new().await;
    process.edit(|product| product.gateway_token_sha256 = Some("0".repeat(64))).await;
    assert_eq!(process.minutes_recorded(&request("d1", "os-r1"), 2).await, [0], "refusals are suppressed like other checks");
    process.edit(|product| product.gateway_token_sha256 = None).await;
    assert_eq!(process.minutes_recorded(&request("d1", "os-r1"), 1).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn a_check_with_an_offer_is_recorded_once_per_interval() {
    let mut process = Process::new().await;
    for _ in 0..3 {
        (0..2).for_each(|_| process.check(&request("d1", "os-r0"), Some("os-r1")));
        let times: Vec<_> = process.delivered().await.iter().map(|sighting| sighting.checked_at_ms).collect();
        assert_eq!(times, [Some(process.now.as_millis())]);
        process.now = process.now.plus(Span::from_millis(500));
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_device_is_counted_and_recorded_as_soon_as_it_is_served() {
    let mut process = Process::new().await;
    process.edit(|product| product.allow_unregistered = false).await;
    process.check(&request("d1", "os-r1"), None);
    process.check(&Request { product: "no-such-product", ..request("d1", "os-r1") }, None);
    assert_eq!((process.delivered().await.len(), process.dropped("unknown_device")), (0, 2));
    process.edit(|product| product.allow_unregistered = true).await;
    assert_eq!(process.minutes_recorded(&request("d1", "os-r1"), 2).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn a_backlog_outlasts_failures_and_is_delivered_in_order_within_one_interval() {
    let process = Process::new().await;
    let devices: Vec<String> = (0..10_000).map(|number| format!("d{number}")).collect();
    devices.iter().for_each(|device| process.check(&request(device, "os-r1"), None));
    assert_eq!(process.tick(Delivery::Failed).await.len(), 1);
    let never_answered = process.sightings.run(|| None, |_| std::future::pending());
    tokio::time::timeout(Duration::from_secs(1), never_answered).await.unwrap_err();
    assert!(process.delivered().await.iter().map(|sighting| &sighting.device).eq(&devices));
    assert_eq!(process.metric("tidegate_sightings_queued_bytes"), 0);
}

#[tokio::test(start_paused = true)]
async fn concurrent_checks_are_not_dropped() {
    let process = &Process::new().await;
    std::thread::scope(|scope| {
        for thread in 0..4 {
            scope.spawn(move || {
                (0..1_000).for_each(|number| process.check(&request(&format!("{thread}-{number}"), "os-r1"), None))
            });
        }
    });
    assert_eq!(process.delivered().await.len(), 4_000);
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_sheds_repeats_first_and_a_later_check_makes_up_for_it() {
    let mut process = Process::new().await;
    process.minutes_recorded(&request("offered", "os-r0"), 1).await;
    process.check(&request("offered", "os-r0"), Some("os-r1"));
    process.now = process.now.plus(Span::from_secs(1));
    let (value, count) = ("x".repeat(16 * 1024), SIGHTINGS_QUEUE_BYTES_MAX / (16 * 1024));
    let check_all = |numbers: std::ops::Range<usize>| {
        for device in numbers.map(|number| format!("d{number}")) {
            process.check(&Request { attributes: &[("large", &value)], ..request(&device, "os-r1") }, None);
        }
    };
    check_all(0..count / 2);
    process.check(&request("offered", "os-r0"), Some("os-r1"));
    assert_eq!((process.dropped("backlog"), process.dropped("queue_full")), (1, 0));
    assert!(!process.sightings.try_enqueue(vec![Sighting::default()], NOW), "a downstream edge keeps its sightings");

    check_all(count / 2..count);
    let shed = process.dropped("queue_full");
    assert!(shed > 0 && process.metric("tidegate_sightings_queued_bytes") < SIGHTINGS_QUEUE_BYTES_MAX + 2 * value.len());
    let batches = process.tick(Delivery::Confirmed).await;
    assert!(batches.iter().all(|batch| batch.len() * value.len() <= SIGHTINGS_BATCH_BYTES_MAX));
    assert_eq!(batches.iter().map(Vec::len).sum::<usize>(), 1 + count - shed);
    check_all(count - 2 * shed..count);
    assert_eq!(process.delivered().await.len(), shed);
}

#[tokio::test(start_paused = true)]
async fn a_rejected_batch_is_counted_and_does_not_block_the_queue() {
    let process = Process::new().await;
    process.check(&request("d1", "os-r1"), None);
    process.tick(Delivery::Rejected).await;
    assert_eq!((process.dropped("invalid"), process.delivered().await.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_sighting_of_an_older_edge_is_dated_before_it_waits() {
    let process = Process::new().await;
    let dated = Sighting { checked_at_ms: Some(7), ..Sighting::default() };
    assert!(process.sightings.try_enqueue(vec![dated, Sighting::default()], NOW));
    let times: Vec<_> = process.delivered().await.iter().map(|sighting| sighting.checked_at_ms).collect();
    assert_eq!(times, [Some(7), Some(NOW.as_millis() - 600_000)]);
}

#[tokio::test(start_paused = true)]
async fn a_flush_retries_but_does_not_hold_up_the_shutdown() {
    let process = Process::new().await;
    process.check(&request("d1", "os-r1"), None);
    process.sightings.flush(|_| std::future::pending()).await;
    let answer = Cell::new(Delivery::Failed);
    process.sightings.flush(|_| ready(answer.replace(Delivery::Confirmed))).await;
    assert_eq!(process.metric("tidegate_sightings_queued_bytes"), 0);
}
