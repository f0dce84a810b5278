//! The canaries of a release that is published over rollouts in progress.
//!
//! It usually contains their changes, so a full set of canaries would be exposed to a fault that theirs are still testing. It may also
//! be the fix, so it cannot wait for them. It therefore tries only a few devices at a time, until either has a proven device.
//! A rollback of the earlier release confirms the suspicion, so it does not end the limit.

use tidegate_model::ReleaseId;

use super::{Census, Population};
use crate::limits::{MODEL_ATTRIBUTE, PREVIOUS_RELEASE, STACKED_CANARIES_MAX};

/// The paced rollouts that continue behind a release, the nearest first. One that has been rolled back since has no population.
pub(crate) struct Overtaken<'a>(pub(crate) Vec<(&'a ReleaseId, Option<&'a Population>)>);

impl<'a> Overtaken<'a> {
    /// The nearest rollout that has the slice, unless that or `own` has a proven device in it.
    fn unproven(&self, own: &Census, slice: impl Fn(&Population) -> Option<&Census>) -> Option<&'a ReleaseId> {
        let proven = |earlier: Option<&Population>| earlier.map_or(Some(0), |earlier| Some(slice(earlier)?.proven));
        let (id, proven) = self.0.iter().find_map(|(id, earlier)| Some((*id, proven(*earlier)?)))?;
        (own.proven == 0 && proven == 0).then_some(id)
    }

    /// Whether the slice consists of devices that ran a release which was rolled back. They have met its fault, so they need no limit.
    pub(crate) fn is_exposed(&self, slice: &str) -> bool {
        let previous = slice.strip_prefix(PREVIOUS_RELEASE).map(str::trim_start);
        self.0.iter().any(|(id, population)| population.is_none() && previous == Some(id.as_str()))
    }

    /// The limit on all devices, then those on slices that have lost devices: a prefix that names it, its devices, and its cause.
    fn limits<'b>(&'b self, own: &'b Population) -> impl Iterator<Item = (String, &'b Census, &'a ReleaseId)> {
        let is_lost = |(_, census): &(&String, &Census)| census.missing + census.silent > 0;
        let overall =
            self.unproven(&own.admitted, |it| Some(&it.admitted)).map(|earlier| (String::new(), &own.admitted, earlier));
        let models = own.models.iter().filter(is_lost).filter_map(|(name, census)| {
            self.unproven(census, |it| it.models.get(name))
                .map(|earlier| (format!("{MODEL_ATTRIBUTE} {name}: "), census, earlier))
        });
        let traits = own.traits.iter().filter(is_lost).filter(|(name, _)| !self.is_exposed(name)).filter_map(|(name, census)| {
            self.unproven(census, |it| it.traits.get(name)).map(|earlier| (format!("{name}: "), census, earlier))
        });
        overall.into_iter().chain(models).chain(traits)
    }

    /// Whether devices that have lost contact fill a limit, and no outcome is pending.
    pub(crate) fn is_cut_off(&self, own: &Population) -> bool {
        own.admitted.waiting + own.admitted.pending() == 0
            && self.limits(own).any(|(_, census, _)| census.missing + census.silent >= STACKED_CANARIES_MAX)
    }

    /// How many more devices of the slice may join. One that reports a failure makes way, so that the gate reaches a verdict.
    pub(crate) fn free(&self, own: &Census, slice: impl Fn(&Population) -> Option<&Census>) -> u64 {
        let trying = own.waiting + own.pending() + own.stalled + own.missing + own.silent;
        self.unproven(own, slice).map_or(u64::MAX, |_| STACKED_CANARIES_MAX.saturating_sub(trying))
    }

    /// Describes the limit on all devices, or else on a slice that has lost devices.
    pub(crate) fn finding(&self, own: &Population) -> Option<String> {
        let (slice, _, earlier) = self.limits(own).next()?;
        let until = if self.0.contains(&(earlier, None)) {
            format!("it has a proven device, because it may have the fault for which {earlier} was rolled back")
        } else {
            format!("it or {earlier} has a proven device, because both may have the same fault")
        };
        Some(format!("{slice}only {STACKED_CANARIES_MAX} devices try it at a time until {until}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_that_ran_the_release_which_was_rolled_back_have_no_limit() {
        let rolled_back = ReleaseId::new("r1").expect("a valid id");
        let is_cut_off = |slice: &str| {
            let lost = Census { missing: 2, ..Census::default() };
            let traits = [(slice.to_owned(), lost)].into();
            let own = Population { admitted: Census { proven: 5, ..lost }, traits, ..Population::default() };
            Overtaken(vec![(&rolled_back, None)]).is_cut_off(&own)
        };
        assert_eq!(["previous release r0", "previous release r1", "region r1"].map(is_cut_off), [true, false, true]);
    }
}
