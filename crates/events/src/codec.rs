//! Encodes and decodes the entries and snapshots of the event log. Unreadable data is an error, and is never skipped.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use prost::Message as _;
use tidegate_consensus::{Frozen, InstallError};
use tidegate_fleet::Register;
use tidegate_fleet::rows::{FleetRow, Reports};
use tidegate_fleet::tables::{Seen, SeenFacts};
use tidegate_fleet::{Attribution, CheckTiming, CrashStats, Event, Finished, Sighting, VersionChange};
use tidegate_model::{BundleId, CohortId, DeviceKey, Outcomes, ProductId, ReleaseId, Span, Timestamp};
use tidegate_proto::storage::v1 as storage;
use tidegate_proto::storage::v1::event_state_record::Kind;

use crate::convert::read_event;
use crate::field_codec::{
    attempt_in, attempt_out, checks_in, checks_out, describe, device_checks, history_in, history_out, moment_in, moment_out,
    release_in, release_out, report_in, report_out,
};
use crate::limits::IDS_PER_RECORD;
use crate::log_state::LogState;

/// The newest format that this build reads.
const FORMAT: u32 = 2;
/// The format of entries without removals. Its readers can also read a state without erasures.
const FIRST_FORMAT: u32 = 1;

/// The format of a snapshot that refers to the fleet store.
const REFERENCE_FORMAT: u32 = 3;
/// The format of a state that contains the files of a fleet store.
const STORE_COPY_FORMAT: u32 = 4;

/// A decoded entry.
pub(crate) struct Entry {
    pub(crate) at: Timestamp,
    pub(crate) events: Vec<(Event, Option<Attribution>)>,
    pub(crate) sightings: Vec<Sighting>,
    pub(crate) orders_checks: bool,
    pub(crate) clearances: Vec<(ProductId, DeviceKey, BundleId)>,
    pub(crate) finished: Vec<Finished>,
    pub(crate) webhooks: Vec<storage::WebhookState>,
    pub(crate) registers: Vec<storage::RegisterWrite>,
    pub(crate) removals: Vec<Removal>,
}

pub(crate) enum Removal {
    Expired { product: ProductId, devices: Vec<DeviceKey>, seen_before: Timestamp },
    Devices { product: ProductId, devices: Vec<DeviceKey> },
    Product(ProductId),
}

/// An empty entry.
pub(crate) fn new_entry(at: Timestamp) -> storage::EventLogEntry {
    storage::EventLogEntry {
        format: FIRST_FORMAT,
        min_reader: FIRST_FORMAT,
        proposed_at_ms: at.as_millis(),
        ..storage::EventLogEntry::default()
    }
}

/// Adds a removal, which older builds must not skip.
pub(crate) fn add_removal(entry: &mut storage::EventLogEntry, removal: storage::Removal) {
    (entry.format, entry.min_reader) = (FORMAT, FORMAT);
    entry.removals.push(removal);
}

/// Encodes a released message, followed by its further fields.
pub(crate) fn extended(message: &impl prost::Message, extension: &impl prost::Message) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(message.encoded_len() + extension.encoded_len());
    message.encode(&mut bytes).and_then(|()| extension.encode(&mut bytes)).expect("a vector has room");
    bytes
}

fn removal_in(removal: &storage::Removal) -> Result<Removal, String> {
    let product = ProductId::new(&removal.product).map_err(describe)?;
    let devices = removal.devices.iter().map(|device| device_in(device)).collect::<Result<_, String>>()?;
    Ok(match removal.seen_before_ms.map(Timestamp::from_millis) {
        _ if removal.is_whole_product => Removal::Product(product),
        Some(seen_before) => Removal::Expired { product, devices, seen_before },
        None => Removal::Devices { product, devices },
    })
}

fn check_format(format: u32, min_reader: u32) -> Result<(), String> {
    if format == 0 || min_reader > FORMAT {
        return Err(format!("format {format} requires reader version {min_reader}, but this build has {FORMAT}"));
    }
    Ok(())
}

