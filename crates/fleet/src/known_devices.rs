//! Device inventory queries.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::Membership;
use tidegate_model::{Catalog, CohortId, DeviceFacts, DeviceKey, Product, ReleaseId, Timestamp, board};

use crate::census::{Condition, Signs};
use crate::facts::VERSION_ATTRIBUTE;
use crate::index::Term;
use crate::known::{Known, Loaded, has_few_records, records};
use crate::{FleetState, Software};

/// A registered device, or one that was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownDevice {
    /// Its key.
    pub key: DeviceKey,
    /// Whether it has a record.
    pub is_registered: bool,
    /// The cohort that it is in.
    pub cohort: Option<CohortId>,
    /// The cohort that it asked for.
    pub reported_cohort: Option<CohortId>,
    /// The installed release, if reported.
    pub runs: Option<ReleaseId>,
    /// The reported version, if it is that of no release.
    pub version: Option<String>,
    /// When it was seen last.
    pub seen_at: Option<Timestamp>,
    /// Its attributes, as decisions see them.
    pub attributes: BTreeMap<String, String>,
    /// Its tags, as decisions see them.
    pub tags: BTreeSet<String>,
}

impl DeviceFacts for KnownDevice {
    fn key(&self) -> Option<&str> {
        Some(self.key.as_str())
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    fn has_tag(&self, tag: &str) -> bool {
        self.tags.contains(tag)
    }
}

/// Conditions that a device must all match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceFilter {
    /// Attributes with these values; `cohort` is the cohort that it is in, with or without its board.
    pub attributes: BTreeMap<String, String>,
    /// These tags.
    pub tags: BTreeSet<String>,
    /// This release.
    pub runs: Option<ReleaseId>,
    /// This condition.
    pub condition: Option<Condition>,
}

impl DeviceFilter {
    /// What an unregistered device must have reported. Its cohort may also come from a rule.
    pub fn terms(&self) -> impl Iterator<Item = Term> {
        let attributes = self.attributes.iter().filter(|(name, _)| *name != "cohort");
        attributes.map(|(name, value)| Term::attribute(name, value)).chain(self.tags.iter().map(|tag| Term::tag(tag)))
    }

    /// Whether a device in `cohort` meets all conditions.
    pub fn admits(
        &self,
        (catalog, product): (&Catalog, &Product),
        known: &Known<'_>,
        cohort: Option<&CohortId>,
        condition: impl FnOnce() -> Condition,
    ) -> bool {
        let has = |(name, value): (&String, &String)| match name.as_str() {
            "cohort" => {
                cohort.is_some_and(|id| id.as_str() == value || board::without_board(catalog, &product.id, id).as_str() == value)
            }
            name => known.attribute(name) == Some(value),
        };
        let runs = known.seen.and_then(|seen| seen.runs.as_ref());
        self.attributes.iter().all(has)
            && self.tags.iter().all(|tag| known.has_tag(tag))
            && self.runs.as_ref().is_none_or(|wanted| runs == Some(wanted))
            && self.condition.is_none_or(|wanted| condition() == wanted)
    }
}

/// A device visited by a scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scanned {
    /// Its key.
    pub key: DeviceKey,
    /// The device, if the filter admits it.
    pub device: Option<KnownDevice>,
}

/// The known devices of a product, in the order of their keys, from the one after `last` on.
pub fn known_devices<'a>(
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    product: &'a Product,
    last: Option<&'a DeviceKey>,
    (filter, now): (&'a DeviceFilter, Timestamp),
) -> impl Iterator<Item = Scanned> + 'a {
    let membership = Membership::of(catalog, product);
    let devices = Loaded::search(catalog, fleet_state, &product.id, filter.terms(), last.cloned());
    devices.skip_while(move |device| Some(&device.key) == last).map(move |loaded| {
        let known = loaded.known();
        let cohort = membership.cohort_of(known.record, &known);
        let device = filter
            .admits((catalog, product), &known, cohort, || Signs::of(product, known.seen).condition(product, now))
            .then(|| to_known_device(&known, cohort));
        Scanned { key: loaded.key, device }
    })
}

