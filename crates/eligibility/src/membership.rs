//! Cohort assignment from the catalog, for fleet scans without a snapshot. A test shows that [`crate::decide()`] agrees.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use tidegate_model::hardware::Hardware;
use tidegate_model::{Catalog, Cohort, CohortId, Created, Device, DeviceFacts, DeviceRecord, Feature, Product, Selector, board};

use crate::spelling::Tidy as _;

/// The cohort rules of one product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership<'c> {
    /// Rules, of the earliest created cohort first.
    rules: Vec<(Created, &'c CohortId, Cow<'c, [Selector]>)>,
    index: RuleIndex,
    cohorts: Vec<&'c CohortId>,
    default: Option<&'c CohortId>,
    has_boards: bool,
}

impl<'c> Membership<'c> {
    /// Of a product of this catalog.
    #[must_use]
    pub fn of(catalog: &'c Catalog, product: &'c Product) -> Self {
        let first = (product.id.clone(), CohortId::new("0").expect("the smallest id"));
        let of_product =
            catalog.cohorts().range(first..).map(|(_, stored)| stored).take_while(|stored| stored.body.product == product.id);
        let mut rules = Vec::new();
        let mut cohorts = Vec::new();
        for stored in of_product {
            let cohort: &Cohort = &stored.body;
            cohorts.push(&cohort.id);
            if !cohort.rules.is_empty() {
                let own = if cohort.is_tidy() { Cow::from(&cohort.rules) } else { Cow::from(cohort.tidied().rules) };
                rules.push((stored.created, &cohort.id, own));
            }
        }
        rules.sort_by_key(|(created, id, _)| (*created, *id));
        cohorts.sort();
        let index = RuleIndex::of(rules.iter().map(|(_, _, selectors)| &**selectors));
        Self { rules, index, cohorts, default: product.default_cohort.as_ref(), has_boards: product.has(Feature::Boards) }
    }

    /// The device's cohort, by precedence: its record's, the first matching rule's, the reported one,
    /// the default; and then that of its board below it. `None` if its record names a missing cohort.
    #[must_use]
    pub fn cohort(&self, record: Option<&Device>, facts: &impl DeviceFacts) -> Option<&'c CohortId> {
        self.assign(record.and_then(|device| device.cohort.as_ref().map(CohortId::as_str)), facts)
    }

    /// The same for a packed record.
    #[must_use]
    pub fn cohort_of(&self, record: Option<&DeviceRecord>, facts: &impl DeviceFacts) -> Option<&'c CohortId> {
        self.assign(record.and_then(DeviceRecord::cohort), facts)
    }

    /// `record` is the cohort that the device's record names.
    fn assign(&self, record: Option<&str>, facts: &impl DeviceFacts) -> Option<&'c CohortId> {
        let parent = self.assign_parent(record, facts)?;
        let of_board = || board::find_cohort(parent.as_str(), &Hardware(|name: &str| facts.attribute(name)), |id| self.find(id));
        self.has_boards.then(of_board).flatten().or(Some(parent))
    }

    fn assign_parent(&self, record: Option<&str>, facts: &impl DeviceFacts) -> Option<&'c CohortId> {
        if let Some(named) = record {
            return self.find(named);
        }
        let matches = |rule: &usize| self.rules[*rule].2.iter().any(|selector| selector.matches(facts));
        if let Some(rule) = self.index.first(facts, matches) {
            return Some(self.rules[rule].1);
        }
        let named = facts.attribute("cohort").and_then(|name| self.find(name));
        named.or_else(|| self.find(self.default?.as_str()))
    }

    fn find(&self, id: &str) -> Option<&'c CohortId> {
        self.cohorts.binary_search_by(|cohort| cohort.as_str().cmp(id)).ok().map(|at| self.cohorts[at])
    }
}

/// Finds the rules that a device may match by its attribute values, so that a cohort for each site does not cost a scan of all sites.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuleIndex {
    /// The first attribute of each selector.
    names: BTreeSet<String>,
    /// The hash of that attribute with each accepted value, and the position of the rule. Sorted.
    by_value: Vec<(u64, usize)>,
    /// The same for each device of a selector that names no attribute.
    by_device: Vec<(u64, usize)>,
    /// Rules with a selector that names neither.
    others: Vec<usize>,
}

impl RuleIndex {
    pub(crate) fn of<'r>(rules: impl Iterator<Item = &'r [Selector]>) -> Self {
        let mut index = Self::default();
        for (rule, selector) in
            rules.enumerate().flat_map(|(rule, selectors)| selectors.iter().map(move |selector| (rule, selector)))
        {
            let Some((name, values)) = selector.attributes.first_key_value() else {
                index.by_device.extend(selector.devices.iter().map(|key| (hash("", key.as_str()), rule)));
                index.others.extend(selector.devices.is_empty().then_some(rule));
                continue;
            };
            if !index.names.contains(name) {
                index.names.insert(name.clone());
            }
            index.by_value.extend(values.iter().map(|value| (hash(name, value), rule)));
        }
        index.by_value.sort_unstable();
        index.by_device.sort_unstable();
        index
    }

    /// The first rule that `matches`.
    pub(crate) fn first(&self, facts: &impl DeviceFacts, matches: impl Fn(&usize) -> bool) -> Option<usize> {
        let search = |sorted: &[(u64, usize)], wanted: u64| {
            let from = sorted.partition_point(|(hash, _)| *hash < wanted);
            sorted[from..].iter().take_while(|(hash, _)| *hash == wanted).map(|(_, rule)| *rule).find(&matches)
        };
        let by_attribute = self.names.iter().filter_map(|name| search(&self.by_value, hash(name, facts.attribute(name)?)));
        let by_device = facts.key().filter(|_| !self.by_device.is_empty()).and_then(|key| search(&self.by_device, hash("", key)));
        by_attribute.chain(by_device).chain(self.others.iter().copied().find(&matches)).min()
    }
}

fn hash(name: &str, value: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((name, value))
}