pub(crate) fn decode_entry(payload: &[u8]) -> Result<Entry, String> {
    let entry = storage::EventLogEntry::decode(payload).map_err(|error| error.to_string())?;
    check_format(entry.format, entry.min_reader)?;
    let at = Timestamp::from_millis(entry.proposed_at_ms);
    let extension = storage::EventEntryExtension::decode(payload).map_err(|error| error.to_string())?;
    let timings = extension.checks.iter().map(timing_in).chain(std::iter::repeat(None));
    let attributions = entry.attributions.into_iter().map(attribution_in).collect::<Result<Vec<_>, String>>()?;
    let event = |stored: storage::TakenInEvent| {
        let event = read_event(stored.event.ok_or("an event is missing")?, at).map_err(describe)?;
        let about = match usize::try_from(stored.about).unwrap_or(usize::MAX).checked_sub(1) {
            None => None,
            Some(number) => Some(attributions.get(number).cloned().ok_or("an attribution is missing")?),
        };
        Ok((event, about))
    };
    Ok(Entry {
        at,
        events: entry.events.into_iter().map(event).collect::<Result<_, String>>()?,
        sightings: entry.sightings.into_iter().zip(timings).map(sighting_in).collect::<Result<_, String>>()?,
        orders_checks: extension.orders_checks,
        clearances: entry.clearances.iter().map(clearance_in).collect::<Result<_, String>>()?,
        finished: entry.finished.iter().map(finished_in).collect::<Result<_, String>>()?,
        webhooks: entry.webhooks,
        registers: entry.registers,
        removals: entry.removals.iter().map(removal_in).collect::<Result<_, String>>()?,
    })
}

pub(crate) fn attribution_out(about: &Attribution) -> storage::Attribution {
    let Attribution { release, cohort, bundle, stage } = about;
    storage::Attribution { release: release.to_string(), cohort: cohort.to_string(), bundle: bundle.to_string(), stage: *stage }
}

fn attribution_in(about: storage::Attribution) -> Result<Attribution, String> {
    Ok(Attribution {
        release: ReleaseId::new(&about.release).map_err(describe)?,
        cohort: CohortId::new(&about.cohort).map_err(describe)?,
        bundle: BundleId::new(&about.bundle).map_err(describe)?,
        stage: about.stage,
    })
}

/// Adds a sighting to an entry and its extension.
pub(crate) fn add_sighting(entry: &mut storage::EventLogEntry, extension: &mut storage::EventEntryExtension, sighting: Sighting) {
    let (at, interval) = sighting.timing.map(|check| (check.at, check.interval)).unzip();
    extension.checks.push(device_checks(at, interval.flatten(), 0));
    entry.sightings.push(sighting_out(sighting));
}

fn timing_in(check: &storage::DeviceChecks) -> Option<CheckTiming> {
    Some(CheckTiming { at: Timestamp::from_millis(check.at_ms?), interval: check.interval_ms.map(Span::from_millis) })
}

fn sighting_out(sighting: Sighting) -> storage::SeenDevice {
    storage::SeenDevice {
        product: sighting.product.to_string(),
        device: sighting.device.to_string(),
        attributes: sighting.attributes.into_iter().map(|(name, value)| storage::Fact { name, value }).collect(),
        tags: sighting.tags.into_iter().collect(),
        report: sighting.report.map(|report| report_out(&report, false)),
        runs: release_out(sighting.runs.as_ref()),
        offered: release_out(sighting.offered.as_ref()),
        ..storage::SeenDevice::default()
    }
}

fn sighting_in((seen, timing): (storage::SeenDevice, Option<CheckTiming>)) -> Result<Sighting, String> {
    Ok(Sighting {
        product: ProductId::new(&seen.product).map_err(describe)?,
        device: device_in(&seen.device)?,
        attributes: seen.attributes.into_iter().map(|fact| (fact.name, fact.value)).collect(),
        tags: seen.tags.into_iter().collect(),
        report: seen.report.map(report_in),
        runs: release_in(&seen.runs)?,
        offered: release_in(&seen.offered)?,
        timing,
    })
}

fn clearance_in(clearance: &storage::Clearance) -> Result<(ProductId, DeviceKey, BundleId), String> {
    Ok((
        ProductId::new(&clearance.product).map_err(describe)?,
        DeviceKey::new(&clearance.device).map_err(describe)?,
        BundleId::new(&clearance.bundle).map_err(describe)?,
    ))
}

