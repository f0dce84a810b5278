//! Encodes and decodes the parts of devices and attempts that the event log and the fleet store have in common.

use std::sync::Arc;

use tidegate_fleet::Report;
use tidegate_fleet::rows::{Attempt, Moment, Outcome};
use tidegate_fleet::{Checks, Ending};
use tidegate_fleet::{History, LastError, MetricSeries, Metrics, Sample, Skip};
use tidegate_model::cadence::Cadence;
use tidegate_model::{Invalid, ReleaseId, Span, Timestamp, Updater};
use tidegate_proto::device::v1::InstallEventKind;
use tidegate_proto::storage::v1 as storage;

use crate::convert::{read_event, write_event};

pub(crate) fn report_out(report: &Report, is_outdated: bool) -> storage::DeviceReport {
    let Report { release, bundle, version, security_epoch, group, updater } = report.clone();
    let protocol = updater.map(|it| it.as_str().to_owned()).unwrap_or_default();
    storage::DeviceReport { release, bundle, version, protocol, security_epoch, group: group.map(u32::from), is_outdated }
}

pub(crate) fn report_in(stored: storage::DeviceReport) -> Report {
    let storage::DeviceReport { release, bundle, version, protocol, security_epoch, group, is_outdated: _ } = stored;
    Report {
        release,
        bundle,
        version,
        security_epoch,
        group: group.and_then(|it| it.try_into().ok()),
        updater: Updater::parse(&protocol),
    }
}

pub(crate) fn checks_out(Checks { last_at, cadence }: Checks) -> storage::DeviceChecks {
    device_checks(Some(last_at), Some(cadence.interval), cadence.gaps)
}

pub(crate) fn device_checks(at: Option<Timestamp>, interval: Option<Span>, gaps: u8) -> storage::DeviceChecks {
    let mut checks = storage::DeviceChecks::default();
    (checks.at_ms, checks.interval_ms, checks.gaps) = (at.map(Timestamp::as_millis), interval.map(Span::as_millis), gaps.into());
    checks
}

pub(crate) fn checks_in(checks: storage::DeviceChecks) -> Option<Checks> {
    let cadence = Cadence { interval: Span::from_millis(checks.interval_ms?), gaps: checks.gaps.try_into().ok()? };
    Some(Checks { last_at: Timestamp::from_millis(checks.at_ms?), cadence })
}

/// `None` if it is empty.
pub(crate) fn history_out(history: &History) -> Option<storage::DeviceHistory> {
    let mut stored = storage::DeviceHistory::default();
    stored.last_crash_at_ms = history.last_crash_at.map(Timestamp::as_millis);
    stored.crashed_before_ms = history.crashed_before.map(Span::as_millis);
    stored.earlier_crash_at_ms = history.earlier_crash_at.map(Timestamp::as_millis);
    stored.crashed_twice_before_ms = history.crashed_twice_before.map(Span::as_millis);
    stored.updated_at_ms = history.updated_at.map(Timestamp::as_millis);
    (stored.has_skipped_offer, stored.replaced) = (history.skipped.is_some(), history.replaced.clone());
    stored.began_skipped_offer = history.skipped.filter(|skip| *skip != Skip::Failed).map(|skip| skip == Skip::Unfinished);
    (stored.has_refused, stored.previous) = (history.has_refused, release_out(history.previous.as_ref()));
    stored.metrics_since_ms = history.metrics.since.map(Timestamp::as_millis);
    stored.metrics = history.metrics.series.iter().map(series_out).collect();
    if let Some(LastError { ingested_at, event }) = history.last_error.as_deref() {
        (stored.last_error, stored.last_error_at_ms) = (Some(write_event(event.clone())), ingested_at.as_millis());
    }
    (*history != History::default()).then_some(stored)
}

pub(crate) fn history_in(stored: Option<storage::DeviceHistory>) -> History {
    let stored = stored.unwrap_or_default();
    let ingested_at = Timestamp::from_millis(stored.last_error_at_ms);
    let last_error = stored.last_error.and_then(|event| read_event(event, ingested_at).ok());
    History {
        last_error: last_error.map(|event| Arc::new(LastError { ingested_at, event })),
        last_crash_at: stored.last_crash_at_ms.map(Timestamp::from_millis),
        crashed_before: stored.crashed_before_ms.map(Span::from_millis),
        earlier_crash_at: stored.earlier_crash_at_ms.map(Timestamp::from_millis),
        crashed_twice_before: stored.crashed_twice_before_ms.map(Span::from_millis),
        updated_at: stored.updated_at_ms.map(Timestamp::from_millis),
        skipped: stored.has_skipped_offer.then_some(match stored.began_skipped_offer {
            Some(false) => Skip::NotBegun,
            Some(true) => Skip::Unfinished,
            None => Skip::Failed,
        }),
        previous: ReleaseId::new(&stored.previous).ok(),
        has_refused: stored.has_refused,
        replaced: stored.replaced,
        metrics: Metrics {
            since: stored.metrics_since_ms.map(Timestamp::from_millis),
            series: stored.metrics.into_iter().map(series_in).collect(),
        },
    }
}