/// Looks up one device; `None` if it is neither registered nor seen.
#[must_use]
pub fn known_device(catalog: &Catalog, fleet_state: &FleetState, product: &Product, key: &DeviceKey) -> Option<KnownDevice> {
    let loaded = Loaded::find(catalog, fleet_state, &product.id, key);
    let known = loaded.known();
    let is_known = known.record.is_some() || known.seen.is_some();
    is_known.then(|| to_known_device(&known, Membership::of(catalog, product).cohort_of(known.record, &known)))
}

/// Counts known devices by release (`None` if unreported) and attribute value.
#[must_use]
pub fn count_versions(
    catalog: &Catalog,
    fleet_state: &FleetState,
    product: &Product,
    attribute: Option<&str>,
) -> BTreeMap<(Option<ReleaseId>, String), u64> {
    let mut counts = BTreeMap::new();
    if attribute.is_none() && has_few_records(catalog, fleet_state, &product.id) {
        counts.extend(fleet_state.current_versions(&product.id).map(|(runs, devices)| ((runs.cloned(), String::new()), devices)));
        for _ in
            records(catalog, &product.id, None).filter(|record| fleet_state.device(&product.id, &record.device_key()).is_none())
        {
            *counts.entry((None, String::new())).or_default() += 1;
        }
        return counts;
    }
    let membership = Membership::of(catalog, product);
    for loaded in Loaded::scan(catalog, fleet_state, &product.id, None) {
        let known = loaded.known();
        let runs = known.seen.and_then(|seen| seen.runs.clone());
        let value = value_of(&membership, &known, runs.as_ref(), attribute).to_owned();
        *counts.entry((runs, value)).or_default() += 1;
    }
    counts
}

/// Value of an attribute by which devices are counted; `cohort` is the cohort that a device is in. Empty if it has none.
/// The version stands in for the `release` under which the device is counted, so it is empty if there is one.
pub fn value_of<'a>(
    membership: &Membership<'a>,
    known: &Known<'a>,
    release: Option<&ReleaseId>,
    attribute: Option<&str>,
) -> &'a str {
    let value = match attribute {
        None => None,
        Some("cohort") => membership.cohort_of(known.record, known).map(CohortId::as_str),
        Some(VERSION_ATTRIBUTE) => known.seen.filter(|_| release.is_none()).and_then(|seen| seen.unreleased_version()),
        Some(name) => known.resolved_attribute(name),
    };
    value.unwrap_or_default()
}

impl<'a> Known<'a> {
    /// The version that it runs, if that has no release.
    pub fn unreleased_version(&self) -> Option<&'a str> {
        match self.seen?.software() {
            Software::Unknown(name) => Some(name),
            Software::Nothing => Some("0"),
            Software::Unreported | Software::Release(_) => None,
        }
    }
}

/// Copies a device that is in `cohort`.
pub fn to_known_device(known: &Known<'_>, cohort: Option<&CohortId>) -> KnownDevice {
    let recorded = known.record.iter().flat_map(|record| record.attributes().map(|(name, _)| name));
    let reported = known.seen.iter().flat_map(|seen| seen.facts.attributes().map(|(name, _)| name));
    let names: BTreeSet<&str> = recorded.chain(reported).collect();
    let attribute = |name: &str| Some((name.to_owned(), known.attribute(name)?.to_owned()));
    KnownDevice {
        key: known.key.clone(),
        is_registered: known.record.is_some(),
        cohort: cohort.cloned(),
        reported_cohort: known.seen.and_then(|seen| CohortId::new(seen.facts.attribute("cohort")?).ok()),
        runs: known.seen.and_then(|seen| seen.runs.clone()),
        version: known.unreleased_version().map(str::to_owned),
        seen_at: known.seen.map(|seen| seen.at),
        attributes: names
            .into_iter()
            .filter(|name| !["cohort", VERSION_ATTRIBUTE].contains(name))
            .filter_map(attribute)
            .collect(),
        tags: match known.record.filter(|record| record.names_tags()) {
            Some(record) => record.tags().map(str::to_owned).collect(),
            None => known.seen.map(|seen| seen.facts.tags().map(str::to_owned).collect()).unwrap_or_default(),
        },
    }
}
