//! Chooses where a rollback leads, and which releases it withdraws. Replaying the log depends on these rules.

use std::collections::{BTreeMap, BTreeSet};

use thiserror::Error;
use tidegate_eligibility::targets::can_revert_to;
use tidegate_eligibility::{copies, copies_of_paused};
use tidegate_model::withdrawal::{self, Withdrawal};
use tidegate_model::{
    BundleId, Catalog, CohortId, Command, Exposure, Release, ReleaseId, RolloutState, Version, is_recalled, version_of,
};

use crate::follows::missing_copy;
use crate::settings::{CLUSTER_VERSION_MAX, SAFE_DEFAULTS};

/// The default reason of the pause with which a refused rollback stops its release.
pub const PAUSED_FOR_ROLLBACK: &str = "a rollback was attempted";

/// Where a rollback should lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target<'a> {
    /// To the last healthy release. One that has begun keeps its target, so that a repeated request never goes back further.
    Default,
    /// To an operator's choice. The devices of all releases in between go there too.
    Chosen(&'a ReleaseId),
    /// To the target of an earlier plan.
    Planned(&'a ReleaseId),
}

/// What a rollback does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The release that devices go back to.
    pub target: ReleaseId,
    /// The releases whose devices go back, beginning with the bad one. Their copies follow them.
    pub releases: Vec<ReleaseId>,
    /// Releases in between that are not offered, and whose devices keep them.
    pub passed_over: Vec<ReleaseId>,
    /// Whether the target is the [last healthy](last_healthy) release, and would be even if no operator had stopped a good one.
    pub is_default: bool,
}

/// Why devices cannot go back.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Refusal {
    #[error(
        "no earlier release is healthy and on offer. Deploy a fix or, if there is an earlier release, name it with --to, or resume or enable it"
    )]
    NoTarget,
    #[error("{0} is no published version of this cohort")]
    Unknown(String),
    #[error("{0} is not an earlier release of the same cohort")]
    NotEarlier(ReleaseId),
    #[error("{0} cannot be offered: it is paused or disabled. Resume or enable it, or roll back with --to and another version")]
    Stopped(ReleaseId),
    #[error("{0} cannot be offered: it is withdrawn, recalled or a dead end. Roll back with --to and another version")]
    Unavailable(ReleaseId),
    #[error("{0} was paused or had not passed its gates when it was superseded. To go back to it anyway, add --acknowledge")]
    Suspect(ReleaseId),
    #[error(
        "{0} is still rolling out, so only its own canaries could go back to it. Offer it to all with `tidegate rollout complete {0} --reason TEXT` and repeat the rollback, or name an earlier version with --to"
    )]
    RollingOut(ReleaseId),
    #[error("the gate of {0} has failed too. To go back further, roll that back with --version {0}")]
    Failing(ReleaseId),
    #[error("{0} has the same bundle. Roll back with --to and another version")]
    SameBundle(ReleaseId),
    #[error("{release} is marked as having no way back: {reason}")]
    NoWayBack { release: ReleaseId, reason: String },
    #[error("{bundle}, which lies between the two versions, is marked as having no way back: {reason}")]
    CrossesMark { bundle: BundleId, reason: String },
    #[error(
        "devices that went back to {0} have failed or fallen silent. Choose another version with --to, or continue with --acknowledge"
    )]
    Halted(ReleaseId),
}

/// Plans the rollback of a published release.
///
/// # Errors
/// Its devices cannot go back.
pub fn plan(catalog: &Catalog, release: &Release, to: Target<'_>, acknowledge: bool) -> Result<Plan, Refusal> {
    plan_at(CLUSTER_VERSION_MAX, catalog, release, to, acknowledge)
}

/// The same under the rules of a cluster version.
pub(crate) fn plan_at(
    version: u32,
    catalog: &Catalog,
    release: &Release,
    to: Target<'_>,
    acknowledge: bool,
) -> Result<Plan, Refusal> {
    let plan = plan_in_graph(version, catalog, release, to, acknowledge)?;
    let mut withdrawn = plan.releases.iter().filter_map(|id| catalog.releases().get(id)).filter(|_| version >= SAFE_DEFAULTS);
    let mark = withdrawn.find_map(|stored| skipped_mark(catalog, &stored.body, &plan.target));
    mark.map_or(Ok(plan), Err)
}

