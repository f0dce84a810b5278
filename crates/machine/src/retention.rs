//! Decides which published releases can be deleted without changing what any device is offered, or can go back to. Replaying the log
//! depends on these rules.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::counts_as_required;
use tidegate_eligibility::targets::can_revert_to;
use tidegate_model::{
    Artifact, Bundle, BundleId, BundleState, Catalog, Command, InstallMode, ObjectKind, ObjectRef, ProductId, Release, ReleaseId,
    Requirement, RolloutState, Scheme, Transition, Urgency, Verb, continuous, full_files, named_enum, waitlist,
};

use crate::index::Index;
use crate::limits::{BATCH_MAX, CASCADE_ID_BYTES_MAX, CASCADE_OBJECTS_MAX, REPLACEMENT_DISTANCE_MAX};
use crate::rollback;
use crate::state::State;

named_enum! {
    /// Why a release stays.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Kept {
        /// The caller did not name it.
        NotSelected = "NOT_SELECTED",
        /// It is one of the newest of its cohort.
        Newest = "NEWEST",
        /// It was published recently.
        Recent = "RECENT",
        /// A known device runs it, is installing it, or was offered it.
        InUse = "IN_USE",
        /// Its rollout has not ended.
        InProgress = "IN_PROGRESS",
        /// Devices must pass through it.
        Required = "REQUIRED",
        /// Its bundle is recalled, and could be published again if it were deleted.
        Recalled = "RECALLED",
        /// It was withdrawn as bad, and its version could be deployed again if it were deleted.
        Withdrawn = "WITHDRAWN",
        /// It keeps devices from being rolled back across it.
        NoWayBack = "NO_WAY_BACK",
        /// Devices would roll back to it.
        RollbackTarget = "ROLLBACK_TARGET",
        /// No later release is offered to all the devices that it suits.
        NotReplaced = "NOT_REPLACED",
        /// No later release would accept a device that reports its version, or one that it accepts.
        NoWayForward = "NO_WAY_FORWARD",
        /// An override, a draft or a cohort refers to it.
        Referenced = "REFERENCED",
        /// Another release that stays has its bundle.
        SharedBundle = "SHARED_BUNDLE",
        /// Nothing needs it, but it has more holds and failures than one command can delete.
        TooManyHolds = "TOO_MANY_HOLDS",
    }
}

/// The published releases of a product, each with the reason why it stays, if it does.
pub type Plan = BTreeMap<ReleaseId, Option<Kept>>;

/// Adds the reasons that follow from the catalog to the caller's.
#[must_use]
pub fn plan(state: &State, product: &ProductId, wanted: impl Fn(&Release) -> Option<Kept>) -> Plan {
    Pruning { catalog: state.catalog(), index: &state.index }.plan(product, wanted)
}

/// The bundles of a product that the cluster will not offer again, because all of their releases are withdrawn, recalled or replaced.
/// A device may still run one.
#[must_use]
pub fn obsolete_bundles(catalog: &Catalog, product: &ProductId) -> BTreeSet<BundleId> {
    let mut index = Index::default();
    catalog.objects().for_each(|object| index.replace(None, Some(&object)));
    let plan = Pruning { catalog, index: &index }.plan(product, |_| None);
    let (mut obsolete, mut needed) = (BTreeSet::new(), BTreeSet::new());
    for release in catalog.releases().values().map(|stored| &stored.body).filter(|release| release.product == *product) {
        let is_obsolete = matches!(plan.get(&release.id), Some(None | Some(Kept::Recalled | Kept::TooManyHolds)));
        if is_obsolete { &mut obsolete } else { &mut needed }.insert(release.bundle.clone());
    }
    &obsolete - &needed
}

/// As many of the releases that `plan` deletes as one command can take. The newest go first, because they may revert to older ones.
#[must_use]
pub fn first_batch(state: &State, product: &ProductId, plan: &Plan) -> Vec<ReleaseId> {
    let pruning = Pruning { catalog: state.catalog(), index: &state.index };
    let deleted = plan.iter().filter(|(_, kept)| kept.is_none()).filter_map(|(id, _)| pruning.catalog.releases().get(id));
    let bundles: BTreeMap<_, _> =
        deleted.filter_map(|it| Some((pruning.catalog.bundles().get(&it.body.bundle)?.created, &it.body.bundle))).collect();
    let mut objects = Vec::new();
    let fits = |bundle: &&&BundleId| {
        objects.extend(pruning.objects_of(bundle));
        fits_one_command(&objects)
    };
    let batch: BTreeSet<&BundleId> = bundles.values().rev().take_while(fits).copied().collect();
    let wanted = |release: &Release| if batch.contains(&release.bundle) { None } else { Some(Kept::NotSelected) };
    pruning.plan(product, wanted).into_iter().filter(|(_, kept)| kept.is_none()).map(|(id, _)| id).collect()
}

