//! Encoding of entries, snapshots and archive blocks.
//!
//! Stored bytes must stay readable. `tests/compat/proto` has length-prefixed samples; `TIDEGATE_FREEZE=1` creates missing ones
//! and never overwrites any.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::io;
use std::path::PathBuf;

use prost::Message as _;
use prost::encoding::{decode_varint, encode_varint};
use tidegate_consensus::Frozen as _;
use tidegate_fleet::Register;
use tidegate_fleet::rows::{Attempt, FleetRow, Moment, Outcome};
use tidegate_fleet::tables::{Seen, SeenFacts};
use tidegate_fleet::{Attribution, CheckTiming, Ending, Event, EventKind, FleetState, Sighting};
use tidegate_model::{BundleId, CohortId, DeviceKey, ProductId, ReleaseId, Span, Timestamp};
use tidegate_proto::storage::v1 as storage;

mod fleet_store;

use super::blocks;
use super::codec::{self, FrozenEvents};
use super::log_state::LogState;
use super::records::Records;
use super::registers::Registers;

const CLUSTER: u128 = 7;

fn at(secs: i64) -> Timestamp {
    Timestamp::from_secs(1_700_000_000 + secs)
}

fn evidence(events: u32) -> FleetState {
    let mut fleet_state = FleetState::new();
    let about = |number: u32| Attribution {
        release: ReleaseId::new(&format!("r{number}")).unwrap(),
        cohort: CohortId::new("stable").unwrap(),
        bundle: BundleId::new(&format!("b{number}")).unwrap(),
        stage: (number < 2).then_some(number),
    };
    for number in 0..events {
        let event = Event {
            event_id: format!("e{number}"),
            product: ProductId::new("os").unwrap(),
            device: DeviceKey::new(&format!("d{}", number % 700)).unwrap(),
            release: None,
            bundle: None,
            version: None,
            kind: EventKind::ALL[number as usize % 9],
            at: at(number.into()),
            code: format!("code {}", number % 7),
            message: String::new(),
            run_minutes: 0,
            phase: None,
        };
        fleet_state.record(&event, Some(&about(number % 3)), at(number.into()));
    }
    let attributes = [("region".to_owned(), "eu".to_owned())].into();
    let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("seen").unwrap());
    fleet_state.record_sighting(
        &Sighting {
            report: None,
            product,
            device,
            attributes,
            tags: ["lab".to_owned()].into(),
            runs: Some(ReleaseId::new("r1").unwrap()),
            offered: ReleaseId::new("r2").ok(),
            timing: None,
        },
        at(9),
    );
    fleet_state
}

fn records(fleet_state: &FleetState) -> Vec<Vec<u8>> {
    let stored = storage::WebhookState { id: "ops".to_owned(), config_version: 7, ..storage::WebhookState::default() };
    let webhooks = [(stored.id.clone(), stored)].into_iter().collect();
    records_of(LogState { fleet_state: fleet_state.clone(), webhooks, log_time: at(5), ..LogState::default() })
}

fn records_of(state: LogState) -> Vec<Vec<u8>> {
    let frozen = FrozenEvents { state, cluster_id: CLUSTER, epoch: 1 };
    let mut records = Vec::new();
    let mut sink = |record: &[u8]| {
        records.push(record.to_vec());
        Ok(())
    };
    frozen.write(&mut sink).unwrap();
    records
}

fn read(records: Vec<Vec<u8>>, cluster: u128) -> Result<(FleetState, Timestamp), String> {
    let mut records = records.into_iter().map(Ok::<_, io::Error>);
    let read = codec::decode_snapshot(&mut records, cluster, &mut |_| {}).map_err(|error| error.to_string())?.state;
    let stored: Vec<u64> = read.webhooks.values().map(|state| state.config_version).collect();
    assert!(stored.is_empty() || stored == [7], "{stored:?}");
    Ok((read.fleet_state, read.log_time))
}

#[test]
fn snapshots_round_trip() {
    let fleet_state = evidence(5_000);
    let (again, log_time) = read(records(&fleet_state), CLUSTER).unwrap();
    assert_eq!(again.rows().collect::<Vec<FleetRow>>(), fleet_state.rows().collect::<Vec<_>>());
    assert_eq!(log_time, at(5));
}

