//! What has become of the targets of a finished rollout: which do not run it, why, and whether that fails the deployment.

use std::collections::BTreeSet;

use tidegate_client::admin::v1::{FleetAnswer, KnownDevice, RolloutProgress};
use tidegate_client::{Client, Consistency};
use tidegate_eligibility::Reason;
use tidegate_eligibility::targets::{self as eligible, Installed};
use tidegate_machine::rollback;
use tidegate_model::continuous::successors;
use tidegate_model::withdrawal::is_halted;
use tidegate_model::{Catalog, Policy, Release, Selector};
use tidegate_planning::verdict::{Absence, Outcomes, Targets, exceeds_tolerance, missing_after_success};
use tidegate_planning::wait::was_gate_skipped;
use tidegate_planning::{comparison, plural};

use super::absent;
use crate::commands::release::targets::{self, COUNT_TIMEOUT, NAMES_MAX};
use crate::commands::rollback::progress::Progress;
use crate::commands::rollout::wait::Reached;
use crate::commands::which;
use crate::exit::Outcome;
use crate::output::note;

/// Devices whose check is simulated in one request.
const CHECKS_PER_REQUEST: usize = 500;

/// The state of the targets.
pub struct Summary {
    /// The keys of those that do not run the release.
    pub absent: Vec<String>,
    /// Why they are not healthy, if they are not, and what to do.
    pub problem: Option<String>,
}

/// Reads and prints the state of the targets. If that fails, the gates' verdict stands.
pub async fn summarize(client: &Client, reached: &Reached, selector: &Selector, is_inserted: bool) -> Option<Summary> {
    let summary =
        tokio::time::timeout(COUNT_TIMEOUT, read(client, reached, selector, is_inserted)).await.ok().and_then(Result::ok);
    if summary.is_none() {
        note("warning: cannot list the targets that do not run it; see `tidegate device versions`");
    }
    summary
}

