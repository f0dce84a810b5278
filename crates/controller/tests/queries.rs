//! The counters and the index of a large fleet give the results of a scan.

use std::sync::LazyLock;

use proptest::prelude::*;
use tidegate_controller::count_outcomes;
use tidegate_controller::limits::TALLY_EXACT_DEVICES_MAX;
use tidegate_fleet::limits::TALLY_SEEN_BUCKET;
use tidegate_fleet::{DeviceFilter, EventKind, FleetState, Sighting, count_versions, known_devices};
use tidegate_model::{Gate, Span, Spec, Timestamp};

use crate::evidence::restored;
use crate::support::{Runner, canary, device, event, key, os, product, release_id};

fn sighting(device: &str, attributes: &[(&str, &str)]) -> Sighting {
    let attributes = attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Sighting {
        report: None,
        product: os(),
        device: key(device),
        attributes,
        tags: [].into(),
        runs: None,
        offered: None,
        timing: None,
    }
}

/// A rollout with a sequential test, in a fleet that is too large for a scan.
static LARGE: LazyLock<Runner> = LazyLock::new(|| {
    let gate = Gate { deadline: Some(Span::from_secs(3_600)), ..crate::sequential::gate() };
    let mut runner = Runner::with(canary("r1", gate));
    for number in 0..=TALLY_EXACT_DEVICES_MAX {
        let seen = sighting(&format!("idle{number}"), &[("region", "eu"), ("serial", &format!("s{number}"))]);
        runner.record(&seen);
    }
    runner
});

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn counters_agree_with_a_scan(steps in prop::collection::vec((0..25_usize, 0..16_usize, 0..4_usize, 0..3_i64), 50..150)) {
        let (catalog, mut fleet_state, bucket_ms) = (LARGE.state.catalog(), LARGE.fleet_state.clone(), TALLY_SEEN_BUCKET.as_millis() as i64);
        let mut now = Timestamp::from_millis((LARGE.now.as_millis() / bucket_ms + 1) * bucket_ms);
        for (number, (device, action, release, buckets)) in steps.into_iter().enumerate() {
            now = Timestamp::from_millis(now.as_millis() + buckets / 2 * bucket_ms);
            let (device, release) = (format!("d{device}"), ["r0", "r1", "r1", "r1"][release]);
            match action {
                11 | 12 => {
                    // Only a scan knows the times of checks, and that a deadline starts again when a device begins.
                    let offer = Sighting { offered: Some(release_id(release)), ..sighting(&format!("offered-{device}"), &[]) };
                    fleet_state.record_sighting(&offer, now);
                }
                13 => fleet_state.record_sighting(&Sighting { runs: Some(release_id(release)), ..sighting(&device, &[]) }, now),
                14 => fleet_state.clear(&os(), &key(&device), &LARGE.release(release).bundle),
                15 => fleet_state.remove_devices(&os(), &[key(&device)], None, now),
                kind => drop(tidegate_controller::ingest(&mut fleet_state, catalog, &event(&format!("e{number}"), &device, release, EventKind::ALL[kind], now), now)),
            }
        }
        let restored = restored(&fleet_state);
        for later in [0, 2, 20] {
            let count = |fleet_state, by| count_outcomes(catalog, fleet_state, &release_id("r1"), by, now.plus(Span::from_secs(later * 3_600)));
            let scanned = count(&fleet_state, Some("absent"));
            prop_assert_eq!((&count(&fleet_state, None), &count(&restored, None)), (&scanned, &scanned));
        }
        prop_assert_eq!(count_versions(catalog, &fleet_state, &product(), None), count_versions(catalog, &fleet_state, &product(), Some("absent")));
    }
}

#[test]
fn a_rare_value_is_found_without_a_scan() {
    let mut runner = LARGE.clone();
    runner.apply(vec![Spec::Device(device("registered", None, &[("serial", "s7777")]))]);
    runner.record(&sighting("idle5", &[("region", "us"), ("serial", "s7777")]));
    runner.store.flush(&mut runner.cluster.fleet_state);
    runner.record(&sighting("idle7777", &[("region", "us"), ("serial", "new")]));
    let product = product();
    let search = |fleet_state: &FleetState, last: Option<&str>, attributes: &[(&str, &str)]| {
        let (last, filter) =
            (last.map(key), DeviceFilter { attributes: sighting("d", attributes).attributes, ..Default::default() });
        let read: Vec<_> =
            known_devices(runner.state.catalog(), fleet_state, &product, last.as_ref(), (&filter, runner.now)).collect();
        (read.len(), read.into_iter().filter_map(|read| Some(read.device?.key.to_string())).collect::<Vec<_>>().join(" "))
    };
    for fleet_state in [&runner.fleet_state, &restored(&runner.fleet_state)] {
        assert_eq!(search(fleet_state, None, &[("serial", "s7777")]), (2, "idle5 registered".to_owned()));
        assert_eq!(search(fleet_state, None, &[("region", "eu"), ("serial", "s3")]), (2, "idle3".to_owned()));
        assert_eq!(search(fleet_state, Some("idle5"), &[("region", "us")]), (2, "idle7777".to_owned()));
        assert_eq!(search(fleet_state, None, &[("region", "eu")]).1.split(' ').count() as u64, TALLY_EXACT_DEVICES_MAX - 1);
    }
}