pub(crate) fn finished_out(finished: &Finished) -> storage::FinishedRelease {
    storage::FinishedRelease { release: finished.release.to_string(), is_deleted: finished.is_deleted }
}

fn finished_in(finished: &storage::FinishedRelease) -> Result<Finished, String> {
    Ok(Finished { release: ReleaseId::new(&finished.release).map_err(describe)?, is_deleted: finished.is_deleted })
}

/// The state of the event log at one index. It shares its memory with the live state.
pub(crate) struct FrozenEvents {
    pub(crate) state: LogState,
    pub(crate) cluster_id: u128,
    pub(crate) epoch: u64,
}

impl Frozen for FrozenEvents {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let mut write = |kind: Kind, extension: storage::EventStateExtension| {
            sink(&extended(&storage::EventStateRecord { kind: Some(kind) }, &extension))
        };
        let LogState { fleet_state, webhooks, erasures, .. } = &self.state;
        let mut rows = fleet_state.rows().peekable();
        while let Some(row) = rows.next() {
            let FleetRow::Id(product, first) = row else {
                let mut extension = storage::EventStateExtension::default();
                if let FleetRow::Seen(_, _, seen) = &row {
                    (extension.checks, extension.history) = (seen.checks.map(checks_out), history_out(&seen.history));
                }
                write(self.row_out(row), extension)?;
                continue;
            };
            let mut ids = first.to_vec();
            while ids.len() < IDS_PER_RECORD * first.len()
                && let Some(FleetRow::Id(_, id)) = rows.next_if(|row| matches!(row, FleetRow::Id(of, _) if *of == product))
            {
                ids.extend_from_slice(&id);
            }
            write(ids_out(product.as_ref(), ids, false), Default::default())?;
        }
        if !fleet_state.is_intact() {
            return Err(io::Error::other("cannot read the fleet store"));
        }
        webhooks.values().try_for_each(|state| write(Kind::Webhook(state.clone()), Default::default()))?;
        erasures.rows().try_for_each(|erasure| write(Kind::Erasure(erasure), Default::default()))
    }
}

fn ids_out(product: Option<&ProductId>, ids: Vec<u8>, was_deleted: bool) -> Kind {
    Kind::Ids(storage::EventIds { ids: ids.into(), product: product.map(ProductId::to_string).unwrap_or_default(), was_deleted })
}

impl FrozenEvents {
    fn row_out(&self, row: FleetRow) -> Kind {
        match row {
            FleetRow::Arrivals(arrivals) => Kind::Meta(storage::EventStateMeta {
                log_time_ms: self.state.log_time.as_millis(),
                arrivals,
                erasures: self.state.erasures.generation,
                min_reader: if self.state.erasures.generation > 0 { FORMAT } else { FIRST_FORMAT },
                ..new_meta(self.cluster_id, self.epoch)
            }),
            FleetRow::Id(product, id) => ids_out(product.as_ref(), id.to_vec(), false),
            FleetRow::DeletedIds(product) => ids_out(Some(&product), Vec::new(), true),
            FleetRow::Register(key, Register { revision, value }) => {
                Kind::Register(storage::Register { key, revision, value: Bytes::from_owner(value) })
            }
            FleetRow::Seen(product, device, seen) => Kind::Seen(seen_out(&product, &device, &seen)),
            FleetRow::RollBack(product, bundle, device) => Kind::RollBack(storage::RollBack {
                product: product.to_string(),
                bundle: bundle.to_string(),
                device: device.to_string(),
            }),
            FleetRow::Release(release, product, bundle) => Kind::Release(storage::AttemptedRelease {
                release: release.to_string(),
                product: product.to_string(),
                bundle: bundle.to_string(),
            }),
            FleetRow::Code(release, code, reports) => Kind::Code(code_out(&release, code, reports)),
            FleetRow::Attempt(release, device, attempt) => Kind::Attempt(storage::Attempt {
                release: release.to_string(),
                device: device.to_string(),
                ..attempt_out(attempt)
            }),
            FleetRow::Troubles(release, troubles) => {
                let (hours, millionths) = troubles.hours.into_iter().unzip();
                Kind::Troubles(storage::ReleaseTroubles {
                    release: release.to_string(),
                    crashes: troubles.crashes,
                    restarts: troubles.restarts,
                    run_minutes: troubles.run_minutes,
                    compared: troubles.compared,
                    hours,
                    millionths,
                })
            }
            FleetRow::Forgotten(release, stage, counted) => Kind::Forgotten(storage::ForgottenAttempts {
                release: release.to_string(),
                stage,
                attempted: counted.attempted,
                succeeded: counted.succeeded,
                failed: counted.failed,
                rolled_back: counted.rolled_back,
                running: counted.running,
            }),
            FleetRow::Version(change) => Kind::Version(storage::VersionDevices {
                product: change.product.to_string(),
                release: release_out(change.runs.as_ref()),
                hour: change.hour,
                devices: change.devices,
            }),
        }
    }
}

