//! Withdrawal: the permanent transition to ROLLED_BACK.

use tidegate_model::{ObjectRef, Ppm, Release, ReleaseId, RolloutState, withdrawal};

use super::{TransitionRequest, progress};
use crate::commands::held;
use crate::edit::{BumpRevision, Edit};
use crate::follows;
use crate::lifecycle::{Action, Step};
use crate::outcome::WarningCode;
use crate::rejection::Cause;
use crate::settings::{EXPOSURE_RULES, SAFE_DEFAULTS};

/// Withdraws a release. Repeating it only updates the options.
pub(super) fn withdraw(
    edit: &mut Edit,
    request: &TransitionRequest,
    revert_to: Option<&ReleaseId>,
    revert_share: Ppm,
    open_barrier: bool,
) -> Result<(), Cause> {
    match revert_to {
        Some(target) => check_target(edit, request, target)?,
        None if revert_share != Ppm::EVERYBODY => {
            let rule = "must only be given together with revert_to";
            return Err(request.invalid("revert_percent", &revert_share.to_string(), rule));
        }
        None => {}
    }
    let mut release = request.body().clone();
    let is_first = matches!(request.allow(Action::Withdraw)?, Step::To(_));
    if is_first {
        roll_back(edit, &mut release, request.reason.clone());
    }
    let options = Options { revert_to: revert_to.cloned(), revert_share, open_barrier };
    for copy in follows::copies(edit, &release) {
        withdraw_copy(edit, copy, &options, is_first, &request.reason);
    }
    options.write(&mut release);
    edit.put(release, BumpRevision::Yes);
    Ok(())
}

struct Options {
    revert_to: Option<ReleaseId>,
    revert_share: Ppm,
    open_barrier: bool,
}

impl Options {
    fn write(self, release: &mut Release) {
        let rollout = &mut release.rollout;
        // Another revert replaces a rollback.
        if withdrawal::rollback_since(rollout).is_some()
            && (&rollout.revert_to, rollout.revert_share) != (&self.revert_to, self.revert_share)
        {
            rollout.flag = None;
        }
        release.rollout.revert_to = self.revert_to;
        release.rollout.revert_share = self.revert_share;
        release.rollout.open_barrier = self.open_barrier;
    }
}

/// Withdraws a copy, reverting to the copy of the revert target if that is available. The first withdrawal leaves an already withdrawn
/// copy unchanged.
fn withdraw_copy(edit: &mut Edit, mut copy: Release, options: &Options, is_first: bool, reason: &str) {
    match copy.rollout.state {
        RolloutState::Draft => return,
        RolloutState::RolledBack if is_first => return,
        RolloutState::RolledBack => {}
        RolloutState::Active | RolloutState::Paused | RolloutState::Completed => roll_back(edit, &mut copy, reason.to_owned()),
    }
    let copy_of = |to: &ReleaseId| {
        let id = ReleaseId::new(&follows::copy_name(to, &copy.cohort)).ok()?;
        let to = edit.release(&id)?;
        let is_superseded = edit.settings.cluster_version >= SAFE_DEFAULTS && withdrawal::is_superseded_healthy(&to.body);
        (to.body.cohort == copy.cohort && (is_live(&to.body) || is_superseded)).then_some(id)
    };
    let revert_to = options.revert_to.as_ref().and_then(copy_of);
    let revert_share = if revert_to.is_some() { options.revert_share } else { Ppm::EVERYBODY };
    Options { revert_to, revert_share, open_barrier: options.open_barrier }.write(&mut copy);
    edit.put(copy, BumpRevision::Yes);
}

/// Ends a rollout permanently.
pub(crate) fn roll_back(edit: &mut Edit, release: &mut Release, reason: String) {
    crate::commands::late_pacing::restore_earlier(edit, release);
    crate::commands::waitlist::hand_back(edit, release);
    progress::end_pause(edit, release);
    held::clear(&mut release.rollout);
    release.rollout.frozen_since = None;
    release.rollout.state = RolloutState::RolledBack;
    release.rollout.reason = reason;
}

fn is_live(release: &Release) -> bool {
    release.linked && matches!(release.rollout.state, RolloutState::Completed | RolloutState::Active)
}

/// A revert target must be a live release of the same cohort.
fn check_target(edit: &mut Edit, request: &TransitionRequest, target: &ReleaseId) -> Result<(), Cause> {
    let refuse = |rule| Err(request.invalid("revert_to", target.as_str(), rule));
    let release = request.body();
    let Some(to) = edit.release(target) else { return refuse("must be an existing release") };
    if to.body.id == release.id {
        return refuse("must be another release");
    }
    if (&to.body.product, &to.body.cohort) != (&release.product, &release.cohort) {
        return refuse("must be a release of the same cohort");
    }
    let is_superseded = edit.settings.cluster_version >= EXPOSURE_RULES && withdrawal::is_superseded_healthy(&to.body);
    if !is_live(&to.body) && !is_superseded {
        return refuse("must be COMPLETED or ACTIVE");
    }
    let epoch = |release: &Release| edit.bundle(&release.bundle).map_or(0, |bundle| bundle.body.security_epoch);
    let (from, below) = (epoch(release), epoch(&to.body));
    if below < from {
        let text =
            format!("{target} has security epoch {below}, below {from}: devices that ran this release will not be offered it");
        edit.warn(WarningCode::RevertBelowEpoch, ObjectRef::Release(target.clone()), text);
    }
    Ok(())
}
