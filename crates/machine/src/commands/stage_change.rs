//! Opens and passes stages and cells, for both operators and gates. Callers check the preconditions.

use tidegate_model::{
    Cell, CellState, Evidence, Exposure, Lack, PassedStage, Policy, Release, Rollout, Span, StageState, Timestamp, pacing,
    waitlist,
};

use crate::commands::held;
use crate::edit::Edit;
use crate::settings::{EXPOSURE_RULES, SAFE_DEFAULTS};
use crate::stages::EMPTY_STAGE;
use crate::{roster, stages};

/// Who passes a stage or cell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PassedBy {
    /// An operator: the gate is skipped.
    Operator,
    /// The controller, on evidence.
    Gate,
}

/// Opens the stage of this index at `opens_at`, with all its cells closed.
pub(crate) fn open_stage(edit: &Edit, release: &mut Release, policy: &Policy, index: usize, opens_at: Timestamp) {
    let rollout = &mut release.rollout;
    let targets = |index: usize| policy.stages.get(index).map(|stage| &stage.selector);
    if index.checked_sub(1).and_then(targets) != targets(index) {
        rollout.paces_stages = edit.settings.cluster_version >= SAFE_DEFAULTS;
    }
    rollout.stage_index = u32::try_from(index).unwrap_or(u32::MAX);
    rollout.stage_state = StageState::Open;
    rollout.stage_opened_at = Some(opens_at);
    rollout.stage_settled_at = None;
    rollout.stage_paused = Span::ZERO;
    rollout.approvals.clear();
    held::clear(rollout);
    rollout.evidence = Evidence::default();
    let domains = policy.stages.get(index).and_then(|stage| stage.domains.as_ref());
    rollout.cells =
        domains.map(|domains| domains.values.iter().map(|value| (value.clone(), Cell::CLOSED)).collect()).unwrap_or_default();
    roster::fit(release, policy);
}

/// Passes the current stage with all its cells, and opens the next one, if there is one.
pub(crate) fn pass_stage(edit: &Edit, release: &mut Release, policy: &Policy, by: PassedBy) {
    let index = stages::current_index(release);
    let had_slots = pacing::fills_share(release, policy) || policy.stages.get(index).is_some_and(pacing::is_paced);
    let rollout = &mut release.rollout;
    if had_slots && by == PassedBy::Operator || roster::is_full(rollout) {
        rollout.paces_stages = false;
    }
    if let Some(stage) = policy.stages.get(index).filter(|_| rollout.stage_state != StageState::Passed) {
        let origin = rollout.ramp_origin(release.published_at);
        let exposure = match &stage.exposure {
            Exposure::Proven(_) if ends_pacing(edit, rollout, policy, index, by) => Exposure::All,
            exposure => stages::ended_with(exposure, origin, rollout.ramp_now(edit.now)),
        };
        rollout.passed.push(PassedStage { name: stage.name.clone(), exposure });
    }
    rollout.cells.values_mut().for_each(pass);
    held::clear(rollout);
    let next = index.saturating_add(1);
    if next < policy.stages.len() {
        let has_ceiling = edit.settings.cluster_version >= SAFE_DEFAULTS && pacing::ceiling(policy, index).is_some();
        if edit.settings.cluster_version >= EXPOSURE_RULES && !pacing::continues_pace(policy, next) && !has_ceiling {
            super::waitlist::open_previous(rollout, policy, index);
        }
        let is_still_paced = rollout.passed.last().is_some_and(|passed| passed.exposure != Exposure::All);
        let continues = edit.settings.cluster_version >= SAFE_DEFAULTS && is_still_paced && pacing::continues_pace(policy, next);
        let settled_at = rollout.stage_settled_at.filter(|_| continues);
        open_stage(edit, release, policy, next, edit.now);
        // The same devices have baked already.
        if settled_at.is_some() {
            (release.rollout.stage_state, release.rollout.stage_settled_at) = (StageState::Baking, settled_at);
        }
    } else {
        rollout.stage_state = StageState::Passed;
        if by == PassedBy::Gate {
            return super::late_pacing::begin(edit, release, policy);
        }
        skip_bake(edit, rollout, policy);
        if edit.settings.cluster_version >= EXPOSURE_RULES && waitlist::is_open(release, policy) {
            // The gate that was skipped says nothing about the devices on a list from before a widening.
            if (0..index).any(|earlier| pacing::carries_waitlist(release, policy, earlier)) {
                super::waitlist::open_previous(&mut release.rollout, policy, index);
            } else {
                super::waitlist::end(&mut release.rollout, policy);
            }
        }
    }
}

/// Records when an operator ended the stages. A continuous gate gives the devices that are missing by then no new deadline.
pub(crate) fn skip_bake(edit: &Edit, rollout: &mut Rollout, policy: &Policy) {
    let is_continuous = policy.stages.last().and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.continuous);
    if is_continuous && edit.settings.cluster_version >= EXPOSURE_RULES {
        rollout.stage_settled_at = Some(edit.now);
    }
}

