//! Isolates failures confined to a rare attribute value: those devices are held and the rollout continues.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use tidegate_model::{
    Catalog, Command, Digest, Document, Gate, HoldId, HoldKind, HoldScope, HoldSpec, Release, ReleaseId, Selector, Spec,
    Timestamp,
};

use crate::gate::{self, BakeState, Verdict};
use crate::gate_counts::{Counts, GateCounts, StageCounts, Tally};
use crate::limits::{ISOLATED_KNOWN_PART, ISOLATED_VALUES_MAX};
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;

/// Id prefix of isolation holds.
const PREFIX: &str = "isolated-";

/// The attribute values that are isolated from a release.
#[must_use]
pub fn held(catalog: &Catalog, release: &ReleaseId) -> Vec<(String, String)> {
    let first = HoldId::new(PREFIX).expect("letters and a dash");
    let holds = catalog.holds().range(first..).take_while(|(id, _)| id.as_str().starts_with(PREFIX));
    let own = holds.filter(|(_, hold)| hold.body.release.as_ref() == Some(release));
    let selectors = own.filter_map(|(_, hold)| match &hold.body.scope {
        HoldScope::Selector(selector) => Some(selector),
        HoldScope::Device(_) | HoldScope::Cohort(_) | HoldScope::Product => None,
    });
    let values = selectors.flat_map(|selector| &selector.attributes);
    values.flat_map(|(name, values)| values.iter().map(|value| (name.clone(), value.clone()))).collect()
}

/// A hold that avoids failing the gate, if there is one.
pub(crate) fn due(catalog: &Catalog, view: &RolloutView<'_>, counted: &StageCounts, now: Timestamp) -> Option<Command> {
    let gate = view.stage()?.gate.as_ref()?;
    if gate.isolate.is_empty() || held(catalog, &view.release().id).len() >= ISOLATED_VALUES_MAX {
        return None;
    }
    let ((attribute, value), tally) = counted
        .values
        .iter()
        .filter(|(_, tally)| tally.known.saturating_mul(ISOLATED_KNOWN_PART) <= counted.stage.known)
        .max_by_key(|(_, tally)| (tally.failed, std::cmp::Reverse(tally.healthy)))?;
    (tally.failed > 0 && is_fine_without(gate, counted, *tally)).then(|| hold(view.release(), attribute, value, *tally, now))
}

/// True if the remaining devices look healthy and would not fail the gate.
fn is_fine_without(gate: &Gate, counted: &StageCounts, tally: Tally) -> bool {
    let without = |counts: Counts| Counts {
        attempted: counts.attempted.saturating_sub(tally.healthy + tally.failed),
        succeeded: counts.succeeded.saturating_sub(tally.healthy),
        failed: counts.failed.saturating_sub(tally.failed),
        ..counts
    };
    let others = GateCounts { all: without(counted.stage.all), new_problems: 0, ..counted.stage };
    let Counts { failed, succeeded, .. } = others.all;
    let are_healthy = gate.sequential_test.map_or(failed == 0, |test| Weights::of(test).sum(failed, succeeded) <= 0.0);
    are_healthy && !matches!(gate::verdict(gate, &others, BakeState::Open, 0), Verdict::Fail(_))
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
    Command::Apply(vec![Document { spec: Spec::Hold(spec), expected_version: None }])
}
