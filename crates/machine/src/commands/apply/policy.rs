//! Policy edits during a rollout. Reached stages are immutable, except for the current one's exposure, gate and device list.

use tidegate_model::{ObjectRef, Policy, Release, Rollout, RolloutState, Selector, Stage, StageState, Trigger};

use super::Item;
use crate::commands::{stage_change, waitlist};
use crate::edit::{BumpRevision, Edit};
use crate::lifecycle::{Action, Step, step_of};
use crate::rejection::Cause;
use crate::settings::{EXPOSURE_RULES, GROWING_DEVICE_LISTS};
use crate::{roster, stages};

/// Validates the edit and adjusts the rollout. Salt, stage and ramp origin are preserved.
pub(super) fn apply_edit(edit: &mut Edit, wanted: &Policy, item: &Item<'_>) -> Result<(), Cause> {
    let Some(release) = edit.release(&wanted.release) else { return Ok(()) };
    let release = &release.body;
    if item.is_unchanged(edit) {
        return Ok(());
    }
    if release.rollout.state == RolloutState::Draft {
        // Clear the flag, so that the controller retries publication.
        if release.rollout.flag.is_some() {
            let rollout = Rollout { flag: None, ..release.rollout.clone() };
            edit.put(Release { rollout, ..release.clone() }, BumpRevision::No);
        }
        return Ok(());
    }
    let before = match &item.before {
        Some(tidegate_model::Object::Policy(policy)) => policy.body.clone(),
        // The release had the implicit policy.
        _ => Policy::implicit(release.id.clone()),
    };
    if before != *wanted && without_limits(&before) == without_limits(wanted) {
        return Ok(());
    }
    if step_of(&release.rollout, Action::EditPolicy) == Step::No {
        let state = release.rollout.state;
        return Err(Cause::IllegalTransition { release: release.id.clone(), action: Action::EditPolicy, state });
    }
    if trigger_has_fired(edit, release) {
        check_reached(edit, release, &before, wanted)?;
        if before.trigger != wanted.trigger {
            return Err(immutable(wanted, "trigger".to_owned(), "has fired and may not change"));
        }
        adjust_rollout(edit, release, &before, wanted);
    } else {
        // Before the trigger fires no stage has been reached.
        if before.trigger != wanted.trigger && matches!(wanted.trigger, Trigger::After(_)) {
            return Err(immutable(wanted, "trigger".to_owned(), "of a published release may not wait for another one"));
        }
        reschedule(edit, release, &before, wanted);
    }
    Ok(())
}

/// The policy without the limits that outlast its stages. An operator must be able to change those in any state.
fn without_limits(policy: &Policy) -> Policy {
    let mut policy = policy.clone();
    for gate in policy.stages.iter_mut().flat_map(|stage| &mut stage.gate) {
        (gate.max_unavailable, gate.metrics) = Default::default();
    }
    policy
}

/// Reschedules a rollout whose trigger has not fired.
fn reschedule(edit: &mut Edit, release: &Release, before: &Policy, wanted: &Policy) {
    let mut moved = release.clone();
    let opens_at = match wanted.trigger {
        _ if before.trigger == wanted.trigger => release.rollout.stage_opened_at.unwrap_or(edit.now),
        Trigger::At(at) => edit.now.max(at),
        Trigger::Now | Trigger::After(_) => edit.now,
    };
    stage_change::open_stage(edit, &mut moved, wanted, 0, opens_at);
    if moved != *release {
        edit.put(moved, BumpRevision::No);
    }
}

/// Adjusts a running rollout. A new exposure, more devices or a larger sample restarts the bake, so that widening a stage cannot skip it. Other
/// gate changes keep the settle time, so a shorter bake ends earlier.
fn adjust_rollout(edit: &mut Edit, release: &Release, before: &Policy, wanted: &Policy) {
    let mut moved = release.clone();
    let mut bump = BumpRevision::No;
    let index = stages::current_index(release);
    if let (Some(old), Some(new)) = (before.stages.get(index), wanted.stages.get(index)) {
        let sample = |stage: &Stage| stage.automatic_gate().map(|gate| gate.min_sample);
        let is_widened = old.exposure != new.exposure || old.selector != new.selector;
        let stays_settled = !is_widened && sample(new).zip(sample(old)).is_some_and(|(new, old)| new <= old);
        if !stays_settled && (is_widened || old.gate != new.gate) {
            stage_change::restart_bake(&mut moved.rollout);
        } else if old.gate != new.gate {
            stage_change::clear_verdict(&mut moved.rollout);
        }
    }
    let has_more = index.saturating_add(1) < wanted.stages.len();
    if release.rollout.stage_state == StageState::Passed && has_more {
        if edit.settings.cluster_version >= EXPOSURE_RULES {
            waitlist::carry(&mut moved, before, wanted);
        }
        stage_change::open_stage(edit, &mut moved, wanted, index.saturating_add(1), edit.now);
        bump = BumpRevision::Yes;
    }
    roster::fit(&mut moved, wanted);
    if moved != *release {
        edit.put(moved, bump);
    }
}

/// Reached stages may not be dropped, reordered or changed, other than the current one's exposure, gate and device list.
fn check_reached(edit: &Edit, release: &Release, before: &Policy, wanted: &Policy) -> Result<(), Cause> {
    let current = stages::current_index(release);
    for (i, old) in before.stages.iter().enumerate().take(current.saturating_add(1)) {
        let field = format!("stages[{i}]");
        let new = match wanted.stages.get(i) {
            Some(new) if new.name == old.name => new,
            Some(_) | None => return Err(immutable(wanted, field, "has been reached and may not be dropped or moved")),
        };
        let is_current = i == current && release.rollout.stage_state != StageState::Passed;
        let may_add_devices = is_current && edit.settings.cluster_version >= GROWING_DEVICE_LISTS;
        let is_same = (new.selector == old.selector || (may_add_devices && adds_devices(&old.selector, &new.selector)))
            && new.domains == old.domains
            && (is_current || (new.exposure == old.exposure && new.gate == old.gate));
        if !is_same {
            return Err(immutable(wanted, field, "has been reached and may not change"));
        }
    }
    Ok(())
}

/// True if `new` only adds keys to the device list of `old`, so that no admitted device drops out.
fn adds_devices(old: &Selector, new: &Selector) -> bool {
    !old.devices.is_empty()
        && new.devices.is_superset(&old.devices)
        && *old == Selector { devices: old.devices.clone(), ..new.clone() }
}

/// A trigger whose time falls into a pause fires at resume.
fn trigger_has_fired(edit: &Edit, release: &Release) -> bool {
    let until = release.rollout.paused_at.unwrap_or(edit.now);
    release.rollout.stage_index > 0 || release.rollout.stage_opened_at.is_some_and(|at| at <= until)
}

fn immutable(policy: &Policy, field: String, rule: &'static str) -> Cause {
    Cause::Immutable { object: ObjectRef::Policy(policy.release.clone()), field, rule }
}
