//! The attributes that a product's rules read. Only their changes are urgent for a device that reports something new at every check.

use std::collections::BTreeSet;

use tidegate_model::{Catalog, HoldScope, OverrideTarget, ProductId, Selector};

use crate::FleetState;
use crate::event::Sighting;

/// Those that decisions and gates read in any product.
const BUILT_IN: [&str; 9] = ["arch", "board", "cohort", "installer", "model", "os", "platform", "region", "version"];
const BUILT_IN_PREFIXES: [&str; 3] = ["agent.", "framework.", "tidegate."];

/// Their names, normalized as in a check.
pub struct RuleAttributes(BTreeSet<String>);

impl RuleAttributes {
    /// Reads the catalog, except for its devices and their automatic holds.
    #[must_use]
    pub fn of(catalog: &Catalog, product: &ProductId) -> Self {
        let cohorts = || catalog.cohorts().values().map(|stored| &stored.body).filter(|cohort| cohort.product == *product);
        let releases = || catalog.releases().values().map(|stored| &stored.body).filter(|release| release.product == *product);
        let stages =
            || releases().filter_map(|release| catalog.policies().get(&release.id)).flat_map(|policy| &policy.body.stages);
        let holds = catalog.all_holds().filter(|hold| hold.product == *product);
        let holds = holds.filter_map(|hold| if let HoldScope::Selector(selector) = &hold.scope { Some(selector) } else { None });
        let pins = catalog.overrides().values().map(|stored| &stored.body).filter(|pin| pin.product == *product);
        let pins =
            pins.filter_map(|pin| if let OverrideTarget::Selector(selector) = &pin.target { Some(selector) } else { None });
        let selectors =
            cohorts().flat_map(|cohort| &cohort.rules).chain(stages().map(|stage| &stage.selector)).chain(holds).chain(pins);
        let bundles = catalog.bundles().values().map(|stored| &stored.body).filter(|bundle| bundle.product == *product);
        let requirements = releases().map(|release| &release.requirement).chain(bundles.map(|bundle| &bundle.requires));
        let names = selectors
            .flat_map(|selector: &Selector| selector.attributes.keys())
            .chain(requirements.flat_map(|requirement| requirement.attributes.keys()))
            .chain(stages().filter_map(|stage| Some(&stage.domains.as_ref()?.key)))
            .chain(stages().flat_map(|stage| &stage.gate).flat_map(|gate| &gate.site));
        Self(names.collect::<BTreeSet<_>>().into_iter().map(|name| normalized(name)).collect())
    }

    fn contains(&self, name: &str) -> bool {
        let name = normalized(name);
        BUILT_IN.contains(&name.as_str())
            || tidegate_model::hardware::attributes().any(|own| own == name)
            || BUILT_IN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
            || self.0.contains(&name)
    }

    /// The sighting with the stored values of the attributes that no rule reads.
    #[must_use]
    pub fn without_other_changes(&self, fleet_state: &FleetState, sighting: &Sighting) -> Sighting {
        let (mut sighting, seen) = (sighting.clone(), fleet_state.device(&sighting.product, &sighting.device));
        for (name, stored) in seen.iter().flat_map(|seen| seen.facts.attributes()) {
            if let Some(value) = sighting.attributes.get_mut(name).filter(|value| *value != stored && !self.contains(name)) {
                stored.clone_into(value);
            }
        }
        sighting
    }
}

fn normalized(name: &str) -> String {
    name.trim().to_lowercase()
}