#[test]
fn foreign_or_incomplete_snapshots_are_rejected() {
    let complete = records(&evidence(90));
    assert_eq!(read(complete.clone(), 8).unwrap_err(), "snapshot record 0 cannot be decoded: state of another cluster");
    let headless = complete[1..].to_vec();
    assert_eq!(read(headless, CLUSTER).unwrap_err(), "snapshot record 0 cannot be decoded: no meta record came before it");
    assert_eq!(read(Vec::new(), CLUSTER).unwrap_err(), "inconsistent snapshot: there is no meta record");
    let unknown = vec![complete[0].clone(), Vec::new()];
    let refused = "snapshot record 1 cannot be decoded: record of a kind that this build does not know";
    assert_eq!(read(unknown, CLUSTER).unwrap_err(), refused);
}

#[test]
fn newer_or_incomplete_entries_are_rejected() {
    let refused = |entry: storage::EventLogEntry| codec::decode_entry(&entry.encode_to_vec()).err().unwrap();
    let entry = codec::new_entry(at(1));
    let later = storage::EventLogEntry { format: 3, min_reader: 3, ..entry.clone() };
    assert_eq!(refused(later), "format 3 requires reader version 3, but this build has 2");
    let event = tidegate_proto::device::v1::InstallEvent {
        event_id: "e".to_owned(),
        product: "os".to_owned(),
        device: "d".to_owned(),
        kind: 5,
        ..Default::default()
    };
    let lost = storage::TakenInEvent { event: Some(event), about: 1 };
    assert_eq!(refused(storage::EventLogEntry { events: vec![lost], ..entry }), "an attribution is missing");
}

/// The frozen messages of a file.
fn frozen(name: &str, make: impl FnOnce() -> Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/proto").join(name);
    if std::env::var_os("TIDEGATE_FREEZE").is_some() && !path.exists() {
        let mut bytes = Vec::new();
        for message in make() {
            encode_varint(message.len() as u64, &mut bytes);
            bytes.extend(message);
        }
        std::fs::write(&path, bytes).unwrap();
    }
    let bytes = std::fs::read(&path).unwrap();
    let (mut rest, mut messages) = (bytes.as_slice(), Vec::new());
    while !rest.is_empty() {
        let length = usize::try_from(decode_varint(&mut rest).unwrap()).unwrap();
        messages.push(rest[..length].to_vec());
        rest = &rest[length..];
    }
    messages
}

fn sample_entry() -> storage::EventLogEntry {
    let event = |number: i32| tidegate_proto::device::v1::InstallEvent {
        event_id: format!("e{number}"),
        product: "os".to_owned(),
        device: format!("d{number}"),
        release: (number % 2 == 0).then(|| "r1".to_owned()),
        bundle: (number % 2 == 1).then(|| "b1".to_owned()),
        version: Some("1.1.0".to_owned()),
        kind: number + 1,
        at_ms: Some(1_700_000_000_000 + i64::from(number)),
        code: "wifi".to_owned(),
        message: "no signal".to_owned(),
        run_minutes: 0,
        phase: 0,
    };
    let events = (0..9).map(|number| storage::TakenInEvent { event: Some(event(number)), about: u32::from(number != 4) });
    let about =
        storage::Attribution { release: "r1".to_owned(), cohort: "stable".to_owned(), bundle: "b1".to_owned(), stage: Some(2) };
    let fact = storage::Fact { name: "region".to_owned(), value: "eu".to_owned() };
    let seen = storage::SeenDevice {
        report: None,
        product: "os".to_owned(),
        device: "d9".to_owned(),
        at_ms: 0,
        attributes: vec![fact],
        tags: vec!["lab".to_owned()],
        runs: String::new(),
        offered: String::new(),
        offered_at_ms: None,
        crashed_at_ms: None,
    };
    storage::EventLogEntry {
        events: events.collect(),
        attributions: vec![about],
        sightings: vec![seen],
        clearances: vec![storage::Clearance { product: "os".to_owned(), device: "d8".to_owned(), bundle: "b0".to_owned() }],
        finished: vec![storage::FinishedRelease { release: "r0".to_owned(), is_deleted: true }],
        ..codec::new_entry(at(1))
    }
}