fn plan_in_graph(version: u32, catalog: &Catalog, release: &Release, to: Target<'_>, acknowledge: bool) -> Result<Plan, Refusal> {
    let (rollout, history) = (&release.rollout, History::of(catalog, release));
    let healthy = history.last_healthy().map(|healthy| &healthy.id);
    let has_begun = withdrawal::rollback_since(rollout).is_some();
    let stored = rollout
        .revert_to
        .as_ref()
        .filter(|id| has_begun || history.find(id).is_some_and(|it| history.is_available(it) && !history.is_overtaken(it)));
    let id = match to {
        Target::Default => stored.or(healthy).ok_or_else(|| {
            let unfinished = history.earlier.iter().find(|other| history.is_available(other) && history.is_overtaken(other));
            unfinished.map_or(Refusal::NoTarget, |other| Refusal::RollingOut(other.id.clone()))
        })?,
        Target::Chosen(id) | Target::Planned(id) => id,
    };
    let target = history.find(id).ok_or_else(|| Refusal::NotEarlier(id.clone()))?;
    let between = history.way_to(id)?;
    if target.bundle == release.bundle {
        return Err(Refusal::SameBundle(id.clone()));
    }
    let is_suspect = acknowledged(version, target).is_some_and(|accepted| history.is_available(&accepted));
    if is_suspect && !acknowledge {
        return Err(Refusal::Suspect(id.clone()));
    }
    if !history.is_available(target) && !is_suspect {
        let is_withdrawn = target.rollout.state == RolloutState::RolledBack && !withdrawal::is_superseded_healthy(target);
        let is_permanent = is_recalled(catalog, &target.bundle) || is_withdrawn || target.dead_end;
        let stopped = if target.rollout.gate_failed { Refusal::Failing } else { Refusal::Stopped };
        // Resuming the copy of a paused release would change nothing.
        let paused = history.paused_origins.get(id).filter(|_| can_revert_to(catalog, target)).unwrap_or(id).clone();
        return Err(if is_permanent { Refusal::Unavailable(id.clone()) } else { stopped(paused) });
    }
    if history.is_overtaken(target) && !history.was_open_to_targets(target) {
        return Err(Refusal::RollingOut(id.clone()));
    }
    let with_copies = |id: &ReleaseId| copies(catalog, id).into_iter().chain([id.clone()]);
    let targets: BTreeSet<_> = with_copies(id).collect();
    let goes_there = |other: &Release| other.rollout.revert_to.as_ref().is_some_and(|to| targets.contains(to));
    let stopped = [release].into_iter().chain(between.iter().copied()).filter(|it| it.rollout.state == RolloutState::RolledBack);
    let mut family = stopped.flat_map(|it| with_copies(&it.id)).filter_map(|id| catalog.releases().get(&id)).map(|it| &it.body);
    if let Some(halted) = family.find(|other| !acknowledge && withdrawal::is_halted(&other.rollout) && goes_there(other)) {
        return Err(Refusal::Halted(halted.rollout.revert_to.as_ref().unwrap_or(id).clone()));
    }
    let is_repeated = has_begun && goes_there(release);
    // Devices would update to a release in between again, if it stayed on offer.
    let is_on_offer = |other: &Release| {
        other.rollout.state != RolloutState::RolledBack && history.is_available(other) && !history.is_overtaken(other)
    };
    let (skipped, passed_over): (Vec<&Release>, Vec<&Release>) = between.into_iter().rev().partition(|other| {
        withdrawal::rollback_since(&other.rollout).is_some() && goes_there(other)
            || matches!(to, Target::Chosen(_))
            || !is_repeated && is_on_offer(other)
    });
    let passed_over = passed_over.into_iter().filter(|other| other.rollout.revert_to.is_none() && !is_on_offer(other));
    let was_good = |other: &Release| !other.rollout.gate_failed && withdrawal::has_passed_gates(&other.rollout);
    let is_default = healthy == Some(id) && !passed_over.clone().any(was_good);
    let passed_over = passed_over.map(|other| other.id.clone()).collect();
    let mut releases: Vec<ReleaseId> = [release].into_iter().chain(skipped).map(|it| it.id.clone()).collect();
    let was_redirected = |other: &Release| {
        is_repeated && goes_there(other) && withdrawal::rollback_since(&other.rollout) == withdrawal::rollback_since(rollout)
    };
    let withdrawn: BTreeSet<_> = releases.iter().flat_map(with_copies).collect();
    let goes_to_one = |other: &&Release| {
        !withdrawn.contains(&other.id)
            && (other.rollout.revert_to.as_ref().is_some_and(|to| withdrawn.contains(to)) || was_redirected(other))
            && target_in(version, catalog, id, &other.cohort).is_some()
    };
    let redirected: Vec<&Release> = catalog.releases().values().map(|stored| &stored.body).filter(goes_to_one).collect();
    if let Some(refusal) = redirected.iter().find_map(|later| no_way_back(catalog, later)) {
        return Err(refusal);
    }
    // A copy follows its origin.
    let followers: BTreeSet<_> = redirected.iter().flat_map(|other| copies(catalog, &other.id)).collect();
    let redirected = redirected.into_iter().map(|other| other.id.clone());
    releases.extend(redirected.filter(|other| !targets.contains(other) && !followers.contains(other)));
    Ok(Plan { target: id.clone(), releases, passed_over, is_default })
}

