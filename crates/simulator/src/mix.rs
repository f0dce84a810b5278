//! Builds device groups from the shares of attribute values and tags.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Invalid, Policy, Ppm};

use crate::fleet::Group;

/// Groups of one fleet; more is refused.
const GROUPS_MAX: usize = 10_000;
/// The attribute value of all remaining devices.
const OTHER: &str = "other";
/// Default share of a tag, in parts per million.
const TAGGED: u32 = 1_000;

/// The smallest of the default models: 1% of the fleet.
pub const RARE_MODEL: &str = "model-20";

/// Shares of attribute values and tags, treated as independent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mix {
    /// The share of each value, by attribute. The remainder gets the value `other`.
    pub attributes: BTreeMap<String, BTreeMap<String, Ppm>>,
    /// Tags with their shares.
    pub tags: BTreeMap<String, Ppm>,
}

impl Mix {
    /// Adds defaults for what the policy mentions: equal shares for values, a small share for tags. A stage's domains cover the
    /// entire fleet; a selector's values leave a remainder.
    #[must_use]
    pub fn completed(mut self, policy: &Policy) -> Self {
        let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let (mut domains_of, mut tags) = (BTreeSet::new(), BTreeSet::new());
        for stage in &policy.stages {
            for (name, accepted) in &stage.selector.attributes {
                values.entry(name).or_default().extend(accepted.iter().map(String::as_str));
            }
            if let Some(domains) = &stage.domains {
                domains_of.insert(domains.key.as_str());
                values.entry(&domains.key).or_default().extend(domains.values.iter().map(String::as_str));
            }
            let selector = &stage.selector;
            tags.extend([&selector.tags_any_of, &selector.tags_all_of, &selector.tags_none_of].into_iter().flatten());
            if let tidegate_model::Exposure::Tags(any_of) = &stage.exposure {
                tags.extend(any_of);
            }
        }
        for (name, values) in values {
            let parts = values.len() + usize::from(!domains_of.contains(name));
            let share = u32::try_from(1_000_000 / parts.max(1)).unwrap_or(0);
            let share = Ppm::new(share).unwrap_or(Ppm::NOBODY);
            let shares = || values.into_iter().map(|value| (value.to_owned(), share)).collect();
            self.attributes.entry(name.to_owned()).or_insert_with(shares);
        }
        let tagged = Ppm::new(TAGGED).unwrap_or(Ppm::NOBODY);
        for tag in tags {
            self.tags.entry(tag.clone()).or_insert(tagged);
        }
        self
    }

    /// Splits `devices` into groups.
    ///
    /// # Errors
    /// The shares of an attribute exceed 100%, or there would be too many groups.
    pub fn groups(&self, devices: u64) -> Result<Vec<Group>, Invalid> {
        let mut groups = vec![Group { devices, ..Group::default() }];
        for (name, values) in &self.attributes {
            let named: u64 = values.values().map(|share| u64::from(share.get())).sum();
            // A rounding remainder does not form a group.
            let rest = 1_000_000_u64
                .checked_sub(named)
                .ok_or_else(|| Invalid::new(name.clone(), format!("{} %", named / 10_000), "must add up to at most 100 %"))?;
            let is_all = rest < values.len() as u64;
            let shares: Vec<(&str, u64)> = values
                .iter()
                .map(|(value, share)| (value.as_str(), u64::from(share.get())))
                .chain((!is_all).then_some((OTHER, rest)))
                .collect();
            groups = split(&groups, &shares, |group, value| drop(group.attributes.insert(name.clone(), value.to_owned())))?;
        }
        for (tag, share) in &self.tags {
            let with = u64::from(share.get());
            groups = split(&groups, &[("with", with), ("without", 1_000_000 - with)], |group, part| {
                if part == "with" {
                    group.tags.insert(tag.clone());
                }
            })?;
        }
        Ok(groups)
    }