#[test]
fn entries_of_the_first_format_are_read() {
    let messages = frozen("event-entries-v1.bin", || vec![sample_entry().encode_to_vec()]);
    let entry = codec::decode_entry(&messages[0]).unwrap();
    assert_eq!((entry.at, entry.events.len(), entry.finished.len()), (at(1), 9, 1));
    assert!(entry.events.iter().enumerate().all(|(number, (_, about))| about.is_some() == (number != 4)));
    assert_eq!(entry.events[4].0.kind, EventKind::Succeeded);
    assert_eq!(entry.events[0].1.as_ref().and_then(|about| about.stage), Some(2));
    assert_eq!(entry.sightings[0].attributes["region"], "eu");
    assert_eq!(entry.clearances[0].1.as_str(), "d8");
    assert_eq!(storage::EventLogEntry::decode(&messages[0][..]).unwrap(), sample_entry(), "every field is still there");
}

/// Clears the errors, which builds before cluster version 9 did not store.
fn without_errors(mut row: FleetRow) -> FleetRow {
    match &mut row {
        FleetRow::Seen(_, _, seen) => seen.history.last_error = None,
        FleetRow::Attempt(_, _, attempt) => attempt.error_code = None,
        _ => {} // These are as they were.
    }
    row
}

/// Also clears the products of ids, and the fields that adaptive gates added.
fn without_adaptive_fields(row: FleetRow) -> FleetRow {
    match without_errors(row) {
        FleetRow::Id(_, id) => FleetRow::Id(None, id),
        FleetRow::Seen(product, device, seen) => {
            FleetRow::Seen(product, device, Seen { offered_at: None, crashed_at: None, ..seen })
        }
        FleetRow::Attempt(release, device, attempt) => FleetRow::Attempt(
            release,
            device,
            Attempt { began_at: None, rebooted_at: None, is_deferred: false, crashes: Vec::new(), ..attempt },
        ),
        other => other, // These are as they were.
    }
}

/// Also clears the offered release, the previous release and the download flag.
fn without_offers(row: FleetRow) -> FleetRow {
    match without_adaptive_fields(row) {
        FleetRow::Seen(product, device, seen) => FleetRow::Seen(product, device, Seen { offered: None, ..seen }),
        FleetRow::Attempt(release, device, attempt) => {
            FleetRow::Attempt(release, device, Attempt { before: None, is_downloading: false, ..attempt })
        }
        other => other, // These are as they were.
    }
}

/// Clears all fields that the first format lacked.
fn as_first_written(row: FleetRow) -> Option<FleetRow> {
    Some(match without_offers(row) {
        FleetRow::Seen(product, device, seen) => FleetRow::Seen(product, device, Seen { runs: None, ..seen }),
        FleetRow::Attempt(release, device, attempt) => {
            FleetRow::Attempt(release, device, Attempt { reported_at: None, ..attempt })
        }
        FleetRow::Version(_) | FleetRow::Forgotten(..) | FleetRow::Troubles(..) => return None,
        other => other, // These are as they were.
    })
}

#[test]
fn snapshots_of_the_first_format_are_read() {
    let (fleet_state, log_time) = read(frozen("event-state-v1.bin", || records(&evidence(90))), CLUSTER).unwrap();
    assert_eq!(log_time, at(5));
    assert_eq!(fleet_state.rows().collect::<Vec<_>>(), evidence(90).rows().filter_map(as_first_written).collect::<Vec<_>>());
}

#[test]
fn snapshots_with_running_releases_are_read() {
    let records = frozen("event-state-v1-running.bin", || records(&evidence(90)));
    let decoded =
        codec::decode_snapshot(&mut records.clone().into_iter().map(Ok), CLUSTER, &mut |_| {}).map_err(|error| error.to_string());
    assert_eq!(decoded.unwrap().state.webhooks["ops"].config_version, 7);
    let (fleet_state, _) = read(records, CLUSTER).unwrap();
    assert_eq!(fleet_state.rows().collect::<Vec<_>>(), evidence(90).rows().map(without_offers).collect::<Vec<_>>());
}