/// Whether a `proven` stage admits all of its devices once it has passed.
fn ends_pacing(edit: &Edit, rollout: &Rollout, policy: &Policy, index: usize, by: PassedBy) -> bool {
    let continues = |index| edit.settings.cluster_version >= EXPOSURE_RULES && pacing::continues_pace(policy, index);
    match by {
        _ if edit.settings.cluster_version >= SAFE_DEFAULTS && pacing::ceiling(policy, index).is_some() => false,
        // A full roster cannot grow in the next stage, whose gate must still see the rest of the fleet.
        PassedBy::Gate => !continues(index + 1) || roster::is_full(rollout),
        // Otherwise advancing would change nothing.
        PassedBy::Operator => continues(index) || continues(index + 1),
    }
}

/// Passes one cell. The last cell passes the stage too, unless a stage-wide gate is pending, or it is a last stage without an
/// automatic gate, which passes implicitly.
pub(crate) fn pass_cell(edit: &Edit, release: &mut Release, policy: &Policy, domain: &str, by: PassedBy) {
    if let Some(cell) = release.rollout.cells.get_mut(domain) {
        pass(cell);
    }
    let index = stages::current_index(release);
    let Some(stage) = policy.stages.get(index).filter(|_| release.rollout.all_cells_passed()) else { return };
    let is_last = index.saturating_add(1) == policy.stages.len();
    let has_gate = stage.automatic_gate().is_some();
    let is_judged_as_a_whole = has_gate && stage.domains.as_ref().is_some_and(|domains| !domains.gate_each);
    let waits_for_its_gate = is_judged_as_a_whole && by == PassedBy::Gate;
    let counts_by_itself = is_last && !has_gate;
    if !(waits_for_its_gate || counts_by_itself) {
        pass_stage(edit, release, policy, by);
    }
}

fn pass(cell: &mut Cell) {
    cell.state = CellState::Passed;
    cell.lack = None;
}

/// Opens a cell that is closed.
pub(crate) fn open_cell(edit: &Edit, rollout: &mut Rollout, domain: &str) {
    let cell = Cell { state: CellState::Open, opened_at: Some(edit.now), settled_at: None, lack: None };
    rollout.cells.insert(domain.to_owned(), cell);
}

/// Clears an inconclusive verdict, keeping the settle time.
pub(crate) fn clear_verdict(rollout: &mut Rollout) {
    match rollout.stage_state {
        StageState::Inconclusive | StageState::AwaitingApproval => {
            rollout.stage_state = if rollout.stage_settled_at.is_some() { StageState::Baking } else { StageState::Open };
        }
        StageState::Pending | StageState::Open | StageState::Baking | StageState::Passed | StageState::Failed => {}
    }
    for cell in rollout.cells.values_mut() {
        cell.lack = None;
    }
    clear_empty_stage(rollout);
}

/// Clears the settle time, so that the bake restarts.
pub(crate) fn restart_bake(rollout: &mut Rollout) {
    match rollout.stage_state {
        StageState::Baking | StageState::Inconclusive | StageState::AwaitingApproval => rollout.stage_state = StageState::Open,
        StageState::Pending | StageState::Open | StageState::Passed | StageState::Failed => {}
    }
    if rollout.stage_state == StageState::Open {
        rollout.stage_settled_at = None;
    }
    for cell in rollout.cells.values_mut() {
        if cell.state == CellState::Settled {
            cell.state = CellState::Open;
        }
        if cell.state == CellState::Open {
            (cell.settled_at, cell.lack) = (None, None);
        }
    }
    clear_empty_stage(rollout);
}

/// Clears the reason `EMPTY_STAGE` once no cell is empty.
pub(crate) fn clear_empty_stage(rollout: &mut Rollout) {
    let is_empty = |cell: &Cell| cell.lack == Some(Lack::Devices);
    if rollout.reason == EMPTY_STAGE && !rollout.cells.values().any(is_empty) {
        rollout.reason.clear();
    }
}

/// Excludes an interval from the ramps and bakes that had started by then.
pub(crate) fn exclude_interval(rollout: &mut Rollout, from: Timestamp, until: Timestamp) {
    let lost_since = |begin: Timestamp| until.since(from.max(begin));
    if let Some(opened_at) = rollout.stage_opened_at {
        rollout.stage_paused = rollout.stage_paused.plus(lost_since(opened_at));
    }
    let settled = rollout.cells.values_mut().map(|cell| &mut cell.settled_at).chain([&mut rollout.stage_settled_at]);
    for settled_at in settled.flatten() {
        *settled_at = settled_at.plus(lost_since(*settled_at));
    }
}
