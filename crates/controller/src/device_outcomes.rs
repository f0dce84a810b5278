//! Install outcomes of a release, grouped by stage, attribute and previous release.

use std::collections::BTreeMap;

use tidegate_eligibility::Membership;
use tidegate_model::{Catalog, DeviceKey, ReleaseId, Timestamp};

use crate::adaptive::{Offer, Standing, Timing};
use crate::event::Ending;
use crate::fleet::Loaded;
use crate::health::trial::Trial;
use crate::health::{Health, Seen};
use crate::known_devices::value_of;
use crate::rollout_view::RolloutView;
use crate::silence::silent_after;

/// Outcomes of one group. Each device counts once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutcomeCounts {
    /// The stage that was open at their first report, if any.
    pub stage: Option<String>,
    /// Value of the attribute; empty: they have none.
    pub value: String,
    /// The previous release, if reported.
    pub before: Option<ReleaseId>,
    /// Devices that were offered the release, and have not begun.
    pub offered: u64,
    /// Devices that download it.
    pub downloading: u64,
    /// Devices that install it, or restart into it.
    pub installing: u64,
    /// Devices that run it.
    pub succeeded: u64,
    /// Devices that could not install it or, under an adaptive gate, crash repeatedly.
    pub failed: u64,
    /// Devices that rolled back locally.
    pub rolled_back: u64,
    /// Devices that went silent without reporting an outcome.
    pub silent: u64,
}

/// Install outcomes of a release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceOutcomes {
    /// Sorted by stage, value and previous release.
    pub counts: Vec<OutcomeCounts>,
    /// Failure code, number of reports, and whether it is a new problem.
    pub codes: Vec<(String, u64, bool)>,
}

/// Counts the devices of a release at `now`; `None` if there is no such release.
#[must_use]
pub fn count_outcomes(
    catalog: &Catalog,
    health: &Health,
    release: &ReleaseId,
    attribute: Option<&str>,
    now: Timestamp,
) -> Option<DeviceOutcomes> {
    let view = RolloutView::of(catalog, catalog.releases().get(release)?);
    let product = &catalog.products().get(&view.release().product)?.body;
    let (membership, silent_after) = (Membership::of(catalog, product), silent_after(product));
    let is_silent = |seen: Option<&Seen>| seen.is_some_and(|seen| seen.at.plus(silent_after) <= now);
    let timing = Timing::of(&view, health);
    let standing = |trial: Option<&Trial>, seen: Option<&Seen>| {
        Some(timing?.standing(trial, Offer { at: seen.and_then(|seen| seen.offer_of(release)), has_slot: false }, now))
    };
    let mut counts: BTreeMap<(Option<u32>, String, Option<ReleaseId>), OutcomeCounts> = BTreeMap::new();
    let mut count = |device: &Loaded<'_>, trial: Option<&Trial>| {
        let known = device.known();
        let before = trial.map_or_else(|| known.seen?.runs.clone(), |trial| trial.before.clone());
        let group = (trial.and_then(|trial| trial.first_in), value_of(&membership, &known, attribute).to_owned(), before);
        *counter(counts.entry(group).or_default(), trial, standing(trial, known.seen), is_silent(known.seen)) += 1;
    };
    let mut attempts = health.attempts(release).peekable();
    let find = |key: &DeviceKey| Loaded::find(catalog, health, &product.id, key);
    let is_offered = |seen: &Seen| seen.offered.as_ref() == Some(release) && seen.runs.as_ref() != Some(release);
    // Both are in key order. An attempt has no device if it was reported at the limit of devices.
    for device in Loaded::scan(catalog, health, &product.id, None) {
        while let Some((key, trial)) = attempts.next_if(|(key, _)| *key < device.key) {
            count(&find(&key), Some(&trial));
        }
        match attempts.next_if(|(key, _)| *key == device.key) {
            Some((_, trial)) => count(&device, Some(&trial)),
            None if device.known().seen.is_some_and(is_offered) => count(&device, None),
            None => {}
        }
    }
    attempts.for_each(|(key, trial)| count(&find(&key), Some(&trial)));
    let stage = |index: u32| Some(view.policy.stages.get(usize::try_from(index).ok()?)?.name.clone());
    let named = counts.into_iter().map(|((index, value, before), counted)| OutcomeCounts {
        stage: index.and_then(stage),
        value,
        before,
        ..counted
    });
    Some(DeviceOutcomes { counts: named.collect(), codes: health.all_codes(release) })
}

/// An adaptive gate's `standing` takes precedence where it sees a failure that no outcome shows.
fn counter<'c>(counts: &'c mut OutcomeCounts, trial: Option<&Trial>, standing: Option<Standing>, is_silent: bool) -> &'c mut u64 {
    match trial.and_then(|trial| trial.outcomes.last()).map(|outcome| outcome.ending) {
        Some(Ending::Succeeded) | None if standing == Some(Standing::Failed) => &mut counts.failed,
        Some(Ending::Succeeded) => &mut counts.succeeded,
        Some(Ending::Failed) => &mut counts.failed,
        Some(Ending::RolledBack) => &mut counts.rolled_back,
        None if is_silent || matches!(standing, Some(Standing::Silent | Standing::Lost { .. })) => &mut counts.silent,
        None => match trial.filter(|trial| trial.reported_at.is_some()) {
            None => &mut counts.offered,
            Some(trial) if trial.is_downloading => &mut counts.downloading,
            Some(_) => &mut counts.installing,
        },
    }
}
