//! Keeps a lower version from becoming the latest release, where it would strand devices.

use tidegate_client::Client;
use tidegate_model::{
    Catalog, Command, Document, GraphPlacement, ObjectRef, Product, Release, ReleaseId, ReleaseSpec, RolloutState, Spec,
    VersionText,
};
use tidegate_planning::graph;
use tidegate_planning::release::Target;

use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{lookup, time};

/// The flags that decide where a release goes.
#[derive(Clone, Copy)]
pub struct Options {
    /// Whether it is published now. A draft only gets a warning.
    pub is_publishing: bool,
    /// `--supersede`.
    pub supersede: bool,
    /// `--insert-unphased`.
    pub insert: bool,
}

/// The release before which `version` is inserted; `None` if it becomes the latest.
pub fn successor(catalog: &Catalog, target: &Target, version: &VersionText, options: Options) -> Outcome<Option<ReleaseId>> {
    let superseded = graph::constrained_latest(catalog, target, time::now()).filter(|_| options.supersede);
    for Release { id, .. } in graph::abandoned_above(catalog, target, version, superseded) {
        note(format!(
            "warning: devices that run {id} do not go down to {version}; to revert them: tidegate rollout undo {id} --revert"
        ));
    }
    let Some(Release { id, .. }) = graph::higher(catalog, target, version, superseded) else { return Ok(None) };
    if options.insert {
        return Ok(Some(id.clone()));
    }
    let problem = format!(
        "{version} is below {id}: as the latest release of cohort {}, it would keep devices from getting that one",
        target.cohort
    );
    if !options.is_publishing {
        note(format!("warning: {problem}"));
        return Ok(None);
    }
    Err(Failure::Refused(format!(
        "GRAPH_INVALID: {problem}. Nothing was changed. Either\n  \
         give the fix a version above all others, to roll it out in stages; or\n  \
         add --insert-unphased, to offer it at once to the devices that cannot get {id}; or\n  \
         withdraw the higher version first: tidegate rollout undo {id}"
    )))
}

/// Checks the version of a draft that is about to be published. Returns the write that makes it an insertion, if it must be one.
pub async fn place_draft(client: &Client, id: &ReleaseId, supersede: bool, insert: bool) -> Outcome<Option<Command>> {
    let Some(stored) = lookup::find::<Release>(client, &ObjectRef::Release(id.clone())).await? else { return Ok(None) };
    let draft = &stored.body;
    let Some(version) = draft.version.as_ref().filter(|_| !draft.linked && draft.place == GraphPlacement::Latest) else {
        return Ok(None);
    };
    let product: Product = lookup::get(client, &ObjectRef::Product(draft.product.clone())).await?;
    let target = Target::existing(&product, Some(draft.cohort.clone())).expect("a cohort is given");
    let (catalog, _) = lookup::catalog(client, &draft.product).await?;
    let next = successor(&catalog, &target, version, Options { is_publishing: true, supersede, insert })?;
    Ok(next.map(|next| {
        let mut spec = ReleaseSpec::of(draft);
        graph::insert_before(&catalog, &next, &mut spec);
        Command::Apply(vec![Document { spec: Spec::Release(Box::new(spec)), expected_version: Some(stored.version) }])
    }))
}

/// Fails before the upload if publishing would fail because `latest` still limits its rollout.
pub fn require_supersede(latest: &Release, options: Options, is_insertion: bool) -> Outcome {
    if !options.is_publishing || options.supersede || is_insertion {
        return Ok(());
    }
    let (id, state) = (
        &latest.id,
        if latest.rollout.state == RolloutState::Paused { "is paused" } else { "is not offered to all devices yet" },
    );
    Err(Failure::Refused(format!(
        "LATEST_CONSTRAINED: {id}, the latest release of cohort {}, {state}. Nothing was changed\n  \
         to replace it, add --supersede: it is withdrawn, and devices that run it keep it until they get a higher version",
        latest.cohort
    )))
}
