//! Converts between protobuf messages and evidence. A malformed event fails its batch; a malformed sighting is dropped.

use tidegate_controller::{CellProgress, Finding, Progress, StageProgress};
use tidegate_fleet::Report;
use tidegate_fleet::{CheckTiming, Event, EventKind, FailurePhase, ReleaseFinder, ReportedRelease, Sighting};
use tidegate_gateway::event_rules;
use tidegate_model::{BundleId, Catalog, DeviceKey, Invalid, ProductId, ReleaseId, Span, Timestamp, Updater};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1 as device;
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::storage::v1::DiscardedReports;
use tidegate_replica::{RequestError, Result};

use crate::limits::CHECK_TIME_AHEAD_MAX;

/// A sighting with the decision time of its check, if that is known and the check named the installed software.
pub(crate) struct TimedSighting {
    pub(crate) sighting: Sighting,
    pub(crate) checked_at: Option<Timestamp>,
    /// Whether the device's last checks all differed.
    pub(crate) keeps_changing: bool,
}

/// Validates and converts events ingested at `at`. The error has the index of the first malformed one.
pub(crate) fn events_in(events: Vec<device::InstallEvent>, at: Timestamp) -> Result<Vec<Event>> {
    event_rules::check(&events)?;
    events.into_iter().map(|event| read_event(event, at).map_err(RequestError::from)).collect()
}

/// Converts an event without checking the ingest limits, which may have been different when it entered the log.
pub fn read_event(event: device::InstallEvent, at: Timestamp) -> Result<Event, Invalid> {
    let invalid = |field: &'static str| move |invalid: Invalid| invalid.at(field);
    let no_kind = |kind: i32| Invalid::new("kind", kind.to_string(), "must be a kind of event");
    Ok(Event {
        product: ProductId::new(&event.product).map_err(invalid("product"))?,
        device: DeviceKey::new(&event.device).map_err(invalid("device"))?,
        release: event.release.as_deref().map(ReleaseId::new).transpose().map_err(invalid("release"))?,
        bundle: event.bundle.as_deref().map(BundleId::new).transpose().map_err(invalid("bundle"))?,
        kind: kind_in(event.kind).ok_or_else(|| no_kind(event.kind))?,
        phase: phase_in(event.phase()),
        at: event.at_ms.map_or(at, Timestamp::from_millis),
        event_id: event.event_id,
        version: event.version,
        code: event.code,
        message: event.message,
        run_minutes: event.run_minutes,
    })
}

/// The inverse of [`read_event`].
pub fn write_event(event: Event) -> device::InstallEvent {
    device::InstallEvent {
        event_id: event.event_id,
        product: event.product.to_string(),
        device: event.device.to_string(),
        release: event.release.map(|release| release.to_string()),
        bundle: event.bundle.map(|bundle| bundle.to_string()),
        version: event.version,
        kind: kind_out(event.kind).into(),
        phase: phase_out(event.phase).into(),
        at_ms: Some(event.at.as_millis()),
        code: event.code,
        message: event.message,
        run_minutes: event.run_minutes,
    }
}

const PHASES: [(device::FailurePhase, FailurePhase); 5] = [
    (device::FailurePhase::Download, FailurePhase::Download),
    (device::FailurePhase::Verify, FailurePhase::Verify),
    (device::FailurePhase::Install, FailurePhase::Install),
    (device::FailurePhase::Boot, FailurePhase::Boot),
    (device::FailurePhase::Health, FailurePhase::Health),
];

fn phase_in(phase: device::FailurePhase) -> Option<FailurePhase> {
    PHASES.into_iter().find_map(|(wire, own)| (wire == phase).then_some(own))
}

fn phase_out(phase: Option<FailurePhase>) -> device::FailurePhase {
    PHASES.into_iter().find_map(|(wire, own)| (Some(own) == phase).then_some(wire)).unwrap_or_default()
}

fn kind_out(kind: EventKind) -> device::InstallEventKind {
    match kind {
        EventKind::Offered => device::InstallEventKind::Offered,
        EventKind::Downloading => device::InstallEventKind::Downloading,
        EventKind::Installing => device::InstallEventKind::Installing,
        EventKind::Rebooting => device::InstallEventKind::Rebooting,
        EventKind::Succeeded => device::InstallEventKind::Succeeded,
        EventKind::Failed => device::InstallEventKind::Failed,
        EventKind::RolledBackLocally => device::InstallEventKind::RolledBackLocally,
        EventKind::Deferred => device::InstallEventKind::Deferred,
        EventKind::Running => device::InstallEventKind::Running,
        EventKind::Crashed => device::InstallEventKind::Crashed,
        EventKind::Restarted => device::InstallEventKind::Restarted,
    }
}

fn kind_in(kind: i32) -> Option<EventKind> {
    EventKind::ALL.into_iter().find(|known| i32::from(kind_out(*known)) == kind)
}

/// Converts sightings ingested at `at`, dropping those with invalid ids.
pub(crate) fn sightings_in(sightings: Vec<wire::Sighting>, catalog: &Catalog, at: Timestamp) -> Vec<TimedSighting> {
    let mut reader = SightingReader::new(catalog, at);
    sightings.into_iter().filter_map(|sighting| reader.read(sighting)).collect()
}

