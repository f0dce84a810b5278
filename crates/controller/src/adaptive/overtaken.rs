//! The canaries of a release that is published over rollouts in progress.
//!
//! It usually contains their changes, so a full set of canaries would be exposed to a fault that theirs are still testing. It may also
//! be the fix, so it cannot wait for them. It therefore tries only a few devices at a time, until either has a proven device.

use tidegate_model::ReleaseId;

use super::{Census, Population};
use crate::limits::STACKED_CANARIES_MAX;

/// The paced rollouts that continue behind a release, the nearest first.
pub(crate) struct Overtaken<'a>(pub(crate) Vec<(&'a ReleaseId, &'a Population)>);

impl<'a> Overtaken<'a> {
    /// The nearest rollout that has the slice, unless that or `own` has a proven device in it.
    pub(crate) fn unproven(&self, own: &Census, slice: impl Fn(&Population) -> Option<&Census>) -> Option<&'a ReleaseId> {
        let (id, earlier) = self.0.iter().find_map(|(id, population)| Some((*id, slice(population)?)))?;
        (own.proven == 0 && earlier.proven == 0).then_some(id)
    }

    /// How many more devices of the slice may join. One that reports a failure makes way, so that the gate reaches a verdict.
    pub(crate) fn free(&self, own: &Census, slice: impl Fn(&Population) -> Option<&Census>) -> u64 {
        let trying = own.waiting + own.pending() + own.stalled + own.missing + own.silent;
        self.unproven(own, slice).map_or(u64::MAX, |_| STACKED_CANARIES_MAX.saturating_sub(trying))
    }
}