async fn read(
    client: &Client,
    Reached { release, policy, progress, was_awaited, summary, .. }: &Reached,
    selector: &Selector,
    is_inserted: bool,
) -> Outcome<Summary> {
    let catalog = which::catalog(client, &release.product).await?;
    let release_of = |device: &KnownDevice| catalog.releases().get(device.runs.as_str()).map(|stored| &stored.body);
    let matches = targets::matching(client, &release.product, &release.cohort, selector).await?;
    // A device does not install a bundle again that it got from another cohort.
    let runs_it = |device: &KnownDevice| release_of(device).is_some_and(|own| own.bundle == release.bundle);
    let named_elsewhere = matches.elsewhere.into_iter().filter(|_| !selector.devices.is_empty());
    let (running, absent): (Vec<_>, Vec<_>) = matches.devices.into_iter().chain(named_elsewhere).partition(runs_it);
    let reasons = reasons(client, &catalog, release, &absent).await?;
    let total = plural(running.len() + absent.len() + matches.unknown.len(), "target");
    let own = eligible::Targets::under(&catalog, release, std::iter::empty());
    let absence = |device, reason: &str| {
        let higher = release_of(device).and_then(|runs| Installed::of(&catalog, &runs.id)).filter(|runs| own.is_below(*runs));
        Absence::of(Reason::parse(reason), higher.map(|runs| if runs.is_stopped() { Absence::Stranded } else { Absence::Ahead }))
    };
    let rows: Vec<_> = absent.iter().zip(&reasons).map(|(device, reason)| (device, reason, absence(device, reason))).collect();
    let count = |absence| rows.iter().filter(|row| row.2 == absence).count() as u64;
    // It is no cause for a warning that a later deployment has overtaken this one.
    let overtaken = if *was_awaited && release.next.is_some() { count(Absence::Ahead) } else { 0 };
    let later = if overtaken > 0 { format!(", and a later version on {overtaken}") } else { String::new() };
    let first = if matches.is_partial { "the first " } else { "" };
    note(format!("{} runs on {} of {first}{total}{later}", release.id, running.len()));
    let stranded: Vec<_> = rows.iter().filter(|row| row.2 == Absence::Stranded).collect();
    let (failing, failing_count) = failing_after_rollback(client, &catalog, release, &running, absent.len(), selector).await;
    let notable = rows.iter().filter(|row| overtaken == 0 || row.2 != Absence::Ahead);
    let lines = absent::lines(notable.map(|row| (row.0, row.1.as_str(), row.2)), release.rollout.activated_at);
    (failing.iter().map(|key| format!("failed: {key} (runs it, and has been failing since it was rolled back to it)")))
        .chain(lines)
        .chain(matches.unknown.iter().map(|key| format!("absent: {key} (never seen)")))
        .take(NAMES_MAX)
        .for_each(|line| note(format!("warning: {line}")));
    let progress = progress.clone().unwrap_or_default();
    let stages = || progress.stages.iter().filter_map(|stage| stage.counts);
    let reported =
        Outcomes { succeeded: stages().map(|counts| counts.succeeded).sum(), failed: stages().map(|counts| counts.failed).sum() };
    let unconfirmed = if matches.is_partial {
        missing_after_success(&summary.total_counts.unwrap_or_default(), stages())
    } else {
        let (attempts, absent) = (open_attempts(client, release, &progress).await, rows.iter().map(|row| (row.0, row.2)));
        absent::unconfirmed(attempts, absent, release.rollout.activated_at).min(running.len() as u64)
    };
    if matches.is_partial {
        note(format!("of all devices, {} have succeeded and {} have failed", reported.succeeded, reported.failed));
    }
    if unconfirmed > 0 {
        note(format!(
            "warning: at least {unconfirmed} of them have not confirmed the update or have stopped checking; see `tidegate rollout status {}`",
            release.id
        ));
    }
    if failing_count > 0 {
        note(format!("{failing_count} of them have been failing since a rollback, and count as failed"));
    }
    let listed = Outcomes { succeeded: running.len() as u64 - failing_count, failed: count(Absence::Failed) + failing_count };
    let known = (!matches.is_partial).then_some((running.len() + absent.len()) as u64);
    let Outcomes { succeeded: running, failed } =
        listed.merge(Outcomes { succeeded: reported.succeeded + unconfirmed, ..reported }, known);
    if let unhealthy @ 1.. = listed.succeeded.saturating_sub(running) {
        note(format!("{unhealthy} of them have crashed, rolled back or gone missing since, and count as failed"));
    }
    let targets = Targets {
        missing: if was_gate_skipped(release, policy) { unconfirmed } else { 0 },
        // Their crashes on the release count, so they must too.
        running: running + overtaken,
        failed,
        blocked: count(Absence::Blocked),
        stranded: stranded.len() as u64,
        crashes: progress.crashes,
        run_minutes: progress.run_minutes,
    };
    let targets = without_usual_crashes(client, &catalog, release, policy, targets).await;
    let advice = match stranded.first().filter(|_| Targets { stranded: 0, ..targets }.problem(policy).is_none()) {
        Some((KnownDevice { key, .. }, reason, _)) if Reason::parse(reason) == Some(Reason::OfferRevert) => format!(
            "{key} is offered a revert: repeat the command when it is done, or see `tidegate device get {key} --product {}`",
            release.product
        ),
        Some((device, ..)) if release_of(device).is_some_and(|own| is_halted(&own.rollout)) => format!(
            "the rollback of {0} has stopped; deploy a version above it, or see `tidegate rollout status {0}`",
            device.runs
        ),
        Some((KnownDevice { runs, .. }, ..)) => {
            format!(
                "to roll back the stranded targets, which then get it: tidegate rollback {} --version {runs}",
                release.product
            )
        }
        None if successors(&catalog, release).any(|later| later.rollout.revert_to.is_some()) => format!(
            "if only the devices that came back from a later release fail, deploy a fix; to take it back from all: tidegate rollback {} --version {}",
            release.product, release.id
        ),
        None => format!("to take it back: tidegate rollback {} --version {}", release.product, release.id),
    };
    let left = count(Absence::Ahead) + targets.stranded;
    let has_failed_since = catalog.releases().get(&release.id).is_some_and(|stored| stored.body.rollout.gate_failed);
    let late = has_failed_since.then(|| format!("is paused by its gate; see `tidegate rollout status {}`", release.id));
    let unhealthy = targets.problem(policy).or(late).map(|problem| format!("{problem}\n  {advice}"));
    // Devices that have moved on during its rollout did not leave it for lack of a rollback.
    let problem = match release.next.as_ref().filter(|_| !was_awaited) {
        None => unhealthy,
        // An inserted release is only for the devices that cannot have a later one.
        Some(_) => (!is_inserted && exceeds_tolerance(policy, left, left + running))
            .then(|| {
                let (Release { product, cohort, id, .. }, active) = (release, left + running);
                let is_coming_back = |later: &&Release| later.next.is_none() && later.rollout.revert_to.as_ref() == Some(id);
                if let Some(later) = successors(&catalog, release).find(is_coming_back) {
                    return format!(
                        "{left} of {active} active targets are not back on it yet\n  see `tidegate rollout status {}`",
                        later.id
                    );
                }
                let command = format!("tidegate rollback {product} --cohort {cohort} --to {id}");
                format!("{left} of {active} active targets have left it for a later version\n  to send them back: {command}")
            })
            .or(unhealthy.filter(|_| !is_inserted)),
    };
    let absent: Vec<String> = absent.into_iter().map(|device| device.key).chain(matches.unknown).collect();
    if let unnamed @ 1.. = absent.len().saturating_sub(NAMES_MAX + overtaken as usize) {
        note(format!("warning: {unnamed} more do not run it; -o json lists them"));
    }
    Ok(Summary { absent, problem })
}