/// Converts the sightings of one batch.
pub(crate) struct SightingReader<'a> {
    at: Timestamp,
    releases: ReleaseFinder<'a>,
}

impl<'a> SightingReader<'a> {
    pub(crate) fn new(catalog: &'a Catalog, at: Timestamp) -> Self {
        Self { at, releases: ReleaseFinder::new(catalog) }
    }

    /// `None` if an id is invalid.
    pub(crate) fn read(&mut self, sighting: wire::Sighting) -> Option<TimedSighting> {
        let product = ProductId::new(&sighting.product).ok()?;
        let (release, bundle, version) = (&sighting.release, &sighting.bundle, &sighting.version);
        let reported = ReportedRelease { release, bundle, version };
        let names_software = [release, bundle, version].iter().any(|name| !name.is_empty());
        let (checked_at, interval) =
            (check_time(sighting.checked_at_ms, self.at), sighting.check_interval_ms.map(Span::from_millis));
        let keeps_changing = sighting.keeps_changing;
        let mut sighting = Sighting {
            product,
            device: DeviceKey::new(&sighting.device).ok()?,
            attributes: sighting.attributes,
            tags: sighting.tags.into_iter().collect(),
            report: Some(Report {
                security_epoch: sighting.security_epoch,
                group: sighting.group.and_then(|group| group.try_into().ok()),
                updater: Updater::parse(&sighting.protocol),
                ..Report::default()
            }),
            runs: None,
            offered: ReleaseId::new(&sighting.offered).ok(),
            timing: checked_at.map(|at| CheckTiming { at, interval }),
        };
        let checked_at = checked_at.filter(|_| names_software);
        self.releases.resolve(reported, &mut sighting);
        Some(TimedSighting { sighting, checked_at, keeps_changing })
    }
}

/// Until its first probe, a sender decides by its own clock. A time from a fast clock would make an old check look like a rollback.
fn check_time(checked_at_ms: Option<i64>, at: Timestamp) -> Option<Timestamp> {
    let checked_at = Timestamp::from_millis(checked_at_ms?);
    (checked_at <= at.plus(CHECK_TIME_AHEAD_MAX)).then_some(checked_at.min(at))
}

pub(crate) fn progress_out(progress: &Progress, discarded: &DiscardedReports, node: u64) -> admin::RolloutProgress {
    admin::RolloutProgress {
        counts: Some(progress.counts.into()),
        verdict: progress.verdict.map_or_else(String::new, |verdict| verdict.to_string()),
        cells: progress.cells.iter().map(cell_out).collect(),
        known: progress.known,
        admitted: progress.admitted as u64,
        new_codes: progress.new_codes.iter().cloned().collect(),
        waits: progress.waits.clone(),
        next_at_ms: progress.next_at.map(Timestamp::as_millis),
        node: node.to_string(),
        stages: progress.stages.iter().map(stage_out).collect(),
        crashes: progress.crash_stats.crashes,
        restarts: progress.crash_stats.restarts,
        run_minutes: progress.crash_stats.run_minutes,
        discarded_unauthenticated: discarded.unauthenticated,
        discarded_decommissioned: discarded.decommissioned,
        held: progress.held.as_ref().map(Into::into),
        findings: progress.findings.iter().map(finding_out).collect(),
    }
}

fn finding_out((domain, Finding { test, slice, reading }): &(Option<String>, Finding)) -> admin::GateFinding {
    let (counted, devices) = reading.counted.unzip();
    admin::GateFinding {
        test: test.as_str().to_owned(),
        slice: slice.clone(),
        domain: domain.clone(),
        counted,
        devices,
        limit: reading.limit.to_string(),
        verdict: reading.verdict.as_str().to_owned(),
    }
}

fn stage_out(stage: &StageProgress) -> admin::StageProgress {
    admin::StageProgress {
        name: stage.name.clone(),
        counts: Some(stage.outcomes.into()),
        excluded_ppm: stage.excluded_percent.map(|percent| (percent * 1e4).round() as u32),
    }
}

fn cell_out(cell: &CellProgress) -> admin::CellProgress {
    admin::CellProgress {
        domain: cell.domain.clone(),
        state: cell.state.as_str().to_owned(),
        counts: Some(cell.counts.into()),
        verdict: cell.verdict.map_or_else(String::new, |verdict| verdict.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_never_dated_after_its_ingestion() {
        let at = Timestamp::from_millis(10_000);
        for (sent, expected) in [(None, None), (Some(9_000), Some(9_000)), (Some(10_050), Some(10_000)), (Some(i64::MAX), None)] {
            assert_eq!(check_time(sent, at).map(Timestamp::as_millis), expected, "{sent:?}");
        }
    }

    #[test]
    fn a_check_that_names_no_software_cannot_imply_a_rollback() {
        let check = |version: &str| wire::Sighting {
            product: "os".to_owned(),
            device: "d1".to_owned(),
            version: version.to_owned(),
            checked_at_ms: Some(1_000),
            ..wire::Sighting::default()
        };
        let converted = sightings_in(vec![check("0.9"), check("")], &Catalog::default(), Timestamp::from_secs(2));
        assert_eq!(converted.iter().map(|timed| timed.checked_at).collect::<Vec<_>>(), [Some(Timestamp::from_secs(1)), None]);
    }
}
