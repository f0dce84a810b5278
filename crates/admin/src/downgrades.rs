//! Warns about reverts and overrides that the cluster offers, but agents with a pinned root refuse.

use std::collections::BTreeMap;

use tidegate_events::{Downgrade, SignedDowngrades};
use tidegate_machine::State;
use tidegate_machine::limits::WARNINGS_MAX;
use tidegate_model::{Catalog, ObjectRef};
use tidegate_proto::types::v1 as types;

/// Adds the warnings for the objects of `outcome`, as they are in the catalog `after` it.
pub(crate) fn warn(outcome: &mut types::Outcome, after: &Catalog, state: &State) {
    let names = outcome.objects.iter().filter_map(|object| ObjectRef::try_from(object.object.clone()?).ok());
    let downgrades: BTreeMap<_, _> = names.filter_map(|name| Some((Downgrade::of(after, &name)?, name))).collect();
    let signed = SignedDowngrades::new(state.trust().clone());
    let warnings = downgrades.iter().flat_map(|(downgrade, name)| {
        let warning =
            move |message| types::Warning { code: "DOWNGRADE_NOT_SIGNED".to_owned(), object: Some(name.into()), message };
        signed.refusals(downgrade).into_iter().map(warning)
    });
    outcome.warnings.extend(warnings.take(WARNINGS_MAX.saturating_sub(outcome.warnings.len())));
}
