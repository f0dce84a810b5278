//! What has become of the targets of a finished rollout: which do not run it, why, and whether that fails the deployment.

use tidegate_client::admin::v1::KnownDevice;
use tidegate_client::device::v1::CheckRequest;
use tidegate_client::{Client, Consistency};
use tidegate_model::{ObjectKind, Release, Selector, Timestamp};
use tidegate_planning::plural;
use tidegate_planning::verdict::{Outcomes, Targets};

use crate::commands::release::targets::{self, COUNT_TIMEOUT, NAMES_MAX};
use crate::commands::rollout::wait::Reached;
use crate::exit::Outcome;
use crate::lookup;
use crate::output::note;

/// Devices whose check is simulated in one request.
const CHECKS_PER_REQUEST: usize = 500;

/// The state of the targets.
pub struct Summary {
    /// The keys of those that do not run the release.
    pub absent: Vec<String>,
    /// Why they are not healthy, if they are not.
    pub problem: Option<String>,
}

/// Reads and prints the state of the targets. If that fails, the gates' verdict stands.
pub async fn summarize(client: &Client, reached: &Reached, selector: &Selector) -> Option<Summary> {
    let summary = tokio::time::timeout(COUNT_TIMEOUT, read(client, reached, selector)).await.ok().and_then(Result::ok);
    if summary.is_none() {
        note("warning: cannot list the targets that do not run it; see `tidegate device versions`");
    }
    summary
}

async fn read(client: &Client, Reached { release, policy, progress, .. }: &Reached, selector: &Selector) -> Outcome<Summary> {
    let releases: Vec<Release> = lookup::list(client, ObjectKind::Release, Some(&release.product)).await?;
    let matches = targets::matching(client, &release.product, &release.cohort, selector).await?;
    // A device does not install a bundle again that it got from another cohort.
    let runs_it =
        |device: &KnownDevice| releases.iter().any(|other| other.bundle == release.bundle && other.id.as_str() == device.runs);
    let named_elsewhere = matches.elsewhere.into_iter().filter(|_| !selector.devices.is_empty());
    let (running, absent): (Vec<_>, Vec<_>) = matches.devices.into_iter().chain(named_elsewhere).partition(runs_it);
    let reasons = reasons(client, release, &absent).await?;
    let total = plural(running.len() + absent.len() + matches.unknown.len(), "target");
    note(format!("{} runs on {} of {}{total}", release.id, running.len(), if matches.is_partial { "the first " } else { "" }));
    let lines = absent.iter().zip(&reasons).map(|(device, reason)| describe(device, reason));
    lines
        .chain(matches.unknown.iter().map(|key| format!("absent: {key} (never seen)")))
        .take(NAMES_MAX)
        .for_each(|line| note(format!("warning: {line}")));
    let count = |codes: &[&str]| reasons.iter().filter(|reason| codes.contains(&reason.as_str())).count() as u64;
    let progress = progress.clone().unwrap_or_default();
    let stages = || progress.stages.iter().filter_map(|stage| stage.counts);
    let reported =
        Outcomes { succeeded: stages().map(|counts| counts.succeeded).sum(), failed: stages().map(|counts| counts.failed).sum() };
    if matches.is_partial {
        note(format!("of all devices, {} have succeeded and {} have failed", reported.succeeded, reported.failed));
    }
    let listed = Outcomes { succeeded: running.len() as u64, failed: count(&["HOLD_BACKOFF"]) };
    let known = (!matches.is_partial).then_some((running.len() + absent.len()) as u64);
    let Outcomes { succeeded: running, failed } = listed.merge(reported, known);
    let targets = Targets {
        running,
        failed,
        blocked: count(&["HOLD_FREEZE", "HOLD_SAFEGUARD"]),
        crashes: progress.crashes,
        run_minutes: progress.run_minutes,
    };
    let absent: Vec<String> = absent.into_iter().map(|device| device.key).chain(matches.unknown).collect();
    if absent.len() > NAMES_MAX {
        note(format!("warning: {} more do not run it; -o json lists them", absent.len() - NAMES_MAX));
    }
    // Devices have moved on from a release that is not the latest.
    Ok(Summary { absent, problem: targets.problem(policy).filter(|_| release.next.is_none()) })
}

/// The reason code that each device would get if it checked now.
async fn reasons(client: &Client, release: &Release, devices: &[KnownDevice]) -> Outcome<Vec<String>> {
    let request = |device: &KnownDevice| CheckRequest {
        device: Some(device.key.clone()),
        release: Some(device.runs.clone()).filter(|runs| !runs.is_empty()),
        version: Some("0".to_owned()),
        attributes: device.attributes.clone(),
        tags: device.tags.clone(),
        ..CheckRequest::default()
    };
    let mut reasons = Vec::new();
    for chunk in devices.chunks(CHECKS_PER_REQUEST) {
        let requests: Vec<_> = chunk.iter().map(request).collect();
        let response = client.check_fleet(release.product.as_str(), &requests, &[], Consistency::Linearizable).await?;
        let instant = &response.instants[0];
        reasons.extend(instant.answer_of_device.iter().map(|index| instant.answers[*index as usize].reason.clone()));
    }
    Ok(reasons)
}

fn describe(device: &KnownDevice, reason: &str) -> String {
    let (key, runs) = (&device.key, if device.runs.is_empty() { "no known release" } else { &device.runs });
    match (reason, device.seen_at_ms) {
        ("HOLD_BACKOFF", _) => format!("failed: {key} (runs {runs})"),
        _ if reason.starts_with("HOLD_") || reason.contains("OVERRIDE") => format!("held back: {key} (runs {runs}, {reason})"),
        _ if reason.starts_with("INCOMPATIBLE_") || reason == "DOWNGRADE_BLOCKED" => {
            format!("not eligible: {key} (runs {runs}, {reason})")
        }
        (_, Some(at)) if device.runs.is_empty() => format!(
            "absent: {key} (switched off, or on a version that the cluster does not know; last recorded {})",
            Timestamp::from_millis(at)
        ),
        (_, Some(at)) => format!("absent: {key} (runs {runs}, last recorded {})", Timestamp::from_millis(at)),
        (_, None) => format!("absent: {key} (never seen)"),
    }
}