/// A release that was [superseded in doubt](withdrawal::is_superseded_in_doubt), as it is once an operator has accepted it as the target
/// of a rollback.
pub(crate) fn acknowledged(version: u32, target: &Release) -> Option<Release> {
    let is_possible = version >= SAFE_DEFAULTS || withdrawal::has_passed_gates(&target.rollout);
    (is_possible && withdrawal::is_superseded_in_doubt(target)).then(|| {
        let mut accepted = target.clone();
        accepted.rollout.gate_failed = false;
        Withdrawal::Healthy.write(&mut accepted.rollout);
        accepted
    })
}

/// The target of a rollback, or its copy in another cohort, which the rollback may have to add.
pub(crate) fn target_in(version: u32, catalog: &Catalog, target: &ReleaseId, cohort: &CohortId) -> Option<ReleaseId> {
    let is_there = |id: &ReleaseId| catalog.releases().get(id).is_some_and(|it| it.body.linked && it.body.cohort == *cohort);
    let added = || missing_copy(catalog, &catalog.releases().get(target).filter(|_| version >= SAFE_DEFAULTS)?.body, cohort);
    let existing = Some(target.clone()).filter(is_there).or_else(|| copies(catalog, target).into_iter().find(is_there));
    existing.or_else(|| Some(added()?.id))
}

/// Why a proposed command would be refused now, if it is a rollback.
#[must_use]
pub fn refusal_of(catalog: &Catalog, command: &Command) -> Option<Refusal> {
    let Command::Rollback(rollback) = command else { return None };
    plan(catalog, &catalog.releases().get(&rollback.release)?.body, Target::Planned(&rollback.to), rollback.acknowledge).err()
}

/// The nearest earlier release that can be offered, and was open to all targets of this one. Among equally near ones, the last
/// published wins.
#[must_use]
pub fn last_healthy<'c>(catalog: &'c Catalog, release: &'c Release) -> Option<&'c Release> {
    History::of(catalog, release).last_healthy()
}

/// Checks that the devices of `release` may go back to `target`.
///
/// # Errors
/// The release, or one in between, has no way back.
pub fn require_way_back(catalog: &Catalog, release: &Release, target: &ReleaseId) -> Result<(), Refusal> {
    History::of(catalog, release).way_to(target)?;
    skipped_mark(catalog, release, target).map_or(Ok(()), Err)
}

/// The refusal for a marked version between `target` and `release`, in any cohort. A later version makes the changes of those that it skips.
fn skipped_mark(catalog: &Catalog, release: &Release, target: &ReleaseId) -> Option<Refusal> {
    let scheme = catalog.products().get(&release.product)?.body.scheme();
    let version = |release| scheme.version(version_of(catalog, release)?.as_str());
    let (from, to) = (version(release)?, version(&catalog.releases().get(target)?.body)?);
    let mut marks =
        catalog.attestations().values().map(|stored| &stored.body).filter(|it| it.kind.as_str() == withdrawal::NO_ROLLBACK);
    marks.find_map(|mark| {
        let bundle = &catalog.bundles().get(&mark.bundle).filter(|it| it.body.product == release.product)?.body;
        let marked = scheme.version(bundle.version.as_ref()?.as_str())?;
        let refusal = || Refusal::CrossesMark { bundle: bundle.id.clone(), reason: mark.evidence.clone() };
        (to.is_below(&marked) && marked.is_below(&from)).then(refusal)
    })
}

/// The refusal for a release that is marked as having no way back.
#[must_use]
pub fn no_way_back(catalog: &Catalog, release: &Release) -> Option<Refusal> {
    let mut marks = catalog.attestations().values().map(|stored| &stored.body);
    let mark = marks.find(|mark| mark.bundle == release.bundle && mark.kind.as_str() == withdrawal::NO_ROLLBACK)?;
    Some(Refusal::NoWayBack { release: release.id.clone(), reason: mark.evidence.clone() })
}

