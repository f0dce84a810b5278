//! Install outcomes of a release, grouped by stage, attribute and previous release.

use std::collections::BTreeMap;

use tidegate_eligibility::Membership;
use tidegate_model::{Catalog, ReleaseId, Timestamp};

use crate::adaptive::{Offer, Standing, Timing};
use crate::event::Ending;
use crate::fleet::Known;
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
    let standing = |trial, seen: Option<&Seen>| {
        Some(timing?.standing(trial, Offer { at: seen.and_then(|seen| seen.offer_of(release)), has_slot: false }, now))
    };
    let mut counts: BTreeMap<(Option<u32>, &str, Option<&ReleaseId>), OutcomeCounts> = BTreeMap::new();
    let trials = health.trials(release).map(|trials| &trials.devices);
    for (key, trial) in trials.into_iter().flatten() {
        let known = Known::find(catalog, health, &product.id, key);
        let group = (trial.first_in, value_of(&membership, &known, attribute), trial.before.as_ref());
        *counter(counts.entry(group).or_default(), Some(trial), standing(Some(trial), known.seen), is_silent(known.seen)) += 1;
    }
    for (key, seen) in health.seen(&product.id).into_iter().flatten() {
        let has_reported = || trials.is_some_and(|trials| trials.contains_key(key)) || seen.runs.as_ref() == Some(release);
        if seen.offered.as_ref() != Some(release) || has_reported() {
            continue;
        }
        let known = Known::find(catalog, health, &product.id, key);
        let group = (None, value_of(&membership, &known, attribute), seen.runs.as_ref());
        *counter(counts.entry(group).or_default(), None, standing(None, Some(seen)), is_silent(Some(seen))) += 1;
    }
    let stage = |index: u32| Some(view.policy.stages.get(usize::try_from(index).ok()?)?.name.clone());
    let named = counts.into_iter().map(|((index, value, before), counted)| OutcomeCounts {
        stage: index.and_then(stage),
        value: value.to_owned(),
        before: before.cloned(),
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