#[test]
fn snapshots_with_offered_releases_are_read() {
    let mut offered = evidence(90);
    let (product, device, release) = ("os", "seen", ReleaseId::new("r2").unwrap());
    let about =
        Attribution { release, cohort: CohortId::new("stable").unwrap(), bundle: BundleId::new("b2").unwrap(), stage: Some(0) };
    let event = Event {
        event_id: "begins".to_owned(),
        product: ProductId::new(product).unwrap(),
        device: DeviceKey::new(device).unwrap(),
        release: Some(about.release.clone()),
        bundle: None,
        version: None,
        kind: EventKind::Downloading,
        at: at(10),
        code: String::new(),
        message: String::new(),
        run_minutes: 0,
        phase: None,
    };
    offered.record(&event, Some(&about), at(10));
    let (fleet_state, _) = read(frozen("event-state-v1-offered.bin", || records(&offered)), CLUSTER).unwrap();
    let rows: Vec<FleetRow> = fleet_state.rows().collect();
    assert_eq!(rows, offered.rows().map(without_adaptive_fields).collect::<Vec<_>>());
    assert!(
        rows.iter().any(|row| matches!(row, FleetRow::Attempt(_, _, attempt) if attempt.before.is_some())),
        "the sample has such a row"
    );
    assert!(
        rows.iter().any(|row| matches!(row, FleetRow::Attempt(_, _, attempt) if attempt.is_downloading)),
        "the sample has such a row"
    );
}

#[test]
fn snapshots_with_the_evidence_of_adaptive_gates_are_read() {
    let (product, device, release) =
        (ProductId::new("os").unwrap(), DeviceKey::new("d1").unwrap(), ReleaseId::new("r1").unwrap());
    let moment = |secs: i64, arrival| Moment { at: at(secs), arrival };
    let seen = Seen {
        offered: Some(release.clone()),
        offered_at: Some(at(1)),
        crashed_at: Some(at(4)),
        ..Seen::new(at(4), SeenFacts::new(std::iter::empty(), ["lab"]))
    };
    let attempt = Attempt {
        first_in: Some(0),
        attempted_in: vec![0],
        outcomes: vec![Outcome {
            ending: Ending::Failed,
            at: at(2),
            ingested: moment(2, 1),
            stage: Some(0),
            is_download_error: true,
        }],
        began_at: Some(at(2)),
        rebooted_at: Some(at(3)),
        is_deferred: true,
        crashes: vec![moment(3, 2), moment(4, 3)],
        ..Attempt::default()
    };
    let rows = [
        FleetRow::Arrivals(3),
        FleetRow::Seen(product.clone(), device.clone(), seen),
        FleetRow::Release(release.clone(), product, BundleId::new("b1").unwrap()),
        FleetRow::Attempt(release, device, attempt),
    ];
    let mut fleet_state = FleetState::new();
    rows.iter().for_each(|row| fleet_state.restore(row.clone()).unwrap());
    for records in [frozen("event-state-v1-adaptive.bin", || records(&fleet_state)), records(&fleet_state)] {
        assert_eq!(read(records, CLUSTER).unwrap().0.rows().collect::<Vec<_>>(), rows);
    }
}

