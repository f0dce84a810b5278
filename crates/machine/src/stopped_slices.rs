//! The slices that a gate has stopped while the rollout goes on. Each is a safeguard hold, so that every edge and SDK obeys it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use tidegate_model::{Catalog, Digest, Hold, HoldId, HoldKind, HoldScope, HoldSpec, Release, ReleaseId, Selector};

use crate::settings::CONTROLLER;

/// Keeps the ids of these holds adjacent, so that finding them reads no others.
const PREFIX: &str = "isolated-";

/// The release whose gate has made the hold. A similar id does not make an operator's hold one of these.
#[must_use]
pub fn release_of(hold: &Hold) -> Option<&ReleaseId> {
    hold.release.as_ref().filter(|_| hold.kind == HoldKind::Safeguard && hold.author.as_str() == CONTROLLER)
}

/// The holds that the gate of a release has made.
pub fn holds<'c>(catalog: &'c Catalog, release: &'c ReleaseId) -> impl Iterator<Item = &'c Hold> {
    let first = HoldId::new(PREFIX).expect("letters and a dash");
    let holds = catalog.holds().range(first..).take_while(|(id, _)| id.as_str().starts_with(PREFIX));
    holds.map(|(_, stored)| &stored.body).filter(move |hold| release_of(hold) == Some(release))
}

/// The attribute and the value of each stopped slice.
#[must_use]
pub fn of(catalog: &Catalog, release: &ReleaseId) -> Vec<(String, String)> {
    let selectors = holds(catalog, release).filter_map(|hold| match &hold.scope {
        HoldScope::Selector(selector) => Some(selector),
        HoldScope::Device(_) | HoldScope::Cohort(_) | HoldScope::Product => None,
    });
    let values = selectors.flat_map(|selector| &selector.attributes);
    values.flat_map(|(name, values)| values.iter().map(|value| (name.clone(), value.clone()))).collect()
}

/// The hold that stops a slice.
#[must_use]
pub fn hold(release: &Release, attribute: &str, value: &str) -> HoldSpec {
    let mut name = String::new();
    for part in [release.id.as_str(), attribute, value] {
        write!(name, "{}:{part}", part.len()).expect("writing to a string cannot fail");
    }
    let digest = Digest::of("isolated", name.as_bytes()).to_string();
    let id = HoldId::new(&format!("{PREFIX}{}", &digest[..16])).expect("letters, digits and a dash");
    let attributes = BTreeMap::from([(attribute.to_owned(), BTreeSet::from([value.to_owned()]))]);
    let scope = HoldScope::Selector(Selector { attributes, ..Selector::default() });
    HoldSpec { release: Some(release.id.clone()), ..HoldSpec::new(id, release.product.clone(), scope, HoldKind::Safeguard) }
}