/// Drops the crashes if the release that a rollback would lead to had about as many.
async fn without_usual_crashes(
    client: &Client,
    catalog: &Catalog,
    release: &Release,
    policy: &Policy,
    targets: Targets,
) -> Targets {
    let without = Targets { crashes: 0, ..targets };
    // The progress of an old release can take a scan of the fleet.
    let is_decisive = targets.problem(policy) != without.problem(policy);
    let Some(Ok(plan)) = is_decisive.then(|| rollback::plan(catalog, release, rollback::Target::Default, false)) else {
        return targets;
    };
    let earlier = client.rollout_status(&plan.target, Consistency::Linearizable).await.ok().and_then(|read| read.value.progress);
    if earlier.is_some_and(|earlier| targets.crash_as_before(earlier.crashes, earlier.run_minutes)) { without } else { targets }
}

/// The attempts without an outcome. Those in `earlier` may have ended while the devices were listed.
async fn open_attempts(client: &Client, release: &Release, earlier: &RolloutProgress) -> u64 {
    let count =
        |progress: &RolloutProgress| progress.stages.iter().filter_map(|stage| stage.counts).map(|it| it.running).sum::<u64>();
    if count(earlier) == 0 {
        return 0;
    }
    let status = client.rollout_status(&release.id, Consistency::Linearizable).await.ok();
    status.and_then(|status| status.value.progress).map_or(u64::MAX, |progress| count(&progress)).min(count(earlier))
}

/// Those of the `running` targets that a rollback has sent back to the release, and that fail on it: the first keys, and their
/// number. The release's own gate does not count them, because the later release may be the cause.
async fn failing_after_rollback(
    client: &Client,
    catalog: &Catalog,
    release: &Release,
    running: &[KnownDevice],
    absent: usize,
    selector: &Selector,
) -> (BTreeSet<String>, u64) {
    let running: BTreeSet<_> = running.iter().map(|device| &device.key).collect();
    let (mut keys, mut at_least) = (BTreeSet::new(), 0);
    for later in successors(catalog, release).filter(|later| later.rollout.revert_to.as_ref() == Some(&release.id)) {
        let Ok(progress) = client.rollback_progress(&later.id).await.map(Progress) else { continue };
        let (count, named) = progress.failed();
        keys.extend(named.filter(|key| running.contains(key)).cloned());
        // A rollback names only its first devices, and counts those outside the selector too.
        if *selector == Selector::default() {
            at_least = at_least.max(count.saturating_sub(absent as u64));
        }
    }
    let count = at_least.clamp(keys.len() as u64, running.len() as u64);
    (keys, count)
}

/// The reason code that each device would get if it checked now.
async fn reasons(client: &Client, catalog: &Catalog, release: &Release, devices: &[KnownDevice]) -> Outcome<Vec<String>> {
    let request =
        |device: &KnownDevice| comparison::likely_check(catalog, &release.product, Some(&release.cohort), device.clone());
    let reason = |answer: &FleetAnswer| {
        let is_earlier = release.next.is_none() && answer.target_release.as_ref().is_some_and(|it| it != release.id.as_str());
        match Reason::parse(&answer.reason) {
            // A device without a slot is offered the release before.
            Some(Reason::OfferLatest) if is_earlier => Reason::NotInPhase.as_str().to_owned(),
            _ => answer.reason.clone(),
        }
    };
    let mut reasons = Vec::new();
    for chunk in devices.chunks(CHECKS_PER_REQUEST) {
        let requests: Vec<_> = chunk.iter().map(request).collect();
        let response = client.check_fleet(release.product.as_str(), &requests, &[], Consistency::Linearizable).await?;
        let instant = &response.instants[0];
        reasons.extend(instant.answer_of_device.iter().map(|index| reason(&instant.answers[*index as usize])));
    }
    Ok(reasons)
}
