//! Normalizes catalog objects at compile time, since old manifests and API clients may not have. Stored objects are unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_model::{
    Attributes, Bundle, Cell, Cohort, Device, DeviceRecord, Domains, Exposure, Framework, Gate, Hold, HoldScope, Override,
    OverrideTarget, PassedStage, Policy, ProductId, Release, Requirement, Selector, Stage, Stored,
};

use crate::spelling::{attribute_name, composed, is_known_name, is_one_tag, is_plain, plain, tags_in};

/// A value that contains attribute names, attribute values or tags.
pub trait Tidy: Clone {
    /// True if all of them are normalized.
    fn is_tidy(&self) -> bool;

    /// A normalized copy.
    #[must_use]
    fn tidied(&self) -> Self;
}

/// Normalizes an object, without copying if it already is.
#[must_use]
pub fn tidy<T: Tidy>(stored: &Arc<Stored<T>>) -> Arc<Stored<T>> {
    if stored.body.is_tidy() {
        return stored.clone();
    }
    Arc::new(Stored { version: stored.version, created: stored.created, body: stored.body.tidied() })
}

/// The same for a device of `product`.
pub(crate) fn tidy_record(product: &ProductId, record: &DeviceRecord) -> DeviceRecord {
    if are_facts_tidy(record.attributes(), record.tags()) {
        return record.clone();
    }
    DeviceRecord::of(&tidy(&Arc::new(record.to_stored(product))))
}

fn are_facts_tidy<'a>(mut attributes: impl Iterator<Item = (&'a str, &'a str)>, mut tags: impl Iterator<Item = &'a str>) -> bool {
    attributes.all(|(name, value)| is_known_name(name) && is_plain(value)) && tags.all(is_one_tag)
}

fn known_name(name: &str) -> String {
    composed(attribute_name(name)).into_owned()
}

fn are_plain(texts: &BTreeSet<String>) -> bool {
    texts.iter().all(|text| is_plain(text))
}

fn all_plain(texts: &BTreeSet<String>) -> BTreeSet<String> {
    texts.iter().map(|text| plain(text)).collect()
}

/// Accepted values by attribute.
type Accepted = BTreeMap<String, BTreeSet<String>>;

fn is_accepted_tidy(accepted: &Accepted) -> bool {
    accepted.iter().all(|(name, values)| is_known_name(name) && are_plain(values))
}

/// Conditions on two spellings of one attribute are intersected.
fn accepted_tidied(accepted: &Accepted) -> Accepted {
    let mut tidied = Accepted::new();
    for (name, values) in accepted {
        let values = all_plain(values);
        let name = known_name(name);
        let both = tidied.get(&name).map(|before| before & &values);
        tidied.insert(name, both.unwrap_or(values));
    }
    tidied
}

impl Tidy for Selector {
    fn is_tidy(&self) -> bool {
        is_accepted_tidy(&self.attributes)
            && [&self.tags_any_of, &self.tags_all_of, &self.tags_none_of].into_iter().all(are_plain)
    }

    fn tidied(&self) -> Self {
        Self {
            attributes: accepted_tidied(&self.attributes),
            tags_any_of: all_plain(&self.tags_any_of),
            tags_all_of: all_plain(&self.tags_all_of),
            tags_none_of: all_plain(&self.tags_none_of),
            devices: self.devices.clone(),
        }
    }
}

impl Tidy for Requirement {
    fn is_tidy(&self) -> bool {
        is_accepted_tidy(&self.attributes) && self.frameworks.iter().all(|framework| is_plain(&framework.name))
    }

    fn tidied(&self) -> Self {
        let framework = |of: &Framework| Framework { name: plain(&of.name), ..of.clone() };
        Self {
            attributes: accepted_tidied(&self.attributes),
            frameworks: self.frameworks.iter().map(framework).collect(),
            ..self.clone()
        }
    }
}

impl Tidy for Exposure {
    fn is_tidy(&self) -> bool {
        match self {
            Self::Tags(tags) => are_plain(tags),
            Self::All | Self::Percent { .. } | Self::Count(_) | Self::Ramp(_) | Self::Proven(_) => true,
        }
    }

    fn tidied(&self) -> Self {
        match self {
            Self::Tags(tags) => Self::Tags(all_plain(tags)),
            Self::All | Self::Percent { .. } | Self::Count(_) | Self::Ramp(_) | Self::Proven(_) => self.clone(),
        }
    }
}

