//! Counts the devices of a product by their version or any attribute, grouped by other attributes.

use std::collections::BTreeMap;

use tidegate_eligibility::Membership;
use tidegate_model::{Catalog, CohortId, Product, ReleaseId, Timestamp, version_of};

use crate::census::{Condition, Signs, is_in_service};
use crate::key_range::KeyRange;
use crate::known::Loaded;
use crate::layered::Detail;
use crate::limits::BREAKDOWN_ROWS_MAX;
use crate::status::ByRelease;
use crate::{DeviceFilter, FleetState, Seen, Software};

/// No attribute has this character, because a check is normalized.
const SEPARATOR: char = '\0';

/// What to count. The name `cohort` is the cohort that a device is in, and `condition` is its [`Condition`].
#[derive(Clone, Debug, Default)]
pub struct Breakdown {
    /// The attribute whose values are counted; `None` counts the installed software.
    pub of: Option<String>,
    /// The attributes by which the devices are grouped.
    pub by: Vec<String>,
    /// The devices that count. Departed ones do only if it asks for them.
    pub filter: DeviceFilter,
}

/// The devices of one group that have one value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// The values of [`Breakdown::by`]; empty where the devices have none.
    pub group: Vec<String>,
    /// The value of [`Breakdown::of`], or else the version; empty if they have reported none.
    pub value: String,
    /// Their release, if the installed software is counted and has one.
    pub release: Option<ReleaseId>,
    /// Their number.
    pub devices: u64,
    /// The number of devices in their group.
    pub group_devices: u64,
}

impl Breakdown {
    /// Whether it counts the versions of all devices, and nothing else.
    pub fn is_plain(&self) -> bool {
        self.of.is_none() && self.by.is_empty() && self.filter == DeviceFilter::default()
    }

    /// The shares of a [plain](Self::is_plain) breakdown by the running counters; `None` if a device runs a version without a release.
    pub fn by_counters(catalog: &Catalog, counted: &ByRelease) -> Option<Vec<Share>> {
        let (mut releases, group_devices) = (BTreeMap::<_, u64>::new(), counted.values().sum());
        for ((_, release), devices) in counted {
            *releases.entry(release.as_ref()?).or_default() += devices;
        }
        let share = |(id, devices): (&ReleaseId, u64)| {
            let version = catalog.releases().get(id).and_then(|stored| version_of(catalog, &stored.body));
            let value = version.map(ToString::to_string).unwrap_or_default();
            Share { group: Vec::new(), value, release: Some(id.clone()), devices, group_devices }
        };
        Some(releases.into_iter().map(share).collect())
    }

    /// Counts the devices of some ranges of keys that the filter may admit; `None` if they give more than [`BREAKDOWN_ROWS_MAX`] rows.
    pub fn count(
        &self,
        (catalog, fleet_state): (&Catalog, &FleetState),
        product: &Product,
        ranges: impl Iterator<Item = KeyRange>,
        now: Timestamp,
    ) -> Option<Counted> {
        let (membership, mut shares, mut key) =
            (Membership::of(catalog, product), BTreeMap::<String, Share>::new(), String::new());
        let is_named =
            |wanted: &str| self.of.iter().chain(&self.by).chain(self.filter.attributes.keys()).any(|name| name == wanted);
        // An outline tells whether a device has departed, but no other condition.
        let detail = if is_named("condition") || self.filter.condition.is_some() { Detail::Full } else { Detail::Outline };
        let needs_cohort = is_named("cohort");
        let devices = ranges.flat_map(|KeyRange { first, end }| {
            let devices = Loaded::search_in(detail, catalog, fleet_state, &product.id, self.filter.terms(), first);
            devices.take_while(move |device| end.as_ref().is_none_or(|end| device.key < *end))
        });
        for device in devices {
            let known = device.known();
            let cohort = needs_cohort.then(|| membership.cohort_of(known.record, &known)).flatten();
            let condition = Signs::of(product, known.seen).condition(product, now);
            let is_counted = condition != Condition::Departed || self.filter.condition.is_some();
            if !is_counted || !is_in_service(&known) || !self.filter.admits((catalog, product), &known, cohort, || condition) {
                continue;
            }
            let attribute = |name: &String| match name.as_str() {
                "cohort" => cohort.map_or("", CohortId::as_str),
                "condition" => condition.as_str(),
                name => known.resolved_attribute(name).unwrap_or_default(),
            };
            let (value, release) = match (&self.of, known.seen.map_or(Software::Unreported, Seen::software)) {
                (Some(name), _) => (attribute(name), None),
                (None, Software::Release(id)) => ("", Some(id)),
                (None, Software::Unknown(name)) => (name, None),
                (None, Software::Nothing) => ("0", None),
                (None, Software::Unreported) => ("", None),
            };
            key.clear();
            for part in self.by.iter().map(attribute).chain([release.map_or("", ReleaseId::as_str), value]) {
                key.push_str(part);
                key.push(SEPARATOR);
            }
            if let Some(share) = shares.get_mut(&key) {
                share.devices += 1;
                continue;
            }
            (shares.len() < BREAKDOWN_ROWS_MAX).then_some(())?;
            let version = release.and_then(|id| version_of(catalog, &catalog.releases().get(id)?.body));
            let (group, value) =
                (self.by.iter().map(|name| attribute(name).to_owned()).collect(), version.map_or(value, |it| it.as_str()));
            shares.insert(
                key.clone(),
                Share { group, value: value.to_owned(), release: release.cloned(), devices: 1, group_devices: 0 },
            );
        }
        Some(Counted(shares))
    }
}

/// The shares of some devices, by their group and value.
#[derive(Debug)]
pub struct Counted(BTreeMap<String, Share>);

impl Counted {
    /// The shares of all parts, in the order of their groups; `None` if there are more than [`BREAKDOWN_ROWS_MAX`].
    pub fn sum(parts: impl IntoIterator<Item = Self>) -> Option<Vec<Share>> {
        let mut shares = BTreeMap::<String, Share>::new();
        for (key, share) in parts.into_iter().flat_map(|part| part.0) {
            shares.entry(key).and_modify(|sum| sum.devices += share.devices).or_insert(share);
        }
        let mut shares = Vec::from_iter(shares.into_values());
        shares.sort_by(|one, other| one.group.cmp(&other.group));
        for group in shares.chunk_by_mut(|one, other| one.group == other.group) {
            let total = group.iter().map(|share| share.devices).sum();
            group.iter_mut().for_each(|share| share.group_devices = total);
        }
        (shares.len() <= BREAKDOWN_ROWS_MAX).then_some(shares)
    }
}
