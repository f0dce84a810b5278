//! Counts the devices that a plan reaches, by the definition of targets that its gates will use.

use std::collections::BTreeSet;

use tidegate_eligibility::Reason;
use tidegate_eligibility::targets::{Installed, Mismatch, Targeting, Targets};
use tidegate_model::{
    Catalog, CohortId, DeviceFacts, DeviceKey, ProductId, ReleaseId, Selector, Timestamp, board, environment, pacing, policy_of,
    stage_of,
};

use super::{Intent, Names, Notice, Plan};

/// The counts of the devices so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// All devices of the product.
    pub known: u64,
    /// Those in the cohort that match the selector.
    pub matching: u64,
    /// The matching devices that can take the release.
    pub targets: u64,
    /// The targets that a hold, a closed window or an override keeps from it now.
    pub blocked: u64,
    /// The most targets that get the release before any has proven it; `None` unless the plan opens a paced stage for them.
    pub canaries: Option<u64>,
    /// Likely mistakes. They hold only once all devices are counted.
    pub notices: Vec<Notice>,
}

/// A preview in progress.
pub struct Counter {
    after: Catalog,
    targets: Targets,
    product: ProductId,
    cohort: CohortId,
    selector: Selector,
    /// The operator's selector, if the planner chose the cohort.
    requested: Option<Selector>,
    counts: Preview,
    /// The release, if the plan opens a stage for its targets.
    opened: Option<ReleaseId>,
    /// The blocked targets that wait only for their window.
    windowed: u64,
    unseen: BTreeSet<DeviceKey>,
    unfit: Names,
    not_reverted: Names,
    other_cohorts: BTreeSet<CohortId>,
}

impl Counter {
    /// Starts counting in the catalog `after` the plan's command; `None` if it lacks the release.
    pub fn new(intent: &Intent, plan: &Plan, after: &Catalog, now: Timestamp) -> Option<Self> {
        let release = &after.releases().get(&plan.release)?.body;
        let requested = match intent {
            Intent::Release(wanted) => wanted.cohort.is_none().then(|| wanted.selector.clone()),
            Intent::Transition(_) => None,
        };
        let is_opened = plan.command.is_some()
            && release.rollout.stage_opened_at >= Some(now)
            && stage_of(after, release).is_some_and(|stage| plan.selector.covers(&stage.selector));
        Some(Self {
            opened: is_opened.then(|| release.id.clone()),
            windowed: 0,
            after: after.clone(),
            targets: Targets::of(after, release, now),
            product: release.product.clone(),
            cohort: release.cohort.clone(),
            selector: plan.selector.clone(),
            requested,
            counts: Preview::default(),
            unseen: plan.selector.devices.clone(),
            unfit: Names::default(),
            not_reverted: Names::default(),
            other_cohorts: BTreeSet::new(),
        })
    }

    /// The product whose devices it counts.
    pub fn product(&self) -> &ProductId {
        &self.product
    }

    /// Counts a device. `cohort` is the one that it is in after the plan.
    pub fn add(&mut self, key: &DeviceKey, facts: &impl DeviceFacts, cohort: Option<&CohortId>, runs: Option<&ReleaseId>) {
        self.counts.known += 1;
        self.unseen.remove(key);
        if cohort != Some(&self.cohort) {
            self.other_cohorts.extend(cohort.filter(|_| self.requested.iter().any(|selector| selector.matches(facts))).cloned());
        } else if self.selector.matches(facts) {
            let record = self.after.records().get(&self.product, key.as_str());
            let targeting = self.targets.classify(&self.after, facts, record, runs);
            self.counts.matching += 1;
            self.counts.targets += u64::from(!matches!(targeting, Targeting::Excluded(_)));
            self.counts.blocked += u64::from(matches!(targeting, Targeting::Blocked(_)));
            self.windowed += u64::from(targeting == Targeting::Blocked(Reason::HoldWindow));
            if matches!(targeting, Targeting::Excluded(Mismatch::Platform)) {
                self.unfit.push(key);
            }
            let installed = runs.and_then(|runs| Installed::of(&self.after, runs));
            if installed.is_some_and(|installed| installed.is_stopped() && self.targets.is_below(installed)) {
                self.not_reverted.push(key);
            }
        }
    }

    /// The result so far.
    pub fn preview(&self) -> Preview {
        let is_empty = self.counts.matching == 0;
        // Without a selector, it is normal that other cohorts have devices, unless a deployment has split them off.
        let expects_others = !is_empty && self.requested.as_ref().is_none_or(Selector::is_everybody);
        let is_split_off = |cohort: &CohortId| environment::parent(&self.after, &self.product, cohort) == Some(&self.cohort);
        let parent = |cohort| board::split(&self.after, &self.product, cohort).map(|(parent, _)| parent);
        let is_other_board = |cohort| parent(&self.cohort).is_some_and(|own| parent(cohort) == Some(own));
        let missed =
            self.other_cohorts.iter().filter(|cohort| !is_other_board(*cohort) && (!expects_others || is_split_off(cohort)));
        let notices = [
            Names::from_iter(&self.unseen).non_empty().map(Notice::UnknownDevices),
            self.unfit.clone().non_empty().map(Notice::NoFileFits),
            self.not_reverted.clone().non_empty().map(Notice::NotReverted),
            is_empty.then(|| Notice::NoMatch(self.product.clone(), self.cohort.clone())),
            Names::from_iter(missed).non_empty().map(Notice::OtherCohorts),
        ];
        let awaited = self.counts.targets - self.counts.blocked + self.windowed;
        let release = self.opened.as_ref().and_then(|id| self.after.releases().get(id));
        let canaries = release.and_then(|it| pacing::canaries(&it.body, &policy_of(&self.after, &it.body.id), awaited));
        Preview { canaries, notices: notices.into_iter().flatten().collect(), ..self.counts.clone() }
    }
}
