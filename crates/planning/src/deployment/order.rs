//! Keeps a lower version from becoming the latest release, where it would strand devices.

use tidegate_machine::stages::is_limited_behind;
use tidegate_model::{Artifact, ReleaseId, VersionText, policy_of};

use super::{Action, Context, Notice, Plan, Refusal};
use crate::graph;
use crate::release::Target;

/// What the operator has allowed a new release to do.
#[derive(Clone, Copy)]
pub(super) struct Allowed {
    pub supersede: bool,
    pub insert_unphased: bool,
}

/// Returns the release before which `version` is inserted; `None` if it becomes the latest. Records in the plan what it supersedes.
pub(super) fn place(
    cx: &Context<'_>,
    target: &Target,
    (version, files): (Option<&VersionText>, &[Artifact]),
    allowed: Allowed,
    plan: &mut Plan,
) -> Result<Option<ReleaseId>, Refusal> {
    let superseded = graph::constrained_latest(cx.catalog, target, cx.now).filter(|_| allowed.supersede);
    let higher = version.and_then(|version| graph::higher(cx.catalog, target, version, superseded));
    let higher = higher.or_else(|| graph::built_later(cx.catalog, target, (version?, files), superseded));
    let higher = higher.or_else(|| graph::published_later(cx.catalog, target, version?, superseded));
    let is_inserted = allowed.insert_unphased && higher.is_some();
    if allowed.supersede && !is_inserted {
        plan.superseded = superseded.map(|release| release.id.clone());
        let behind =
            graph::published(cx.catalog, target).into_iter().filter(|it| is_limited_behind(it, &policy_of(cx.catalog, &it.id)));
        plan.notices.extend(behind.chain(superseded).map(|release| Notice::Supersedes(release.id.clone())));
    }
    let Some(version) = version else { return Ok(None) };
    for release in graph::abandoned_above(cx.catalog, target, version, superseded) {
        plan.notices.push(Notice::Stranded { higher: release.id.clone(), version: version.clone() });
    }
    let Some(higher) = higher else { return Ok(None) };
    let (version, higher, cohort) = (version.clone(), higher.id.clone(), target.cohort.clone());
    if is_inserted {
        Ok(Some(higher))
    } else if plan.action == Action::Publish {
        Err(Refusal::BelowHigher { version, higher, cohort })
    } else {
        plan.notices.push(Notice::BelowHigher { version, higher, cohort });
        Ok(None)
    }
}