/// A command that clears some of the failures for which alone `plan` keeps a release.
#[must_use]
pub fn clear_excess_failures(state: &State, plan: &Plan) -> Option<Command> {
    let catalog = state.catalog();
    let too_large = plan.iter().filter(|(_, kept)| **kept == Some(Kept::TooManyHolds));
    let clears = too_large.filter_map(|(id, _)| catalog.releases().get(id)).flat_map(|stored| {
        let users = Vec::from_iter(state.index.users(&ObjectRef::Bundle(stored.body.bundle.clone())).cloned());
        users.into_iter().filter_map(|user| {
            let ObjectRef::Failure(_, device) = user else { return None };
            Some(Command::Transition(Transition::new(stored.body.id.clone(), Verb::Clear { device })))
        })
    });
    let clears = Vec::from_iter(clears.take(BATCH_MAX));
    (!clears.is_empty()).then_some(Command::Batch(clears))
}

pub(crate) fn fits_one_command(objects: &[ObjectRef]) -> bool {
    objects.len() <= CASCADE_OBJECTS_MAX && objects.iter().map(|object| object.id().len()).sum::<usize>() <= CASCADE_ID_BYTES_MAX
}

/// A catalog with its index.
#[derive(Clone, Copy)]
pub(crate) struct Pruning<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) index: &'a Index,
}

impl<'a> Pruning<'a> {
    pub(crate) fn plan(self, product: &ProductId, wanted: impl Fn(&Release) -> Option<Kept>) -> Plan {
        let releases = self.releases_using(&ObjectRef::Product(product.clone())).filter(|release| release.linked);
        let (mut plan, mut implied) = (Plan::new(), Vec::new());
        for release in releases {
            let wanted = wanted(release);
            let is_current = wanted == Some(Kept::InUse) || release.next.is_none() || self.is_in_progress(release);
            let target = is_current.then(|| rollback::last_healthy(self.catalog, release)).flatten();
            implied.extend(target.map(|target| (&target.id, Kept::RollbackTarget)));
            let kept = wanted.or_else(|| self.need_for(release));
            implied.extend(kept.iter().flat_map(|_| self.needed_by(release)));
            plan.insert(release.id.clone(), kept);
        }
        self.keep(&mut plan, implied);
        let unneeded = plan.iter().filter(|(_, kept)| kept.is_none()).filter_map(|(id, _)| self.catalog.releases().get(id));
        let too_large = unneeded.filter(|it| !fits_one_command(&Vec::from_iter(self.objects_of(&it.body.bundle))));
        let too_large = too_large.map(|it| (&it.body.id, Kept::TooManyHolds)).collect();
        self.keep(&mut plan, too_large);
        plan
    }

    /// Keeps these releases, and those that they need.
    fn keep(self, plan: &mut Plan, mut releases: Vec<(&'a ReleaseId, Kept)>) {
        while let Some((id, reason)) = releases.pop() {
            if let Some(kept @ None) = plan.get_mut(id) {
                *kept = Some(reason);
                releases.extend(self.catalog.releases().get(id).into_iter().flat_map(|stored| self.needed_by(&stored.body)));
            }
        }
    }

    /// A bundle with everything that is deleted together with it.
    pub(crate) fn objects_of(self, bundle: &BundleId) -> BTreeSet<ObjectRef> {
        let bundle = ObjectRef::Bundle(bundle.clone());
        let mut objects: BTreeSet<ObjectRef> = self.index.users(&bundle).cloned().collect();
        for release in self.releases_using(&bundle) {
            let name = ObjectRef::Release(release.id.clone());
            objects.extend(self.index.users(&name).filter(|user| user.kind() == ObjectKind::Hold).cloned());
            objects.extend(self.catalog.policies().get(&release.id).map(|_| ObjectRef::Policy(release.id.clone())));
        }
        objects.insert(bundle);
        objects
    }

    fn releases_using(self, object: &ObjectRef) -> impl Iterator<Item = &'a Release> + use<'a> {
        let ids = self.index.users(object).filter_map(|user| if let ObjectRef::Release(id) = user { Some(id) } else { None });
        let releases: Vec<_> = ids.filter_map(|id| self.catalog.releases().get(id)).map(|stored| &stored.body).collect();
        releases.into_iter()
    }

    /// The releases that must stay if this one does.
    fn needed_by(self, release: &'a Release) -> impl Iterator<Item = (&'a ReleaseId, Kept)> + use<'a> {
        let others = self.releases_using(&ObjectRef::Bundle(release.bundle.clone())).map(|other| (&other.id, Kept::SharedBundle));
        others.chain(release.rollout.revert_to.iter().map(|target| (target, Kept::RollbackTarget)))
    }

