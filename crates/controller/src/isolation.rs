//! Isolates failures confined to a rare attribute value: those devices are held and the rollout continues.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use tidegate_model::{
    Catalog, Command, Digest, Gate, HoldId, HoldKind, HoldScope, HoldSpec, Release, ReleaseId, Selector, Timestamp,
};

use crate::adaptive::Assessment;
use crate::gate_counts::{Counts, GateCounts, StageCounts, Tally};
use crate::hold_origin::HoldOrigin;
use crate::limits::{FALSE_ALARMS, ISOLATED_KNOWN_PART, ISOLATED_VALUES_MAX};
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;
use crate::{batch, gate};

/// Keeps the ids of isolation holds adjacent, so that finding them reads no others. [`HoldOrigin`] decides what is one.
const PREFIX: &str = "isolated-";

/// The attribute values that are isolated from a release.
#[must_use]
pub fn held(catalog: &Catalog, release: &ReleaseId) -> Vec<(String, String)> {
    let first = HoldId::new(PREFIX).expect("letters and a dash");
    let holds = catalog.holds().range(first..).take_while(|(id, _)| id.as_str().starts_with(PREFIX));
    let own = holds
        .filter(|(_, hold)| hold.body.release.as_ref() == Some(release) && HoldOrigin::of(&hold.body) == HoldOrigin::Isolation);
    let selectors = own.filter_map(|(_, hold)| match &hold.body.scope {
        HoldScope::Selector(selector) => Some(selector),
        HoldScope::Device(_) | HoldScope::Cohort(_) | HoldScope::Product => None,
    });
    let values = selectors.flat_map(|selector| &selector.attributes);
    values.flat_map(|(name, values)| values.iter().map(|value| (name.clone(), value.clone()))).collect()
}

/// True if the devices with one attribute value fail a test of their own. A rare value does so long before the stage as a whole.
pub(crate) fn has_failing_value(view: &RolloutView<'_>, counted: &StageCounts) -> bool {
    let gate = view.stage().and_then(|stage| stage.gate.as_ref()).filter(|_| view.is_stage_open());
    gate.is_some_and(|gate| counted.values.values().any(|tally| is_failing(gate, counted, *tally)))
}

/// All values share the false-positive budget.
fn is_failing(gate: &Gate, counted: &StageCounts, tally: Tally) -> bool {
    let (failed, healthy) = (tally.failed - tally.acknowledged, tally.healthy + tally.in_progress);
    Weights::for_parts(gate).is_some_and(|weights| weights.stop(failed, healthy, FALSE_ALARMS / counted.values.len() as f64))
}

/// A hold that avoids failing the gate, if there is one.
pub(crate) fn due(catalog: &Catalog, view: &RolloutView<'_>, counted: &StageCounts, now: Timestamp) -> Option<Command> {
    let gate = view.stage()?.gate.as_ref()?;
    if gate.isolate.is_empty() || held(catalog, &view.release().id).len() >= ISOLATED_VALUES_MAX {
        return None;
    }
    let is_rare = |tally: &Tally| tally.known.saturating_mul(ISOLATED_KNOWN_PART) <= counted.stage.known;
    let suspects = counted.values.iter().filter(|(_, tally)| is_rare(tally) || is_failing(gate, counted, **tally));
    let ((attribute, value), tally) = suspects
        .max_by_key(|(_, tally)| (is_failing(gate, counted, **tally), is_rare(tally), tally.failed, Reverse(tally.healthy)))?;
    (tally.failed > 0 && is_rare(tally) && is_fine_without(gate, counted, *tally))
        .then(|| hold(view.release(), attribute, value, *tally, now))
}

/// True if the remaining devices look healthy and would not fail the gate.
fn is_fine_without(gate: &Gate, counted: &StageCounts, tally: Tally) -> bool {
    let without = |counts: Counts| Counts {
        attempted: counts.attempted.saturating_sub(tally.healthy + tally.failed),
        succeeded: counts.succeeded.saturating_sub(tally.healthy),
        failed: counts.failed.saturating_sub(tally.failed),
        ..counts
    };
    let others = GateCounts {
        all: without(counted.stage.all),
        in_progress: counted.stage.in_progress.saturating_sub(tally.in_progress),
        acknowledged: counted.stage.acknowledged.saturating_sub(tally.acknowledged),
        new_problems: 0,
        // The next round tests this again, without the held devices.
        fails_with_age: false,
        adaptive: Assessment::default(),
        ..counted.stage
    };
    let Counts { failed, succeeded, .. } = others.all;
    let are_healthy =
        Weights::for_parts(gate).map_or(failed == 0, |weights| weights.sum(failed, succeeded + others.in_progress) <= 0.0);
    are_healthy && gate::failure(gate, &others).is_none()
}

fn hold(release: &Release, attribute: &str, value: &str, tally: Tally, now: Timestamp) -> Command {
    let mut name = String::new();
    for part in [release.id.as_str(), attribute, value] {
        write!(name, "{}:{part}", part.len()).expect("writing to a string cannot fail");
    }
    let id = HoldId::new(&format!("{PREFIX}{}", Digest::of("isolated", name.as_bytes()))).expect("letters, digits and a dash");
    let attributes = BTreeMap::from([(attribute.to_owned(), BTreeSet::from([value.to_owned()]))]);
    let Tally { healthy, failed, .. } = tally;
    let spec = HoldSpec {
        release: Some(release.id.clone()),
        from: Some(now),
        reason: format!("{failed} of {} devices with {attribute} {value} failed, and hardly any other one did", healthy + failed),
        ..HoldSpec::new(
            id,
            release.product.clone(),
            HoldScope::Selector(Selector { attributes, ..Selector::default() }),
            HoldKind::Safeguard,
        )
    };
    batch::apply_hold(spec)
}