/// Decodes what [`FrozenEvents`] wrote. Rejects snapshots of other clusters. `flush` is called after each record, and may move the
/// rows to disk.
pub(crate) fn decode_snapshot(
    records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>,
    cluster_id: u128,
    flush: &mut dyn FnMut(&mut LogState),
) -> Result<FrozenEvents, InstallError> {
    let (mut state, mut epoch) = (LogState::default(), None);
    for (number, record) in (0_u64..).zip(records) {
        let record = record.map_err(InstallError::Read)?;
        let invalid = |reason: String| InstallError::Record { number, reason };
        let extension = storage::EventStateExtension::decode(&record[..]).map_err(|error| invalid(error.to_string()))?;
        let record = storage::EventStateRecord::decode(&record[..]).map_err(|error| invalid(error.to_string()))?;
        let kind = record.kind.ok_or_else(|| invalid("record of a kind that this build does not know".to_owned()))?;
        if let Kind::Meta(meta) = &kind {
            state.log_time = meta_in(meta, cluster_id).map_err(invalid)?;
            (state.erasures.generation, epoch) = (meta.erasures, Some(meta.epoch));
        } else if epoch.is_none() {
            return Err(invalid("no meta record came before it".to_owned()));
        }
        match kind {
            Kind::Webhook(webhook) => drop(state.webhooks.insert(webhook.id.clone(), webhook)),
            Kind::Erasure(erasure) => state.erasures.restore(&erasure).map_err(invalid)?,
            evidence => rows_in(evidence, extension)
                .and_then(|rows| rows.into_iter().try_for_each(|row| state.fleet_state.restore(row)))
                .map_err(invalid)?,
        }
        flush(&mut state);
    }
    let epoch = epoch.ok_or_else(|| InstallError::State { reason: "there is no meta record".to_owned() })?;
    Ok(FrozenEvents { state, cluster_id, epoch })
}

/// Decodes the first record of a state. Rejects other clusters and newer formats.
pub(crate) fn decode_meta(record: &[u8], cluster_id: u128) -> Result<storage::EventStateMeta, InstallError> {
    let invalid = |reason: String| InstallError::Record { number: 0, reason };
    let record = storage::EventStateRecord::decode(record).map_err(|error| invalid(error.to_string()))?;
    let Some(Kind::Meta(meta)) = record.kind else { return Err(invalid("it is not a meta record".to_owned())) };
    meta_in(&meta, cluster_id).map_err(invalid)?;
    Ok(meta)
}

/// The only record of a snapshot that stands for any fleet store with the entries before `next_index`.
pub(crate) fn encode_reference(cluster_id: u128, epoch: u64, next_index: u64) -> Vec<u8> {
    let meta = storage::EventStateMeta { format: REFERENCE_FORMAT, min_reader: REFERENCE_FORMAT, ..new_meta(cluster_id, epoch) };
    let mut extension = storage::EventStateExtension::default();
    extension.store_next_index = next_index;
    extended(&storage::EventStateRecord { kind: Some(Kind::Meta(meta)) }, &extension)
}

