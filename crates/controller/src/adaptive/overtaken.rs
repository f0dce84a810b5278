//! The canaries of a release that is published over rollouts in progress.
//!
//! It usually contains their changes, so a full set of canaries would be exposed to a fault that theirs are still testing. It may also
//! be the fix, so it cannot wait for them. It therefore tries only a few devices at a time, until either has a proven device.
//! A rollback of the earlier release confirms the suspicion, so it does not end the limit.

use tidegate_model::ReleaseId;

use super::{Census, Population};
use crate::limits::{MODEL_ATTRIBUTE, STACKED_CANARIES_MAX};

/// The paced rollouts that continue behind a release, the nearest first. One that has been rolled back since has no population.
pub(crate) struct Overtaken<'a>(pub(crate) Vec<(&'a ReleaseId, Option<&'a Population>)>);

impl<'a> Overtaken<'a> {
    /// The nearest rollout that has the slice, unless that or `own` has a proven device in it.
    fn unproven(&self, own: &Census, slice: impl Fn(&Population) -> Option<&Census>) -> Option<&'a ReleaseId> {
        let proven = |earlier: Option<&Population>| earlier.map_or(Some(0), |earlier| Some(slice(earlier)?.proven));
        let (id, proven) = self.0.iter().find_map(|(id, earlier)| Some((*id, proven(*earlier)?)))?;
        (own.proven == 0 && proven == 0).then_some(id)
    }

    /// Whether devices that have lost contact fill the limit on all devices, so that no more evidence can come.
    pub(crate) fn is_cut_off(&self, own: &Census) -> bool {
        own.pending() == 0
            && own.missing + own.silent >= STACKED_CANARIES_MAX
            && self.unproven(own, |it| Some(&it.admitted)).is_some()
    }

    /// How many more devices of the slice may join. One that reports a failure makes way, so that the gate reaches a verdict.
    pub(crate) fn free(&self, own: &Census, slice: impl Fn(&Population) -> Option<&Census>) -> u64 {
        let trying = own.waiting + own.pending() + own.stalled + own.missing + own.silent;
        self.unproven(own, slice).map_or(u64::MAX, |_| STACKED_CANARIES_MAX.saturating_sub(trying))
    }

    /// Describes the limit on all devices, or else on a slice that has lost devices.
    pub(crate) fn finding(&self, own: &Population) -> Option<String> {
        let is_lost = |(_, census): &(&String, &Census)| census.missing + census.silent > 0;
        let overall = self.unproven(&own.admitted, |it| Some(&it.admitted)).map(|earlier| (String::new(), earlier));
        let models = own.models.iter().filter(is_lost).filter_map(|(name, census)| {
            Some((format!("{MODEL_ATTRIBUTE} {name}: "), self.unproven(census, |it| it.models.get(name))?))
        });
        let traits = own.traits.iter().filter(is_lost);
        let traits =
            traits.filter_map(|(name, census)| Some((format!("{name}: "), self.unproven(census, |it| it.traits.get(name))?)));
        let (slice, earlier) = overall.into_iter().chain(models).chain(traits).next()?;
        let until = if self.0.contains(&(earlier, None)) {
            format!("it has a proven device, because it may have the fault for which {earlier} was rolled back")
        } else {
            format!("it or {earlier} has a proven device, because both may have the same fault")
        };
        Some(format!("{slice}only {STACKED_CANARIES_MAX} devices try it at a time until {until}"))
    }
}