#[test]
fn snapshots_with_registers_are_read() {
    let action = |id| storage::DdiAction {
        id,
        release: "r1".to_owned(),
        bundle: "b1".to_owned(),
        state: storage::DdiActionState::Downloading.into(),
        messages: vec!["half of it".to_owned()],
        ..storage::DdiAction::default()
    };
    let auto_confirm = storage::DdiAutoConfirm { initiator: "ops".to_owned(), remark: "lab".to_owned(), since_ms: 5 };
    let device = storage::DdiDevice {
        action: Some(action(2)),
        installed: Some(action(1)),
        auto_confirm: Some(auto_confirm),
        has_told: true,
        has_polled: false,
        attributes: vec![storage::Fact { name: "hw".to_owned(), value: "rev2".to_owned() }],
        ..storage::DdiDevice::default()
    };
    let holder = storage::RebootHolder { id: "m1".to_owned(), since_ms: 7 };
    let group = storage::RebootGroup { slots: 3, holders: vec![holder] };
    let mut fleet_state = evidence(9);
    for (revision, key, value) in [(3, "ddi/os/d1", device.encode_to_vec()), (4, "reboot/default", group.encode_to_vec())] {
        fleet_state.write_register(key.to_owned(), 0, Register { revision, value: value.into() });
    }
    let (read, _) = read(frozen("event-state-v1-registers.bin", || records(&fleet_state)), CLUSTER).unwrap();
    let [ddi, reboot] = ["ddi/os/d1", "reboot/default"].map(|key| Registers(&read).get(key));
    assert_eq!((ddi.0, storage::DdiDevice::decode(ddi.1)), (3, Ok(device)), "every field is still there");
    assert_eq!((reboot.0, storage::RebootGroup::decode(reboot.1)), (4, Ok(group)));
}

#[test]
fn failure_phases_and_attempts_that_were_not_undone_are_read() {
    let phase = tidegate_proto::device::v1::FailurePhase::Download.into();
    let mut entry = sample_entry();
    entry.events.iter_mut().flat_map(|taken| &mut taken.event).for_each(|event| event.phase = phase);
    let device = storage::DdiDevice {
        action: Some(storage::DdiAction { id: 2, release: "r2".to_owned(), phase, ..storage::DdiAction::default() }),
        not_undone: vec!["r2".to_owned()],
        intact_artifact: "1.0.0".to_owned(),
        ..storage::DdiDevice::default()
    };
    let stored = frozen("event-phases-v1.bin", || vec![entry.encode_to_vec(), device.encode_to_vec()]);
    assert_eq!(storage::EventLogEntry::decode(&stored[0][..]), Ok(entry));
    assert_eq!(storage::DdiDevice::decode(&stored[1][..]), Ok(device));
}

#[test]
fn what_devices_report_verbatim_is_read() {
    let report = tidegate_fleet::Report {
        version: "0.9-factory".to_owned(),
        security_epoch: Some(2),
        group: Some(5),
        updater: Some(tidegate_model::Updater::Mender),
        ..Default::default()
    };
    let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("d1").unwrap());
    let (attributes, tags, runs, offered, timing) = Default::default();
    let sighting = Sighting { product, device, attributes, tags, runs, offered, timing, report: Some(report.clone()) };
    let stored = frozen("event-state-reports-v1.bin", || {
        let mut fleet_state = FleetState::new();
        fleet_state.record_sighting(&sighting, at(1));
        records(&fleet_state)
    });
    let (fleet_state, _) = read(stored, CLUSTER).unwrap();
    assert_eq!(fleet_state.device(&sighting.product, &sighting.device).unwrap().report.as_deref(), Some(&report));

    let (mut entry, mut extension) = (codec::new_entry(at(1)), storage::EventEntryExtension::default());
    codec::add_sighting(&mut entry, &mut extension, sighting);
    let finding =
        storage::ReportedFinding { product: "os".to_owned(), cause: "DEVICES_UNHEALTHY".to_owned(), ..Default::default() };
    entry.webhooks.push(storage::WebhookState { id: "ops".to_owned(), findings: vec![finding], ..Default::default() });
    let register = storage::DdiDevice { reserved_action_id: 32_000_000, ..storage::DdiDevice::default() };
    let stored = frozen("event-entries-reports-v1.bin", || vec![entry.encode_to_vec(), register.encode_to_vec()]);
    assert_eq!(codec::decode_entry(&stored[0]).unwrap().sightings[0].report, Some(report));
    assert_eq!(storage::EventLogEntry::decode(&stored[0][..]), Ok(entry));
    assert_eq!(storage::DdiDevice::decode(&stored[1][..]), Ok(register));
}