/// The paused origin of each copy.
#[must_use]
pub fn paused_origins(catalog: &Catalog) -> BTreeMap<ReleaseId, ReleaseId> {
    let origins = copies_of_paused(catalog).into_iter().rev();
    origins.flat_map(|(origin, copies)| copies.into_iter().map(move |copy| (copy, origin.clone()))).collect()
}

/// The releases from which a path leads to one release.
struct History<'c> {
    catalog: &'c Catalog,
    release: &'c Release,
    /// The nearest first.
    earlier: Vec<&'c Release>,
    by_id: BTreeMap<&'c ReleaseId, &'c Release>,
    paused_origins: BTreeMap<ReleaseId, ReleaseId>,
}

impl<'c> History<'c> {
    fn of(catalog: &'c Catalog, release: &'c Release) -> Self {
        let mut previous: BTreeMap<&ReleaseId, Vec<&Release>> = BTreeMap::new();
        for other in catalog.releases().values().map(|stored| &stored.body).filter(|other| other.product == release.product) {
            other.next.iter().for_each(|next| previous.entry(next).or_default().push(other));
        }
        let (mut earlier, mut level) = (Vec::new(), vec![release]);
        while !level.is_empty() {
            level = level.iter().filter_map(|later| previous.remove(&later.id)).flatten().collect();
            level.sort_by_key(|other| std::cmp::Reverse(other.rollout.activated_at));
            earlier.extend(&level);
        }
        let by_id = earlier.iter().map(|other: &&Release| (&other.id, *other)).collect();
        Self { catalog, release, earlier, by_id, paused_origins: paused_origins(catalog) }
    }

    fn find(&self, id: &ReleaseId) -> Option<&'c Release> {
        self.by_id.get(id).copied()
    }

    /// The releases between `target` and this one, unless the way back is closed.
    fn way_to(&self, target: &ReleaseId) -> Result<Vec<&'c Release>, Refusal> {
        let path = std::iter::successors(self.find(target), |earlier| self.find(earlier.next.as_ref()?));
        let between: Vec<&Release> = path.skip(1).collect();
        let mark = [self.release].iter().chain(&between).find_map(|later| no_way_back(self.catalog, later));
        mark.map_or(Ok(between), Err)
    }

    fn is_available(&self, other: &Release) -> bool {
        can_revert_to(self.catalog, other) && !self.paused_origins.contains_key(&other.id)
    }

    /// Whether its stages still limit who gets it.
    fn is_overtaken(&self, other: &Release) -> bool {
        self.catalog.policies().get(&other.id).is_some_and(|policy| crate::stages::is_limited_behind(other, &policy.body))
    }

    fn last_healthy(&self) -> Option<&'c Release> {
        let own = self.version(self.release);
        let is_higher = |other| own.as_ref().zip(self.version(other)).is_some_and(|(own, other)| own.is_below(&other));
        self.earlier.iter().copied().find(|other| {
            self.is_available(other)
                && !other.rollout.is_closed()
                && other.bundle != self.release.bundle
                && !is_higher(other)
                && (other.rollout.state != RolloutState::RolledBack && !self.is_overtaken(other)
                    || self.was_open_to_targets(other))
        })
    }

    /// Whether a superseded or overtaken release had passed its gates for all devices that may have the bad one.
    fn was_open_to_targets(&self, superseded: &Release) -> bool {
        let stages = |release: &Release| self.catalog.policies().get(&release.id).map_or(&[][..], |policy| &policy.body.stages);
        let passed = stages(superseded).iter().zip(&superseded.rollout.passed);
        let open: Vec<_> =
            passed.filter(|(_, passed)| passed.exposure == Exposure::All).map(|(stage, _)| &stage.selector).collect();
        let (rollout, own) = (&self.release.rollout, stages(self.release));
        if rollout.was_completed || own.is_empty() {
            return open.iter().any(|open| open.is_everybody());
        }
        own.iter().take(rollout.stage_index as usize + 1).all(|stage| open.iter().any(|open| open.covers(&stage.selector)))
    }

    fn version(&self, release: &Release) -> Option<Version> {
        self.catalog.products().get(&release.product)?.body.scheme().version(version_of(self.catalog, release)?.as_str())
    }
}