impl Tidy for Domains {
    fn is_tidy(&self) -> bool {
        is_known_name(&self.key) && self.values.iter().all(|value| is_plain(value))
    }

    fn tidied(&self) -> Self {
        Self { key: known_name(&self.key), values: self.values.iter().map(|value| plain(value)).collect(), ..self.clone() }
    }
}

impl Tidy for Gate {
    fn is_tidy(&self) -> bool {
        self.isolate.iter().chain(&self.site).all(|name| is_known_name(name))
    }

    fn tidied(&self) -> Self {
        let names = |names: &Vec<String>| names.iter().map(|name| known_name(name)).collect();
        Self { isolate: names(&self.isolate), site: self.site.as_deref().map(known_name), ..self.clone() }
    }
}

impl Tidy for Stage {
    fn is_tidy(&self) -> bool {
        let parts = self.selector.is_tidy() && self.exposure.is_tidy();
        parts && self.domains.as_ref().is_none_or(Tidy::is_tidy) && self.gate.as_ref().is_none_or(Tidy::is_tidy)
    }

    fn tidied(&self) -> Self {
        Self {
            selector: self.selector.tidied(),
            exposure: self.exposure.tidied(),
            domains: self.domains.as_ref().map(Tidy::tidied),
            gate: self.gate.as_ref().map(Tidy::tidied),
            ..self.clone()
        }
    }
}

impl Tidy for Policy {
    fn is_tidy(&self) -> bool {
        self.stages.iter().all(Tidy::is_tidy)
    }

    fn tidied(&self) -> Self {
        Self { stages: self.stages.iter().map(Tidy::tidied).collect(), ..self.clone() }
    }
}

impl Tidy for Release {
    fn is_tidy(&self) -> bool {
        self.requirement.is_tidy()
            && self.rollout.cells.keys().all(|value| is_plain(value))
            && self.rollout.passed.iter().all(|passed| passed.exposure.is_tidy())
    }

    fn tidied(&self) -> Self {
        let mut release = self.clone();
        release.requirement = self.requirement.tidied();
        let cell = |(value, cell): (&String, &Cell)| (plain(value), *cell);
        release.rollout.cells = self.rollout.cells.iter().map(cell).collect();
        let passed = |passed: &PassedStage| PassedStage { exposure: passed.exposure.tidied(), ..passed.clone() };
        release.rollout.passed = self.rollout.passed.iter().map(passed).collect();
        release
    }
}

impl Tidy for Bundle {
    fn is_tidy(&self) -> bool {
        self.requires.is_tidy()
    }

    fn tidied(&self) -> Self {
        Self { requires: self.requires.tidied(), ..self.clone() }
    }
}

impl Tidy for Cohort {
    fn is_tidy(&self) -> bool {
        self.rules.iter().all(Tidy::is_tidy)
    }

    fn tidied(&self) -> Self {
        Self { rules: self.rules.iter().map(Tidy::tidied).collect(), ..self.clone() }
    }
}

impl Tidy for Hold {
    fn is_tidy(&self) -> bool {
        match &self.scope {
            HoldScope::Selector(selector) => selector.is_tidy(),
            HoldScope::Device(_) | HoldScope::Cohort(_) | HoldScope::Product => true,
        }
    }

    fn tidied(&self) -> Self {
        match &self.scope {
            HoldScope::Selector(selector) => Self { scope: HoldScope::Selector(selector.tidied()), ..self.clone() },
            HoldScope::Device(_) | HoldScope::Cohort(_) | HoldScope::Product => self.clone(),
        }
    }
}

impl Tidy for Override {
    fn is_tidy(&self) -> bool {
        match &self.target {
            OverrideTarget::Selector(selector) => selector.is_tidy(),
            OverrideTarget::Devices(_) => true,
        }
    }

    fn tidied(&self) -> Self {
        match &self.target {
            OverrideTarget::Selector(selector) => Self { target: OverrideTarget::Selector(selector.tidied()), ..self.clone() },
            OverrideTarget::Devices(_) => self.clone(),
        }
    }
}

impl Tidy for Device {
    fn is_tidy(&self) -> bool {
        are_facts_tidy(self.attributes.iter(), self.tags.iter().map(String::as_str))
    }

    fn tidied(&self) -> Self {
        let attribute = |(name, value): (&str, &str)| (known_name(name), plain(value));
        Self {
            attributes: self.attributes.iter().map(attribute).collect::<Attributes>(),
            tags: self.tags.iter().flat_map(|tag| tags_in(tag)).map(plain).collect(),
            ..self.clone()
        }
    }
}