#[test]
fn removals_and_erasures_of_the_second_format_are_read() {
    let removal = |product: &str, devices: &[&str]| storage::Removal {
        product: product.to_owned(),
        devices: devices.iter().map(ToString::to_string).collect(),
        is_whole_product: devices.is_empty(),
        seen_before_ms: None,
    };
    let mut entry = codec::new_entry(at(100));
    let expiry = storage::Removal { seen_before_ms: Some(at(50).as_millis()), ..removal("os", &["d2", "d60"]) };
    [removal("os", &["d1"]), removal("app", &[]), expiry].into_iter().for_each(|removal| codec::add_removal(&mut entry, removal));
    let (entries, records) = (frozen("event-entries-v2.bin", || vec![entry.encode_to_vec()]), Records::default());
    assert_eq!((storage::EventLogEntry::decode(&entries[0][..]).as_ref(), entry.min_reader), (Ok(&entry), 2));
    records.install(LogState { fleet_state: evidence(90), ..LogState::default() }, None);
    records.execute(1, codec::decode_entry(&entries[0]).unwrap());
    let applied = records.writer().state.clone();
    let mut stored = frozen("event-state-v2.bin", || records_of(applied.clone())).into_iter().map(Ok);
    let state = codec::decode_snapshot(&mut stored, CLUSTER, &mut |_| {}).map_err(|error| error.to_string()).unwrap().state;
    assert_eq!(
        (state.fleet_state.rows().collect::<Vec<_>>(), &state.erasures),
        (applied.fleet_state.rows().map(without_errors).collect(), &applied.erasures)
    );
    let os = ProductId::new("os").unwrap();
    let is_known = |device| state.fleet_state.last_sighting(&os, &DeviceKey::new(device).unwrap()).is_some();
    assert_eq!((["d1", "d2", "d60"].map(is_known), state.fleet_state.usage(&os).event_ids), ([false, false, true], 90));
    let is_hidden = |(product, device)| state.erasures.covers(product, device, at(100).as_millis());
    assert_eq!([("os", "d1"), ("os", "d2"), ("app", "d1")].map(is_hidden), [true, false, true]);
}

#[test]
fn the_history_of_a_device_is_read_from_a_snapshot() {
    use tidegate_fleet::{History, MetricSeries, Metrics, Sample, Skip};
    let history = History {
        last_crash_at: Some(at(3)),
        crashed_before: Some(Span::from_secs(2)),
        skipped: Some(Skip::Failed),
        has_refused: true,
        previous: ReleaseId::new("r1").ok(),
        replaced: [("kernel".to_owned(), "5".to_owned())].into(),
        ..History::default()
    };
    let (earlier_crash_at, crashed_twice_before) = (Some(at(2)), Some(Span::from_secs(5)));
    let with_two_crashes = History { earlier_crash_at, crashed_twice_before, updated_at: Some(at(1)), ..history.clone() };
    let [earlier, latest] = [2, 3].map(|value| Some(Sample { at: at(2), value }));
    let series = vec![MetricSeries { name: "load".to_owned(), before: Some(-1), earlier, next_earlier: None, latest }];
    let with_metrics = History { metrics: Metrics { since: Some(at(1)), series }, ..History::default() };
    let mut with_three_samples = with_metrics.clone();
    with_three_samples.metrics.series[0].next_earlier = Some(Sample { at: at(2), value: 4 });
    for (name, history) in [
        ("event-state-history-v1.bin", history),
        ("event-state-history-repeats-v1.bin", with_two_crashes),
        ("event-state-offer-not-begun-v1.bin", History { skipped: Some(Skip::NotBegun), ..History::default() }),
        ("event-state-offer-unfinished-v1.bin", History { skipped: Some(Skip::Unfinished), ..History::default() }),
        ("event-state-metrics-v1.bin", with_metrics),
        ("event-state-metric-trend-v1.bin", with_three_samples),
    ] {
        let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("d1").unwrap());
        let seen = FleetRow::Seen(product, device, Seen { history, ..Seen::new(at(4), SeenFacts::default()) });
        let mut state = LogState::default();
        state.fleet_state.restore(seen.clone()).unwrap();
        for stored in [frozen(name, || records_of(state.clone())), records_of(state.clone())] {
            assert!(read(stored, CLUSTER).unwrap().0.rows().any(|row| row == seen));
        }
    }
}

