//! Health check for forgotten freezes, such as those of `cluster restore`.

use tidegate_model::{Hold, HoldKind, HoldScope, Timestamp};

use super::Finding;

/// Warns about a freeze of an entire product or cohort that is in force and does not expire.
pub fn of_freeze(hold: &Hold, now: Timestamp) -> Option<Finding> {
    let scope = match &hold.scope {
        HoldScope::Product => format!("product {}", hold.product),
        HoldScope::Cohort(cohort) => format!("cohort {}/{cohort}", hold.product),
        HoldScope::Device(_) | HoldScope::Selector(_) => return None,
    };
    let is_indefinite = hold.kind == HoldKind::Freeze && !hold.is_limited() && hold.until.is_none() && hold.is_in_force(now);
    is_indefinite.then(|| {
        let reason = if hold.reason.is_empty() { String::new() } else { format!(": {}", hold.reason) };
        Finding::warning("freeze", format!("{scope} is frozen indefinitely{reason}"), format!("tidegate delete hold {}", hold.id))
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{BundleId, HoldId, Principal, ProductId};

    use super::*;

    #[test]
    fn only_an_indefinite_freeze_of_all_releases_is_reported() {
        let found = |alter: fn(&mut Hold)| {
            let mut hold = Hold {
                id: HoldId::new("winter").unwrap(),
                product: ProductId::new("os").unwrap(),
                scope: HoldScope::Product,
                kind: HoldKind::Freeze,
                release: None,
                bundle: None,
                from: Timestamp::from_secs(1),
                until: None,
                window: None,
                critical_pierces: false,
                reason: "review".to_owned(),
                author: Principal::new("ops").unwrap(),
            };
            alter(&mut hold);
            of_freeze(&hold, Timestamp::from_secs(2)).map(|finding| finding.found)
        };
        assert_eq!(found(|_| ()).unwrap(), "product os is frozen indefinitely: review");
        assert_eq!(found(|hold| hold.until = Some(Timestamp::from_secs(3))), None);
        assert_eq!(found(|hold| hold.from = Timestamp::from_secs(3)), None);
        assert_eq!(found(|hold| hold.bundle = BundleId::new("b1").ok()), None);
        assert_eq!(found(|hold| hold.kind = HoldKind::Consent), None);
    }
}
