//! Chooses the freezes that an `unfreeze` ends.

use tidegate_model::{CohortId, Hold, HoldKind, HoldScope, Invalid, ProductId, Timestamp};

use crate::holds::{audience, is_freeze_of};

/// The freezes of a product, as an `unfreeze` divides them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfreeze<'h> {
    /// Those of exactly its scope.
    pub ended: Vec<&'h Hold>,
    /// The others that are in force.
    pub remaining: Vec<&'h Hold>,
}

/// Divides the `holds` of a product. Fails if only freezes of a wider or narrower scope are in force, which others may rely on.
pub fn plan<'h>(
    holds: &'h [Hold],
    product: &ProductId,
    cohort: Option<&CohortId>,
    now: Timestamp,
) -> Result<Unfreeze<'h>, Invalid> {
    let scope = cohort.cloned().map_or(HoldScope::Product, HoldScope::Cohort);
    let (ended, mut remaining): (Vec<_>, Vec<_>) = holds.iter().partition(|it| it.scope == scope && is_freeze_of(it, cohort));
    remaining.retain(|hold| hold.kind == HoldKind::Freeze && hold.is_in_force(now));
    let overlaps = |hold: &&&Hold| is_freeze_of(hold, None) && (cohort.is_none() || hold.scope == HoldScope::Product);
    let Some(other) = remaining.iter().find(overlaps).filter(|_| ended.is_empty()) else {
        return Ok(Unfreeze { ended, remaining });
    };
    let flag = if let HoldScope::Cohort(cohort) = &other.scope { format!(" --cohort {cohort}") } else { String::new() };
    let rule = format!(
        "has no freeze of its own, but there is one of {}. Nothing was changed. To end that: tidegate unfreeze {product}{flag}",
        audience(other)
    );
    Err(cohort.map_or(Invalid::new("product", product.as_str(), rule.clone()), |it| Invalid::new("cohort", it.as_str(), rule)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::fixtures::{Cluster, NOW};

    #[test]
    fn an_unfreeze_ends_only_the_freezes_of_its_own_scope() {
        let (whole, part) = ("product: web", "cohort: stable");
        for (scopes, of_product, of_cohort) in
            [(&[][..], Some(0), Some(0)), (&[whole], Some(1), None), (&[part], None, Some(1)), (&[whole, part], Some(1), Some(1))]
        {
            let mut cluster = Cluster::with_versions(&[]);
            for (id, scope) in scopes.iter().enumerate() {
                cluster.apply(&format!("{{kind: hold, id: h{id}, product: web, hold: freeze, scope: {{{scope}}}}}"));
            }
            let (holds, target) =
                (Vec::from_iter(cluster.catalog().holds().values().map(|it| it.body.clone())), cluster.target());
            let ended = |cohort| plan(&holds, &target.product, cohort, NOW).ok().map(|plan| plan.ended.len());
            assert_eq!((ended(None), ended(Some(&target.cohort))), (of_product, of_cohort), "{scopes:?}");
        }
    }
}
