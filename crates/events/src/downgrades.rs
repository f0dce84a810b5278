//! Finds reverts and overrides that the cluster offers, but agents with a pinned root refuse.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use tidegate_machine::Trust;
use tidegate_model::{BundleId, Catalog, ObjectRef, ProductId, ReleaseId};
use tidegate_tuf::{History, Root, Statement, Targets};

const VERSIONS_SHOWN_MAX: usize = 5;

/// The signed metadata of a cluster. Each product's is verified at its first use.
pub struct SignedDowngrades {
    trust: Trust,
    targets: Mutex<BTreeMap<ProductId, Option<Targets>>>,
}

/// A step back to an older version.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Downgrade<'c> {
    product: &'c ProductId,
    /// `None` for an override, whose devices may run any version.
    from: Option<&'c str>,
    to: &'c str,
    /// Only files can be signed.
    has_files: bool,
}

impl SignedDowngrades {
    /// Reads nothing yet.
    #[must_use]
    pub fn new(trust: Trust) -> Self {
        Self { trust, targets: Mutex::default() }
    }

    /// Why agents refuse the downgrade, in the order of the remedies; empty if they accept it, or the product is not signed.
    pub fn refusals(&self, downgrade: &Downgrade<'_>) -> Vec<String> {
        let product = downgrade.product;
        let verify = || {
            let repository = self.trust.products.get(product)?.repository.as_ref()?;
            Targets::verify(&Root::verify(&repository.roots).ok()?, product.as_str(), &repository.targets.json).ok()
        };
        let mut targets = self.targets.lock().unwrap_or_else(PoisonError::into_inner);
        targets.entry(product.clone()).or_insert_with(verify).as_ref().map(|it| downgrade.refusals(it)).unwrap_or_default()
    }
}

impl<'c> Downgrade<'c> {
    /// That of a withdrawn release or an override, if it has one.
    #[must_use]
    pub fn of(catalog: &'c Catalog, name: &ObjectRef) -> Option<Self> {
        let version = |id: &BundleId| Some(catalog.bundles().get(id)?.body.version.as_ref()?.as_str());
        let release = |id: &ReleaseId| catalog.releases().get(id).map(|stored| &stored.body);
        let to = |product, from, id: &BundleId| {
            Some(Self { product, from, to: version(id)?, has_files: !catalog.bundles().get(id)?.body.artifacts.is_empty() })
        };
        if let ObjectRef::Override(id) = name {
            let chosen = &catalog.overrides().get(id).filter(|stored| stored.body.allow_downgrade)?.body;
            return to(&chosen.product, None, &chosen.bundle);
        }
        let ObjectRef::Release(id) = name else { return None };
        let withdrawn = release(id)?;
        to(&withdrawn.product, Some(version(&withdrawn.bundle)?), &release(withdrawn.rollout.revert_to.as_ref()?)?.bundle)
    }

    fn refusals(&self, targets: &Targets) -> Vec<String> {
        let Self { product, to, .. } = *self;
        if let Some(offered) = targets.statement(to) {
            return Vec::from_iter(self.refusal_of_signed(offered, targets));
        }
        if !self.has_files {
            return vec![format!(
                "agents with --root refuse {to}, which has no file to sign; go back to a version that has one, or deploy a higher version than they run"
            )];
        }
        // Once signed, it has the product's version scheme. Assuming the highest epoch leaves no running version out.
        let any = targets.files.values().map(|file| &file.statement).max_by_key(|it| it.security_epoch);
        let then = any.and_then(|it| self.refusal_of_signed(&Statement { version: to.to_owned(), ..it.clone() }, targets));
        let unsigned = format!(
            "agents with --root refuse {to}, which is not signed; sign it with `tidegate bundle sign {to} --product {product} --keys DIR --file FILE`"
        );
        [unsigned].into_iter().chain(then).collect()
    }

    /// Applies the agent's rule. The cluster itself offers no lower security epoch.
    fn refusal_of_signed(&self, offered: &Statement, targets: &Targets) -> Option<String> {
        let statements = targets.files.values().map(|file| &file.statement);
        let mut refusals = statements
            .filter(|running| {
                self.from.is_none_or(|from| from == running.version) && running.security_epoch <= offered.security_epoch
            })
            .filter_map(|running| Some((running.version.as_str(), History::of(running).allow(offered).err()?)));
        let (first, cause) = refusals.next()?;
        let versions: BTreeSet<_> = refusals.map(|(version, _)| version).chain([first]).collect();
        let more = if versions.len() > VERSIONS_SHOWN_MAX { " or others" } else { "" };
        let shown = Vec::from_iter(versions.into_iter().take(VERSIONS_SHOWN_MAX)).join(", ");
        Some(format!("agents with --root that have run {shown}{more} refuse this downgrade: {}", cause.message))
    }
}
