//! Warns about reverts and overrides that the cluster offers, but agents with a pinned root refuse.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_machine::State;
use tidegate_machine::limits::WARNINGS_MAX;
use tidegate_model::{BundleId, Catalog, ObjectRef, ProductId, ReleaseId};
use tidegate_proto::types::v1 as types;
use tidegate_tuf::{History, Root, Targets};

const VERSIONS_SHOWN_MAX: usize = 5;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Downgrade<'c> {
    product: &'c ProductId,
    /// `None` for an override, whose devices may run any version.
    from: Option<&'c str>,
    to: &'c str,
}

/// Adds the warnings for the objects of `outcome`, as they are in the catalog `after` it.
pub(crate) fn warn(outcome: &mut types::Outcome, after: &Catalog, state: &State) {
    let names = outcome.objects.iter().filter_map(|object| ObjectRef::try_from(object.object.clone()?).ok());
    let downgrades: BTreeMap<_, _> = names.filter_map(|name| Some((Downgrade::of(after, &name)?, name))).collect();
    let mut signed = BTreeMap::new();
    let warnings = downgrades.iter().filter_map(|(downgrade, name)| {
        let targets = signed.entry(downgrade.product).or_insert_with(|| targets(state, downgrade.product)).as_ref()?;
        Some(types::Warning {
            code: "DOWNGRADE_NOT_SIGNED".to_owned(),
            object: Some(name.into()),
            message: downgrade.refusal(targets)?,
        })
    });
    outcome.warnings.extend(warnings.take(WARNINGS_MAX.saturating_sub(outcome.warnings.len())));
}

fn targets(state: &State, product: &ProductId) -> Option<Targets> {
    let repository = state.trust().products.get(product)?.repository.as_ref()?;
    Targets::verify(&Root::verify(&repository.roots).ok()?, product.as_str(), &repository.targets.json).ok()
}

impl<'c> Downgrade<'c> {
    fn of(catalog: &'c Catalog, name: &ObjectRef) -> Option<Self> {
        let version = |id: &BundleId| Some(catalog.bundles().get(id)?.body.version.as_ref()?.as_str());
        let release = |id: &ReleaseId| catalog.releases().get(id).map(|stored| &stored.body);
        if let ObjectRef::Override(id) = name {
            let chosen = &catalog.overrides().get(id).filter(|stored| stored.body.allow_downgrade)?.body;
            return Some(Self { product: &chosen.product, from: None, to: version(&chosen.bundle)? });
        }
        let ObjectRef::Release(id) = name else { return None };
        let withdrawn = release(id)?;
        let to = version(&release(withdrawn.rollout.revert_to.as_ref()?)?.bundle)?;
        Some(Self { product: &withdrawn.product, from: Some(version(&withdrawn.bundle)?), to })
    }

    /// Applies the agent's rule. The cluster itself offers no lower security epoch.
    fn refusal(&self, targets: &Targets) -> Option<String> {
        let to = self.to;
        let Some(offered) = targets.statement(to) else {
            return Some(format!(
                "agents with --root refuse {to}, which is not signed; sign it with `tidegate bundle sign {to}`"
            ));
        };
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