/// The index of such a record; `None` for the first record of any other snapshot.
pub(crate) fn decode_reference(record: &[u8], cluster_id: u128) -> Result<Option<u64>, InstallError> {
    let invalid = |reason: String| InstallError::Record { number: 0, reason };
    let extension = storage::EventStateExtension::decode(record).map_err(|error| invalid(error.to_string()))?;
    match storage::EventStateRecord::decode(record).map_err(|error| invalid(error.to_string()))?.kind {
        Some(Kind::Meta(meta)) if meta.min_reader == REFERENCE_FORMAT => {
            meta_in(&storage::EventStateMeta { min_reader: FORMAT, ..meta }, cluster_id).map_err(invalid)?;
            Ok(Some(extension.store_next_index))
        }
        _ => Ok(None),
    }
}

/// The first record of a [copy of a fleet store](crate::store_copy). Released CLIs read it to verify a backup, so it must not require a
/// newer reader. No released node gets further, because none supports the cluster version.
pub(crate) fn encode_store_copy(cluster_id: u128, epoch: u64) -> Vec<u8> {
    encode_meta(storage::EventStateMeta { format: STORE_COPY_FORMAT, min_reader: FORMAT, ..new_meta(cluster_id, epoch) })
}

/// Whether this is such a record.
pub(crate) fn is_store_copy(record: &[u8], cluster_id: u128) -> bool {
    decode_meta(record, cluster_id).is_ok_and(|meta| meta.format == STORE_COPY_FORMAT)
}

pub(crate) fn encode_meta(meta: storage::EventStateMeta) -> Vec<u8> {
    storage::EventStateRecord { kind: Some(Kind::Meta(meta)) }.encode_to_vec()
}

/// The meta record of an empty state.
pub(crate) fn new_meta(cluster_id: u128, epoch: u64) -> storage::EventStateMeta {
    let cluster_id = Bytes::copy_from_slice(&cluster_id.to_be_bytes());
    storage::EventStateMeta { format: FORMAT, min_reader: FIRST_FORMAT, cluster_id, epoch, ..storage::EventStateMeta::default() }
}

fn meta_in(meta: &storage::EventStateMeta, cluster_id: u128) -> Result<Timestamp, String> {
    check_format(meta.format, meta.min_reader)?;
    if meta.cluster_id[..] != cluster_id.to_be_bytes() {
        return Err("state of another cluster".to_owned());
    }
    Ok(Timestamp::from_millis(meta.log_time_ms))
}

fn rows_in(kind: Kind, extension: storage::EventStateExtension) -> Result<Vec<FleetRow>, String> {
    Ok(vec![match kind {
        // These are not part of the evidence.
        Kind::Webhook(_) | Kind::Erasure(_) => return Ok(Vec::new()),
        Kind::Register(row) => FleetRow::Register(row.key, Register { revision: row.revision, value: row.value[..].into() }),
        Kind::Ids(ids) if ids.was_deleted => FleetRow::DeletedIds(ProductId::new(&ids.product).map_err(describe)?),
        Kind::Meta(meta) => FleetRow::Arrivals(meta.arrivals),
        Kind::Ids(ids) => {
            let (chunks, rest) = ids.ids.as_chunks::<16>();
            if !rest.is_empty() {
                return Err(format!("ids of {} bytes must have 16 bytes each", ids.ids.len()));
            }
            let product =
                Some(&ids.product[..]).filter(|name| !name.is_empty()).map(ProductId::new).transpose().map_err(describe)?;
            return Ok(chunks.iter().map(|id| FleetRow::Id(product.clone(), *id)).collect());
        }
        Kind::Seen(seen) => seen_in(&seen, extension)?,
        Kind::RollBack(row) => {
            let product = ProductId::new(&row.product).map_err(describe)?;
            FleetRow::RollBack(product, BundleId::new(&row.bundle).map_err(describe)?, device_in(&row.device)?)
        }
        Kind::Release(row) => {
            let release = ReleaseId::new(&row.release).map_err(describe)?;
            let product = ProductId::new(&row.product).map_err(describe)?;
            FleetRow::Release(release, product, BundleId::new(&row.bundle).map_err(describe)?)
        }
        Kind::Code(code) => code_in(code)?,
        Kind::Attempt(attempt) => {
            let (release, device) = (ReleaseId::new(&attempt.release).map_err(describe)?, device_in(&attempt.device)?);
            FleetRow::Attempt(release, device, attempt_in(attempt)?)
        }
        Kind::Troubles(row) => {
            if row.hours.len() != row.millionths.len() {
                return Err(format!("found {} hours but {} values", row.hours.len(), row.millionths.len()));
            }
            let release = ReleaseId::new(&row.release).map_err(describe)?;
            let storage::ReleaseTroubles { crashes, restarts, run_minutes, compared, hours, millionths, .. } = row;
            let hours = hours.into_iter().zip(millionths).collect();
            FleetRow::Troubles(release, CrashStats { crashes, restarts, run_minutes, compared, hours })
        }
        Kind::Forgotten(forgotten) => {
            let counted = Outcomes {
                attempted: forgotten.attempted,
                succeeded: forgotten.succeeded,
                failed: forgotten.failed,
                rolled_back: forgotten.rolled_back,
                running: forgotten.running,
                silent: 0,
            };
            FleetRow::Forgotten(ReleaseId::new(&forgotten.release).map_err(describe)?, forgotten.stage, counted)
        }
        Kind::Version(version) => FleetRow::Version(VersionChange {
            product: ProductId::new(&version.product).map_err(describe)?,
            runs: release_in(&version.release)?,
            hour: version.hour,
            devices: version.devices,
        }),
    }])
}