    /// Like [`Mix::groups`]. Unless the mix has models, it adds 20 of unequal size, from `model-01` (28%) to [`RARE_MODEL`].
    ///
    /// # Errors
    /// See [`Mix::groups`].
    pub fn groups_with_models(&self, devices: u64) -> Result<Vec<Group>, Invalid> {
        let groups = self.groups(devices)?;
        if self.attributes.contains_key("model") || groups.len() * 20 > GROUPS_MAX {
            return Ok(groups);
        }
        // The share of a model is inversely proportional to its rank. These add up to 99%.
        let common: Vec<(String, u64)> = (1..20).rev().map(|rank| (format!("model-{rank:02}"), 279_050 / rank)).collect();
        let shares: Vec<(&str, u64)> =
            [(RARE_MODEL, 10_000)].into_iter().chain(common.iter().map(|(name, share)| (name.as_str(), *share))).collect();
        split(&groups, &shares, |group, model| drop(group.attributes.insert("model".to_owned(), model.to_owned())))
    }
}

/// Splits each group by shares; rounding remainders are distributed in order.
fn split(groups: &[Group], shares: &[(&str, u64)], name: impl Fn(&mut Group, &str)) -> Result<Vec<Group>, Invalid> {
    if groups.len() * shares.len() > GROUPS_MAX {
        let value = (groups.len() * shares.len()).to_string();
        return Err(Invalid::new("groups", value, format!("must be at most {GROUPS_MAX}: name fewer values and tags")));
    }
    let total: u64 = shares.iter().map(|(_, share)| share).sum();
    let mut parts = Vec::new();
    for group in groups {
        let (mut passed, mut given) = (0, 0);
        for (value, share) in shares {
            passed += share;
            let until =
                u64::try_from(u128::from(group.devices) * u128::from(passed) / u128::from(total.max(1))).unwrap_or(u64::MAX);
            let mut part = Group { devices: until - given, ..group.clone() };
            given = until;
            name(&mut part, value);
            parts.push(part);
        }
    }
    parts.retain(|part| part.devices > 0);
    Ok(parts)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn share(percent: u32) -> Ppm {
        Ppm::new(percent * 10_000).unwrap()
    }

    #[test]
    fn every_device_is_in_one_group() {
        let models = BTreeMap::from([("akita".to_owned(), share(10)), ("husky".to_owned(), share(25))]);
        let mix = Mix {
            attributes: BTreeMap::from([("model".to_owned(), models)]),
            tags: BTreeMap::from([("canary".to_owned(), share(1))]),
        };
        let groups = mix.groups(1_000_003).unwrap();
        assert_eq!(groups.iter().map(|group| group.devices).sum::<u64>(), 1_000_003);
        let of = |model: &str| {
            groups.iter().filter(|group| group.attributes["model"] == model).map(|group| group.devices).sum::<u64>()
        };
        assert_eq!((of("akita"), of("husky"), of("other")), (100_000, 250_001, 650_002));
        let tagged: u64 = groups.iter().filter(|group| group.tags.contains("canary")).map(|group| group.devices).sum();
        assert!((9_997..=10_000).contains(&tagged), "{tagged}");
    }

    #[test]
    fn the_rarest_default_model_is_one_percent() {
        let groups = Mix::default().groups_with_models(3_000).unwrap();
        let rarest = groups.iter().min_by_key(|group| group.devices).unwrap();
        assert_eq!((groups.len(), rarest.attributes["model"].as_str(), rarest.devices), (20, RARE_MODEL, 30));
    }

    #[test]
    fn shares_come_to_at_most_everybody() {
        let models = BTreeMap::from([("akita".to_owned(), share(60)), ("husky".to_owned(), share(41))]);
        let error = Mix { attributes: BTreeMap::from([("model".to_owned(), models)]), ..Mix::default() }.groups(10).unwrap_err();
        assert_eq!(error.to_string(), "model: \"101 %\" must add up to at most 100 %");
    }
}
