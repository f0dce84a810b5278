//! Cohort assignment from the catalog, for fleet scans without a snapshot. A test shows that [`crate::decide()`] agrees.

use std::borrow::Cow;

use tidegate_model::{Catalog, Cohort, CohortId, Created, Device, DeviceFacts, Product, Selector};

use crate::spelling::Tidy as _;

/// The cohort rules of one product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership<'c> {
    /// Rules, of the earliest created cohort first.
    rules: Vec<(Created, &'c CohortId, Cow<'c, [Selector]>)>,
    cohorts: Vec<&'c CohortId>,
    default: Option<&'c CohortId>,
}

impl<'c> Membership<'c> {
    /// Of a product of this catalog.
    #[must_use]
    pub fn of(catalog: &'c Catalog, product: &'c Product) -> Self {
        let of_product = catalog.cohorts().values().filter(|stored| stored.body.product == product.id);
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
        Self { rules, cohorts, default: product.default_cohort.as_ref() }
    }

    /// The device's cohort, by precedence: its record's, the first matching rule's, the reported one (unregistered devices only),
    /// the default. `None` if its record names a missing cohort.
    #[must_use]
    pub fn cohort(&self, record: Option<&Device>, facts: &impl DeviceFacts) -> Option<&'c CohortId> {
        if let Some(named) = record.and_then(|device| device.cohort.as_ref()) {
            return self.find(named.as_str());
        }
        let matches = |selectors: &[Selector]| selectors.iter().any(|selector| selector.matches(facts));
        if let Some((_, id, _)) = self.rules.iter().find(|(_, _, selectors)| matches(selectors)) {
            return Some(*id);
        }
        let named = if record.is_none() { facts.attribute("cohort").and_then(|name| self.find(name)) } else { None };
        named.or_else(|| self.find(self.default?.as_str()))
    }

    fn find(&self, id: &str) -> Option<&'c CohortId> {
        self.cohorts.binary_search_by(|cohort| cohort.as_str().cmp(id)).ok().map(|at| self.cohorts[at])
    }
}
