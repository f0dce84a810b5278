//! Adds devices to rosters and dismisses them. A dismissed device still counts towards the size, so its successor needs a larger one.

use std::collections::BTreeSet;

use tidegate_model::{DeviceKey, Exposure, ObjectRef, Stage, board, limits, pacing};

use super::StepContext;
use crate::edit::{BumpRevision, Edit};
use crate::rejection::Cause;
use crate::settings::{EXPOSURE_RULES, SAFE_DEFAULTS};
use crate::{roster, stages};

/// Admits devices, up to `size`. Does not change the revision.
pub(super) fn admit(edit: &mut Edit, context: &StepContext, devices: &BTreeSet<DeviceKey>, size: u32) -> Result<(), Cause> {
    let max = limits::DEVICE_KEYS_MAX;
    if usize::try_from(size).unwrap_or(usize::MAX) > max {
        return Err(context.invalid("size", &size.to_string(), format!("must be at most {max}: phase by hash instead")));
    }
    refuse_unregistered(edit, context, devices)?;
    if !context.has_open_waitlist(edit) {
        context.require_open_stage(edit)?;
    }
    let stage = stages::current_stage(context.body(), context.policy());
    let stage = stage.filter(|stage| stage.exposure.needs_roster() || stage.tops_up_share() || has_built_in_pace(context));
    let Some(Stage { exposure, .. }) = stage else {
        return Err(context.illegal("its current stage has no roster"));
    };
    let mut release = context.body().clone();
    let rollout = &mut release.rollout;
    for key in devices {
        rollout.dismissed.remove(key);
        rollout.admitted.insert(key.clone());
    }
    rollout.admitted_max = rollout.admitted_max.max(size);
    let most = match exposure {
        Exposure::Count(count) => size.min(*count).max(u32::try_from(context.rollout().admitted.len()).unwrap_or(u32::MAX)),
        // A roster keeps its slots when the cohort shrinks or healthy devices fail later.
        Exposure::All | Exposure::Percent { .. } | Exposure::Tags(_) | Exposure::Ramp(_) | Exposure::Proven(_) => {
            rollout.admitted_max
        }
    };
    let (on_it, taken) = (rollout.admitted.len(), roster::slots(rollout));
    let fits = |count: usize, bound: u32| u32::try_from(count).is_ok_and(|count| count <= bound);
    if !fits(on_it, most) || !fits(taken, rollout.admitted_max) {
        return Err(context.illegal(format!("{on_it} devices would be on the roster, {taken} with former ones, of {most}")));
    }
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Moves devices from the roster to the dismissed ones. A waitlist also takes others. Does not change the revision.
pub(super) fn dismiss(edit: &mut Edit, context: &StepContext, devices: &BTreeSet<DeviceKey>) -> Result<(), Cause> {
    let is_waitlist = context.has_open_waitlist(edit);
    if !is_waitlist {
        context.require_open_stage(edit)?;
    }
    let stage = stages::current_stage(context.body(), context.policy());
    if !is_waitlist && !has_built_in_pace(context) && !stage.is_some_and(Stage::reassigns_slots) {
        return Err(context.illegal("its current stage does not reassign slots"));
    }
    let mut release = context.body().clone();
    let is_new_list = release.rollout.was_completed && release.rollout.dismissed.is_empty();
    if let Some(pacing) = release.rollout.late_pacing.as_mut().filter(|_| is_new_list) {
        pacing.listed_at = Some(edit.now);
    }
    for key in devices {
        if release.rollout.admitted.remove(key).is_none() && !is_waitlist {
            return Err(context.illegal(format!("device {key} is not on the roster")));
        }
        release.rollout.dismissed.insert(key.clone());
    }
    let taken = roster::slots(&release.rollout);
    if taken > limits::DEVICE_KEYS_MAX {
        return Err(context.illegal(format!("its roster and waitlist would have {taken} devices")));
    }
    if is_waitlist {
        release.rollout.admitted_max = release.rollout.admitted_max.max(u32::try_from(taken).unwrap_or(u32::MAX));
    }
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Opens boards that have proven the release. Does not change the revision.
pub(super) fn open_boards(edit: &mut Edit, context: &StepContext, boards: &BTreeSet<String>) -> Result<(), Cause> {
    if !context.has_open_waitlist(edit) {
        context.require_open_stage(edit)?;
    }
    if edit.settings.cluster_version < SAFE_DEFAULTS || !pacing::outlasts_last_gate(context.policy()) {
        return Err(context.illegal("its policy paces no device after its last gate"));
    }
    let mut release = context.body().clone();
    release.rollout.open_boards.extend(boards.iter().cloned());
    if release.rollout.open_boards.len() > limits::OPEN_BOARDS_MAX {
        return Err(context.illegal(format!("at most {} boards may be open", limits::OPEN_BOARDS_MAX)));
    }
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Deletes all slots except those of `keep`. Does not change the revision.
pub(super) fn trim(edit: &mut Edit, context: &StepContext, keep: &BTreeSet<DeviceKey>) -> Result<(), Cause> {
    let mut release = context.body().clone();
    let rollout = &mut release.rollout;
    let size = u32::try_from(tidegate_model::roster::size(rollout)).unwrap_or(u32::MAX);
    let is_spent = rollout.was_completed && rollout.dismissed.is_empty();
    let Some(pacing) = rollout.late_pacing.as_mut().filter(|_| is_spent) else {
        return Err(context.illegal("it has not completed, or has a waitlist"));
    };
    rollout.admitted = keep.iter().filter(|key| rollout.admitted.contains(*key)).cloned().collect();
    pacing.trimmed = size.saturating_sub(u32::try_from(rollout.admitted.len()).unwrap_or(u32::MAX));
    rollout.admitted_max = size;
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Offers the release to the whole share of the open stage, which then bakes again, or to all devices after the last gate. Does not
/// change the revision.
pub(super) fn end_pacing(edit: &mut Edit, context: &StepContext) -> Result<(), Cause> {
    let mut release = context.body().clone();
    let rollout = &mut release.rollout;
    if pacing::fills_share(context.body(), context.policy()) {
        rollout.paces_stages = false;
        crate::commands::stage_change::restart_bake(rollout);
    } else if roster::is_full(rollout) && context.has_open_waitlist(edit) && rollout.late_pacing.is_some() {
        crate::commands::waitlist::end(rollout, context.policy());
        crate::commands::late_pacing::end(rollout);
    } else {
        return Err(context.illegal("it fills no share, and has no full roster after its last gate"));
    }
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Empties the waitlist. Does not change the revision.
pub(super) fn end_waitlist(edit: &mut Edit, context: &StepContext) -> Result<(), Cause> {
    if context.rollout().dismissed.is_empty() {
        return Err(context.illegal("its last stage has passed"));
    }
    let mut release = context.body().clone();
    crate::commands::waitlist::end(&mut release.rollout, context.policy());
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Whether devices need slots although the exposure of the current stage may have none.
fn has_built_in_pace(context: &StepContext) -> bool {
    context.rollout().late_pacing.is_some() || pacing::fills_share(context.body(), context.policy())
}

/// If the cohort has registered devices, an explicit roster takes only those. No roster takes a device of another cohort.
fn refuse_unregistered(edit: &Edit, context: &StepContext, devices: &BTreeSet<DeviceKey>) -> Result<(), Cause> {
    let (product, cohort) = (&context.body().product, &context.body().cohort);
    let takes_all = edit.settings.cluster_version >= EXPOSURE_RULES
        && stages::current_stage(context.body(), context.policy()).is_some_and(pacing::samples_all_targets)
        || has_built_in_pace(context);
    let has_registered = !takes_all && edit.index().devices(&ObjectRef::Cohort(product.clone(), cohort.clone())) > 0;
    // A record names a group such as `beta`, and the device's board selects the cohort below it.
    let parent = board::without_board(edit.before(), product, cohort);
    for key in devices {
        let Some(device) = edit.device(product, key) else {
            if has_registered {
                return Err(context.invalid("devices", key.as_str(), "must be registered: the cohort has registered devices"));
            }
            continue;
        };
        if device.body.cohort.as_ref().is_some_and(|of| of != cohort && of != parent) {
            return Err(context.invalid("devices", key.as_str(), format!("must be of cohort {cohort}")));
        }
    }
    Ok(())
}
