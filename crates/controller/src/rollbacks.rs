//! Halts a rollback when the old version fails on the devices that go back to it.

use tidegate_model::withdrawal::{ROLLBACK_FAILED, Withdrawal};
use tidegate_model::{Catalog, Command, DeviceKey, Evidence, Outcomes, Release, ReleaseId, StepAction, Timestamp};

use crate::health::Health;
use crate::health::index::min_key;
use crate::limits::{FALSE_ALARMS, STRIKE_RATES};
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;

/// The steps that are due.
pub(crate) fn halts_due(catalog: &Catalog, health: &Health) -> Vec<Command> {
    let failing = catalog.releases().values().filter(|stored| is_failing(health, &stored.body));
    let halt = || StepAction::Fail { domain: None, reason: ROLLBACK_FAILED.to_owned(), evidence: Evidence::default() };
    failing.map(|stored| RolloutView::of(catalog, stored).command(halt())).collect()
}

/// Whether the device has failed to install `target` since then, other than by a download error, and has not recovered.
pub(crate) fn has_failed_since(health: &Health, target: &ReleaseId, device: &DeviceKey, since: Timestamp) -> bool {
    let last = health.trial(target, device).and_then(|trial| trial.outcomes.last().copied());
    last.is_some_and(|last| last.ending.is_failure() && !last.is_download_error && last.ingested.at > since)
}

/// A rollback is urgent, so it tolerates as many failures as a gate does strikes. Devices without an outcome count as healthy.
fn is_failing(health: &Health, release: &Release) -> bool {
    let Some(Withdrawal::Rollback { since, is_halted: false }) = Withdrawal::of(&release.rollout) else { return false };
    let Some(target) = &release.rollout.revert_to else { return false };
    let failures = health.failed_trials.range((target.clone(), min_key())..).take_while(|((of, _), _)| of == target);
    let recent: Vec<&DeviceKey> = failures.filter(|(_, (_, at))| *at > since).map(|((_, device), _)| device).collect();
    if recent.is_empty() {
        return false;
    }
    let total = |id: &ReleaseId, count: fn(&Outcomes) -> u64| health.outcomes(id).values().map(count).sum::<u64>();
    let running = health.current_versions(&release.product).filter(|(runs, _)| *runs == Some(&release.id));
    let back = total(&release.id, |it| it.succeeded).saturating_sub(running.map(|(_, devices)| devices).sum());
    let offered: u64 =
        health.offers(&release.product, target).into_iter().flat_map(|it| it.iter()).map(|(_, devices)| devices).sum();
    let healthy = back + offered + total(target, |it| it.running);
    let stops = |failed: usize| Weights::between(STRIKE_RATES.0, STRIKE_RATES.1).stop(failed as u64, healthy, FALSE_ALARMS);
    let had_release = |device: &DeviceKey| {
        health.trial(&release.id, device).is_some()
            || health.running_release(&release.product, device).as_ref() == Some(&release.id)
    };
    // The first test reads no device.
    stops(recent.len())
        && stops(recent.iter().filter(|it| has_failed_since(health, target, it, since) && had_release(it)).count())
}