fn series_out(series: &MetricSeries) -> storage::DeviceMetric {
    let mut stored = storage::DeviceMetric::default();
    (stored.name, stored.before) = (series.name.clone(), series.before);
    // Without an earlier sample, the next one keeps its place.
    let samples = [series.earlier.or(series.next_earlier), series.next_earlier, series.latest].into_iter().flatten();
    (stored.at_ms, stored.values) = samples.map(|it| (it.at.as_millis(), it.value)).unzip();
    stored
}

fn series_in(stored: storage::DeviceMetric) -> MetricSeries {
    let sample = |(at, value)| Sample { at: Timestamp::from_millis(at), value };
    let mut samples = stored.at_ms.into_iter().zip(stored.values).map(sample).rev();
    let (latest, earlier, next_earlier) = (samples.next(), samples.next_back(), samples.next());
    let earlier = earlier.filter(|earlier| Some(*earlier) != next_earlier);
    MetricSeries { name: stored.name, before: stored.before, earlier, next_earlier, latest }
}

/// An attempt without its release and device.
pub(crate) fn attempt_out(attempt: Attempt) -> storage::Attempt {
    let outcome = |outcome: Outcome| storage::AttemptOutcome {
        ending: match outcome.ending {
            Ending::Succeeded => InstallEventKind::Succeeded,
            Ending::Failed => InstallEventKind::Failed,
            Ending::RolledBack => InstallEventKind::RolledBackLocally,
        }
        .into(),
        at_ms: outcome.at.as_millis(),
        taken_in: moment_out(outcome.ingested),
        stage: outcome.stage,
        is_download_error: outcome.is_download_error,
    };
    storage::Attempt {
        release: String::new(),
        device: String::new(),
        first_in: attempt.first_in,
        attempted_in: attempt.attempted_in,
        outcomes: attempt.outcomes.into_iter().map(outcome).collect(),
        failures_ms: attempt.failures.into_iter().map(Timestamp::as_millis).collect(),
        heard_at_ms: attempt.reported_at.map(Timestamp::as_millis),
        before: release_out(attempt.before.as_ref()),
        is_downloading: attempt.is_downloading,
        began_at_ms: attempt.began_at.map(Timestamp::as_millis),
        rebooted_at_ms: attempt.rebooted_at.map(Timestamp::as_millis),
        is_deferred: attempt.is_deferred,
        crashes: attempt.crashes.into_iter().filter_map(moment_out).collect(),
        error_code: attempt.error_code.map(String::from),
    }
}

pub(crate) fn attempt_in(attempt: storage::Attempt) -> Result<Attempt, String> {
    let outcome = |outcome: storage::AttemptOutcome| {
        let ending = match InstallEventKind::try_from(outcome.ending) {
            Ok(InstallEventKind::Succeeded) => Ending::Succeeded,
            Ok(InstallEventKind::Failed) => Ending::Failed,
            Ok(InstallEventKind::RolledBackLocally) => Ending::RolledBack,
            Ok(_) | Err(_) => return Err(format!("an attempt cannot end with {}", outcome.ending)),
        };
        let at = Timestamp::from_millis(outcome.at_ms);
        Ok(Outcome {
            ending,
            at,
            ingested: moment_in(outcome.taken_in)?,
            stage: outcome.stage,
            is_download_error: outcome.is_download_error,
        })
    };
    Ok(Attempt {
        first_in: attempt.first_in,
        attempted_in: attempt.attempted_in,
        outcomes: attempt.outcomes.into_iter().map(outcome).collect::<Result<_, String>>()?,
        failures: attempt.failures_ms.into_iter().map(Timestamp::from_millis).collect(),
        reported_at: attempt.heard_at_ms.map(Timestamp::from_millis),
        before: release_in(&attempt.before)?,
        is_downloading: attempt.is_downloading,
        began_at: attempt.began_at_ms.map(Timestamp::from_millis),
        rebooted_at: attempt.rebooted_at_ms.map(Timestamp::from_millis),
        is_deferred: attempt.is_deferred,
        crashes: attempt.crashes.into_iter().map(|crash| moment_in(Some(crash))).collect::<Result<_, String>>()?,
        error_code: attempt.error_code.map(Box::from),
    })
}

pub(crate) fn moment_out(moment: Moment) -> Option<storage::Moment> {
    Some(storage::Moment { at_ms: moment.at.as_millis(), arrival: moment.arrival })
}

pub(crate) fn moment_in(moment: Option<storage::Moment>) -> Result<Moment, String> {
    let moment = moment.ok_or("a moment is missing")?;
    Ok(Moment { at: Timestamp::from_millis(moment.at_ms), arrival: moment.arrival })
}

/// An absent release is stored as the empty string.
pub(crate) fn release_out(release: Option<&ReleaseId>) -> String {
    release.map(ReleaseId::to_string).unwrap_or_default()
}

pub(crate) fn release_in(release: &str) -> Result<Option<ReleaseId>, String> {
    Some(release).filter(|release| !release.is_empty()).map(ReleaseId::new).transpose().map_err(describe)
}

pub(crate) fn describe(invalid: Invalid) -> String {
    invalid.to_string()
}