fn device_in(device: &str) -> Result<DeviceKey, String> {
    DeviceKey::new(device).map_err(describe)
}

fn seen_out(product: &ProductId, device: &DeviceKey, seen: &Seen) -> storage::SeenDevice {
    let attributes =
        seen.facts.attributes().map(|(name, value)| storage::Fact { name: name.to_owned(), value: value.to_owned() });
    storage::SeenDevice {
        product: product.to_string(),
        device: device.to_string(),
        at_ms: seen.at.as_millis(),
        attributes: attributes.collect(),
        tags: seen.facts.tags().map(str::to_owned).collect(),
        report: seen.report.as_ref().map(|report| report_out(report, seen.is_report_outdated)),
        runs: release_out(seen.runs.as_ref()),
        offered: release_out(seen.offered.as_ref()),
        offered_at_ms: seen.offered_at.map(Timestamp::as_millis),
        crashed_at_ms: seen.crashed_at.map(Timestamp::as_millis),
    }
}

fn seen_in(stored: &storage::SeenDevice, extension: storage::EventStateExtension) -> Result<FleetRow, String> {
    let (product, device) = (ProductId::new(&stored.product).map_err(describe)?, device_in(&stored.device)?);
    let attributes = stored.attributes.iter().map(|fact| (fact.name.as_str(), fact.value.as_str()));
    let facts = SeenFacts::new(attributes, BTreeSet::from_iter(stored.tags.iter().map(String::as_str)));
    let seen = Seen {
        report: stored.report.clone().map(|report| report_in(report).into()),
        is_report_outdated: stored.report.as_ref().is_some_and(|report| report.is_outdated),
        runs: release_in(&stored.runs)?,
        offered: release_in(&stored.offered)?,
        offered_at: stored.offered_at_ms.map(Timestamp::from_millis),
        crashed_at: stored.crashed_at_ms.map(Timestamp::from_millis),
        checks: extension.checks.and_then(checks_in),
        history: history_in(extension.history),
        ..Seen::new(Timestamp::from_millis(stored.at_ms), facts)
    };
    Ok(FleetRow::Seen(product, device, seen))
}

fn code_out(release: &ReleaseId, code: String, reports: Reports) -> storage::FailureCode {
    let reporters = reports
        .reporters
        .into_iter()
        .map(|(stage, devices)| storage::Reporters { stage, devices: devices.iter().map(DeviceKey::to_string).collect() });
    storage::FailureCode {
        release: release.to_string(),
        code,
        count: reports.count,
        first: moment_out(reports.first),
        reporters: reporters.collect(),
    }
}

fn code_in(code: storage::FailureCode) -> Result<FleetRow, String> {
    let release = ReleaseId::new(&code.release).map_err(describe)?;
    let mut reports = Reports { count: code.count, first: moment_in(code.first)?, reporters: imbl::OrdMap::new() };
    for row in code.reporters {
        let devices = row.devices.iter().map(|device| device_in(device)).collect::<Result<_, String>>()?;
        reports.reporters.insert(row.stage, devices);
    }
    Ok(FleetRow::Code(release, code.code, reports))
}