    fn is_in_progress(self, release: &Release) -> bool {
        let is_open = matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused);
        let may_resume = release.rollout.state == RolloutState::Paused && !continuous::is_replaced(self.catalog, release);
        is_open && continuous::has_stages(self.catalog, release) || may_resume || waitlist::exists(self.catalog, release)
    }

    fn need_for(self, release: &'a Release) -> Option<Kept> {
        // A device never gets past a required release.
        let mut is_reachable = true;
        let later = continuous::successors(self.catalog, release).take(REPLACEMENT_DISTANCE_MAX);
        let later: Vec<_> = later.take_while(|later| std::mem::replace(&mut is_reachable, !counts_as_required(later))).collect();
        // A device that a withdrawn release has broken may not say that it runs it.
        let decides_offers = can_revert_to(self.catalog, release) || release.rollout.revert_to.is_some();
        Some(match () {
            () if release.next.is_none() => Kept::Newest,
            () if self.is_in_progress(release) => Kept::InProgress,
            () if counts_as_required(release) => Kept::Required,
            () if self.bundle(release).is_some_and(|bundle| bundle.state == BundleState::Recalled) => Kept::Recalled,
            () if rollback::no_way_back(self.catalog, release).is_some() => Kept::NoWayBack,
            () if self.is_referenced(release) => Kept::Referenced,
            () if decides_offers && !later.iter().any(|it| self.replaces(it, release)) => Kept::NotReplaced,
            () if !self.has_way_forward(release, &later) => Kept::NoWayForward,
            () => return None,
        })
    }

    fn is_referenced(self, release: &Release) -> bool {
        let names = [ObjectRef::Release(release.id.clone()), ObjectRef::Bundle(release.bundle.clone())];
        names.iter().flat_map(|name| self.index.users(name)).any(|user| match user {
            // The trigger of a published release has fired.
            ObjectRef::Release(id) | ObjectRef::Policy(id) => self.catalog.releases().get(id).is_none_or(|it| !it.body.linked),
            user => !matches!(user.kind(), ObjectKind::Hold | ObjectKind::Attestation | ObjectKind::Failure),
        })
    }

    /// Whether `later` is offered to every device that `release` suits.
    fn replaces(self, later: &Release, release: &Release) -> bool {
        let Some((new, old)) = self.bundle(later).zip(self.bundle(release)) else { return false };
        let names = [ObjectRef::Release(later.id.clone()), ObjectRef::Bundle(later.bundle.clone())];
        let is_held = names.iter().flat_map(|name| self.index.users(name)).any(|user| match user {
            ObjectRef::Hold(id) => {
                self.catalog.holds().get(id).is_some_and(|hold| crate::failure_holds::as_failure(&hold.body).is_none())
            }
            _ => false, // Only a hold keeps devices from it.
        });
        can_revert_to(self.catalog, later)
            && later.rollout.state != RolloutState::RolledBack
            && !self.is_in_progress(later)
            && !is_held
            && suits_as_many((later, new), (release, old), |new, old| new.platform == old.platform)
            && (later.install_mode == InstallMode::Auto || later.install_mode == release.install_mode)
            && (release.urgency == Urgency::Normal || later.urgency == Urgency::Critical)
    }

    /// Whether a device that nobody knows of could still enter the graph, if it has the release or would have entered there.
    fn has_way_forward(self, release: &Release, later: &[&Release]) -> bool {
        let cohort = self.catalog.cohorts().get(&(release.product.clone(), release.cohort.clone()));
        let scheme = self.catalog.products().get(&release.product).map(|product| product.body.scheme());
        let accepts_own = |later: &&Release| scheme.and_then(|scheme| self.accepts(scheme, later, release)).unwrap_or(false);
        cohort.is_some_and(|cohort| cohort.body.entry_release.is_some())
            || later.iter().any(accepts_own)
                && (release.version_requirement.is_none() || later.iter().any(|later| accepts_as_many(later, release)))
    }

    fn accepts(self, scheme: Scheme, later: &Release, release: &Release) -> Option<bool> {
        let version = release.version.as_ref().or(self.bundle(release)?.version.as_ref())?;
        // Publication order takes the place of a requirement.
        let is_unordered = |it: &Release| it.version.as_ref().is_some_and(|text| scheme.version(text.as_str()).is_none());
        if scheme == Scheme::Natural && (is_unordered(release) || is_unordered(later)) {
            return Some(true);
        }
        let requirement = scheme.requirement(later.version_requirement.as_deref()?).ok()?;
        Some(requirement.accepts(&scheme.version(version.as_str())?))
    }

    fn bundle(self, release: &Release) -> Option<&'a Bundle> {
        self.catalog.bundles().get(&release.bundle).map(|stored| &stored.body)
    }
}

/// Whether a later release suits every device that an earlier one does. `stands_in` says whether a file does so for another.
pub(crate) fn suits_as_many(
    (later, new): (&Release, &Bundle),
    (earlier, old): (&Release, &Bundle),
    stands_in: impl Fn(&Artifact, &Artifact) -> bool,
) -> bool {
    let allows = |wide: &Requirement, narrow: &Requirement| wide == narrow || *wide == Requirement::default();
    allows(&later.requirement, &earlier.requirement)
        && allows(&new.requires, &old.requires)
        && full_files(&old.artifacts).all(|old| full_files(&new.artifacts).any(|new| stands_in(new, old)))
        && accepts_as_many(later, earlier)
}

/// Whether the version requirement of `later` is the same, or accepts every lower version, as those of `deploy` do.
fn accepts_as_many(later: &Release, release: &Release) -> bool {
    let bound = later.version_requirement.as_deref().and_then(|requirement| requirement.strip_prefix('<'));
    later.version_requirement == release.version_requirement
        || bound.is_some() && bound == later.version.as_ref().map(|it| it.as_str())
}