#[test]
fn the_last_error_and_the_code_of_an_attempt_are_read_from_a_snapshot() {
    let entry = codec::decode_entry(&sample_entry().encode_to_vec()).unwrap();
    let (event, about) = entry.events.into_iter().find(|(_, about)| about.is_some()).unwrap();
    let (code, message) = ("E_FLASH".to_owned(), "bad block".to_owned());
    let event = tidegate_fleet::Event { kind: EventKind::Failed, code, message, ..event };
    let mut state = LogState::default();
    state.fleet_state.record(&event, about.as_ref(), at(4));
    for stored in [frozen("event-state-last-error-v1.bin", || records_of(state.clone())), records_of(state.clone())] {
        let restored = read(stored, CLUSTER).unwrap().0;
        let last = restored.device(&event.product, &event.device).unwrap().history.last_error.clone().unwrap();
        assert_eq!((last.ingested_at, &last.event), (at(4), &event));
        let attempt = restored.attempt(&about.as_ref().unwrap().release, &event.device).unwrap();
        assert_eq!(attempt.error_code.as_deref(), Some("E_FLASH"));
    }
}

#[test]
fn every_combination_of_metric_samples_is_read_from_a_snapshot() {
    use tidegate_fleet::{History, MetricSeries, Metrics, Sample};
    let [first, second, latest] = [1, 2, 3].map(|value| Some(Sample { at: at(value), value }));
    for (earlier, next_earlier) in [(None, None), (first, None), (None, second), (first, second)] {
        let series = vec![MetricSeries { name: "load".to_owned(), before: None, earlier, next_earlier, latest }];
        let history = History { metrics: Metrics { since: Some(at(1)), series }, ..History::default() };
        let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("d1").unwrap());
        let seen = FleetRow::Seen(product, device, Seen { history, ..Seen::new(at(4), SeenFacts::default()) });
        let mut state = LogState::default();
        state.fleet_state.restore(seen.clone()).unwrap();
        assert!(read(records_of(state), CLUSTER).unwrap().0.rows().any(|row| row == seen));
    }
}

#[test]
fn the_checks_of_devices_are_read_from_entries_and_snapshots() {
    let (mut entry, mut extension) = (codec::new_entry(at(100)), storage::EventEntryExtension::default());
    let minute = Span::from_secs(60);
    let timings =
        [None, Some(CheckTiming { at: at(98), interval: None }), Some(CheckTiming { at: at(99), interval: Some(minute) })];
    for (number, timing) in timings.into_iter().enumerate() {
        let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new(&format!("d{number}")).unwrap());
        let sighting =
            Sighting { report: None, product, device, attributes: [].into(), tags: [].into(), runs: None, offered: None, timing };
        codec::add_sighting(&mut entry, &mut extension, sighting);
    }
    let (entries, records) =
        (frozen("event-entries-checks-v1.bin", || vec![codec::extended(&entry, &extension)]), Records::default());
    assert_eq!(storage::EventLogEntry::decode(&entries[0][..]), Ok(entry), "released builds read the rest");
    records.install(LogState::default(), None);
    records.execute(1, codec::decode_entry(&entries[0]).unwrap());
    let applied = records.writer().state.clone();
    for stored in [frozen("event-state-checks-v1.bin", || records_of(applied.clone())), records_of(applied.clone())] {
        let fleet_state = read(stored, CLUSTER).unwrap().0;
        let seen =
            fleet_state.rows().filter_map(|row| if let FleetRow::Seen(_, _, seen) = row { Some(seen.checks) } else { None });
        let checks: Vec<_> = seen.map(|checks| checks.map(|checks| (checks.last_at, checks.cadence.usual()))).collect();
        assert_eq!(checks, [None, Some((at(98), None)), Some((at(99), Some(minute)))]);
    }
}

