//! Ends [waitlists](tidegate_model::waitlist).

use tidegate_model::{Exposure, Release, ReleaseId, Rollout, waitlist};

use crate::edit::{BumpRevision, Edit};
use crate::index::cohort_of;

/// Ends the pacing of a rollout whose last stage has passed, so that it admits all devices of that stage.
pub(crate) fn end(rollout: &mut Rollout) {
    rollout.dismissed.clear();
    if let [.., previous, _] = rollout.passed.as_mut_slice() {
        previous.exposure = Exposure::All;
    }
}

/// A waitlist also keeps its devices from earlier releases, so theirs can go. This bounds the lists of a cohort. Devices are
/// offered a required release without regard to later ones, so that keeps its own.
pub(crate) fn end_earlier(edit: &mut Edit, latest: &Release) {
    let has_waitlist = |edit: &Edit, release: &Release| waitlist::of(release, &edit.policy_of(release).body).is_some();
    if latest.next.is_some() || !has_waitlist(edit, latest) {
        return;
    }
    let others: Vec<ReleaseId> = edit.index().releases(&cohort_of(latest)).filter(|id| **id != latest.id).cloned().collect();
    for id in others {
        if let Some(earlier) = edit.release(&id).filter(|it| !it.body.required && has_waitlist(edit, &it.body)) {
            let mut earlier = earlier.body.clone();
            end(&mut earlier.rollout);
            edit.put(earlier, BumpRevision::No);
        }
    }
}
