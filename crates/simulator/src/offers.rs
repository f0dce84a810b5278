//! Which devices a rollout offers its release to.
//!
//! These are the rules of `tidegate-eligibility` for one release, evaluated per group. Compiling a snapshot after each change of a
//! large roster would dominate a run.

use tidegate_controller::RolloutView;
use tidegate_model::exposure::Admission;
use tidegate_model::{
    Basis, CellState, DeviceKey, Exposure, Position, Ppm, Release, Rollout, RolloutState, Stage, StageState, Timestamp, pacing,
};

use crate::cluster::Cluster;
use crate::fleet::Group;

/// The devices of one group that are admitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offer {
    /// Positions below this.
    below: u128,
    /// Devices on the roster.
    has_roster: bool,
}

/// Above every position.
const EVERYBODY: u128 = 1 << 64;

impl Offer {
    pub(crate) fn admits(self, rollout: &Rollout, key: &DeviceKey, position: Position) -> bool {
        u128::from(position.0) < self.below || self.has_roster && rollout.admitted.contains(key)
    }
}

/// The offer to each group.
pub(crate) fn by_group(cluster: &Cluster, groups: &[Group], now: Timestamp) -> Vec<Offer> {
    let view = cluster.rollout();
    let (release, rollout) = (view.release(), view.rollout());
    let isolated = tidegate_machine::stopped_slices::of(cluster.state.catalog(), &cluster.release);
    let offer = |group: &Group| {
        let mut offer = Offer::default();
        if isolated.iter().any(|(name, value)| group.attributes.get(name) == Some(value)) {
            return offer;
        }
        match rollout.state {
            _ if rollout.is_closed() => return Offer { below: 0, has_roster: true },
            RolloutState::Active => {}
            RolloutState::Completed => return Offer { below: EVERYBODY, has_roster: false },
            RolloutState::Draft | RolloutState::Paused | RolloutState::RolledBack => return offer,
        }
        for reached in reached_stages(&view).filter(|reached| reached.stage.selector.matches(group)) {
            if reached.has_passed || is_domain_open(reached.stage, rollout, group) {
                offer.below = offer.below.max(reached.positions(release, group, now));
                offer.has_roster |= reached.exposure.needs_roster() || reached.stage.tops_up_share();
            }
        }
        offer
    };
    groups.iter().map(offer).collect()
}

/// True if the device's failure keeps the release from it.
pub(crate) fn is_backed_off(cluster: &Cluster, key: &DeviceKey, now: Timestamp) -> bool {
    cluster.state.catalog().failure(&cluster.rollout().release().bundle, key).is_some_and(|failure| failure.is_in_force(now))
}

/// A stage that has opened, with the exposure that applies now.
pub(crate) struct Reached<'a> {
    pub(crate) stage: &'a Stage,
    pub(crate) exposure: &'a Exposure,
    has_passed: bool,
}

pub(crate) fn reached_stages<'a>(view: &'a RolloutView<'_>) -> impl Iterator<Item = Reached<'a>> {
    let rollout = view.rollout();
    view.policy.stages.iter().take(rollout.stage_index as usize + 1).map(|stage| {
        let passed = rollout.passed.iter().find(|passed| passed.name == stage.name);
        let paced = view.stage().filter(|_| pacing::is_limited_to_slots(view.release(), &view.policy, stage));
        let exposure = paced.map(|it| &it.exposure).or(passed.map(|it| &it.exposure)).unwrap_or(&stage.exposure);
        Reached { stage, exposure, has_passed: passed.is_some() }
    })
}

impl Reached<'_> {
    /// The share of a selected group that is admitted without a roster.
    pub(crate) fn share(&self, release: &Release, group: &Group, now: Timestamp) -> f64 {
        self.positions(release, group, now) as f64 / EVERYBODY as f64
    }

    /// The first position of a selected group that is not admitted without a roster.
    fn positions(&self, release: &Release, group: &Group, now: Timestamp) -> u128 {
        match self.exposure {
            Exposure::All | Exposure::Percent { share: Ppm::EVERYBODY, .. } => EVERYBODY,
            Exposure::Percent { share, basis: Basis::Hash } => share.threshold().map_or(EVERYBODY, u128::from),
            Exposure::Tags(tags) if !group.tags.is_disjoint(tags) => EVERYBODY,
            Exposure::Tags(_) | Exposure::Count(_) | Exposure::Proven(_) | Exposure::Percent { basis: Basis::Roster, .. } => 0,
            Exposure::Ramp(ramp) => {
                let origin = release.rollout.ramp_origin(release.published_at).unwrap_or(now);
                match ramp.admission(origin, if self.has_passed { origin.plus(ramp.length()) } else { now }) {
                    Admission::Nobody => 0,
                    Admission::Below(threshold) => u128::from(threshold),
                    Admission::Everybody => EVERYBODY,
                }
            }
        }
    }
}

fn is_domain_open(stage: &Stage, rollout: &Rollout, group: &Group) -> bool {
    let Some(domains) = &stage.domains else { return true };
    let cell = group.attributes.get(&domains.key).and_then(|value| rollout.cells.get(value));
    rollout.stage_state == StageState::Passed
        || rollout.all_cells_passed()
        || cell.is_some_and(|cell| matches!(cell.state, CellState::Open | CellState::Settled | CellState::Passed))
}
