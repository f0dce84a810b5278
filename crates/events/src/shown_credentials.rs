//! A key that has shown a credential never counts without one, even in a product that admits devices without any.
//!
//! The device's last sighting names its issuer. A check without a credential is discarded here, so it cannot replace that sighting.

use std::collections::BTreeSet;

use tidegate_fleet::FleetState;
use tidegate_gateway::admission::{Admitted, Discard};
use tidegate_model::identity::ISSUER_ATTRIBUTE;
use tidegate_model::{DeviceKey, ProductId};

use crate::events::Events;

/// The issuer of a device that has shown its own token. Its record says whether it still needs that.
pub(crate) const TOKEN_ISSUER: &str = "token";

impl Events {
    /// Turns the verdicts of unproven reports into discards, if their keys have shown a credential. `senders` has the product and
    /// device of each.
    pub(crate) fn require_shown_credentials<'a>(
        &self,
        senders: impl Iterator<Item = (&'a str, &'a str)>,
        verdicts: &mut [Result<Admitted, Discard>],
    ) {
        let guards = self.replica.snapshots.peek().state.trust().products.clone();
        let has_issuers = |product: &str| guards.get(product).is_some_and(|it| it.issuers.len() + it.revoked_issuers.len() > 0);
        let mut proven = BTreeSet::new();
        for (sender, verdict) in senders.zip(verdicts).filter(|((product, _), _)| has_issuers(product)) {
            match *verdict {
                Ok(Admitted::Proven) => drop(proven.insert(sender)),
                Ok(Admitted::Unproven(cause))
                    if proven.contains(&sender)
                        || self.records.with_replicated(|fleet_state| has_shown_credential(fleet_state, sender)) =>
                {
                    *verdict = Err(Discard::Unauthenticated(cause));
                }
                Ok(Admitted::Unproven(_) | Admitted::Operator) | Err(_) => {}
            }
        }
    }
}

fn has_shown_credential(fleet_state: &FleetState, (product, device): (&str, &str)) -> bool {
    let ids = ProductId::new(product).ok().zip(DeviceKey::new(device).ok());
    let sighting = ids.and_then(|(product, device)| fleet_state.last_sighting(&product, &device));
    sighting.is_some_and(|sighting| sighting.attributes.get(ISSUER_ATTRIBUTE).is_some_and(|issuer| issuer != TOKEN_ISSUER))
}