#[test]
fn a_late_check_undoes_a_success_only_in_entries_that_older_nodes_apply_too() {
    let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("d").unwrap());
    let [old, new] = ["r0", "r1"].map(|id| ReleaseId::new(id).unwrap());
    let entry = |orders_checks| {
        let (mut entry, mut extension) = (codec::new_entry(at(101)), storage::EventEntryExtension::default());
        extension.orders_checks = orders_checks;
        let (product, device, timing) = (product.clone(), device.clone(), Some(CheckTiming { at: at(99), interval: None }));
        let sighting = Sighting {
            report: None,
            product,
            device,
            attributes: [].into(),
            tags: [].into(),
            runs: Some(old.clone()),
            offered: None,
            timing,
        };
        codec::add_sighting(&mut entry, &mut extension, sighting);
        codec::extended(&entry, &extension)
    };
    let mut success = codec::new_entry(at(100));
    let (release, cohort, bundle) = (new.to_string(), "stable".to_owned(), "b1".to_owned());
    let mut event = tidegate_proto::device::v1::InstallEvent { release: Some(release.clone()), ..Default::default() };
    (event.event_id, event.product, event.device) = ("e".to_owned(), product.to_string(), device.to_string());
    event.set_kind(tidegate_proto::device::v1::InstallEventKind::Succeeded);
    success.attributions.push(storage::Attribution { release, cohort, bundle, stage: Some(0) });
    success.events.push(storage::TakenInEvent { event: Some(event), about: 1 });
    let checks = frozen("event-entries-ordered-v1.bin", || vec![entry(false), entry(true)]);
    for (check, expected) in checks.iter().zip([&old, &new]) {
        let records = Records::default();
        records.install(LogState::default(), None);
        records.execute(1, codec::decode_entry(&success.encode_to_vec()).unwrap());
        records.execute(2, codec::decode_entry(check).unwrap());
        let fleet_state = records.writer().state.fleet_state.clone();
        let runs = fleet_state.rows().find_map(|row| if let FleetRow::Seen(_, _, seen) = row { seen.runs } else { None });
        assert_eq!(runs.as_ref(), Some(expected));
    }
}

#[test]
fn released_builds_can_read_a_snapshot_without_erasures() {
    assert_eq!(codec::decode_meta(&records(&evidence(9))[0], CLUSTER).map(|meta| meta.min_reader).ok(), Some(1));
}

#[test]
fn a_ddi_register_keeps_the_first_poll_and_a_confirmation() {
    let action = storage::DdiAction { id: 1, is_confirmed: true, ..storage::DdiAction::default() };
    let device = storage::DdiDevice { action: Some(action), has_polled: true, ..storage::DdiDevice::default() };
    let frozen = frozen("ddi-device-v1.bin", || vec![device.encode_to_vec()]);
    assert_eq!(storage::DdiDevice::decode(&frozen[0][..]), Ok(device));
}

#[test]
fn archive_blocks_contain_new_events_unchanged() {
    use super::batch::status::{COUNTED, DUPLICATE, NOT_ATTRIBUTED};
    let statuses = [COUNTED, DUPLICATE, NOT_ATTRIBUTED, COUNTED, DUPLICATE, COUNTED, COUNTED, COUNTED, DUPLICATE];
    let made = blocks::block_of(sample_entry().encode_to_vec().into(), &statuses, 41, at(7)).unwrap();
    assert_eq!((made.first, made.end(), made.at_ms), (41, 47, at(7).as_millis()));
    let frozen = frozen("event-blocks-v1.bin", || vec![made.body.to_vec()]);
    assert_eq!(frozen, [made.body.to_vec()], "this build writes other bytes");
    let block = storage::EventBlock::decode(&frozen[0][..]).unwrap();
    let sent = sample_entry().events.into_iter().zip(statuses).filter(|(_, answer)| *answer != DUPLICATE);
    assert_eq!(block.events, sent.filter_map(|(taken_in, _)| taken_in.event).collect::<Vec<_>>());
    assert_eq!(blocks::block_in(&block), Some(made), "nodes send one another what they keep");
    assert!(blocks::block_of(sample_entry().encode_to_vec().into(), &[DUPLICATE; 9], 41, at(7)).is_none());
}
