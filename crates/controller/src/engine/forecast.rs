//! When a paced stage will pass, if every device takes the usual time.

use std::collections::BTreeMap;

use tidegate_model::Span;

use super::Census;

/// Proofs are grouped into this many steps per generation, which bounds the work.
const STEPS: u64 = 60;

/// The usual times of one device.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) check_interval: Span,
    pub(super) install: Span,
    pub(super) soak: Span,
}

impl Pace {
    /// From a slot to a success under `max_unavailable`, which costs one more check.
    pub(super) fn serial_update(self) -> Span {
        self.check_interval.times(2).plus(self.install)
    }

    /// From a success to the check that proves it.
    fn proof(self) -> Span {
        self.soak.plus(half(self.check_interval)).max(self.check_interval)
    }

    /// From a slot to that check.
    fn generation(self) -> Span {
        half(self.check_interval).plus(self.install).plus(self.proof())
    }
}

/// The slots of a stage, which grow by `factor` with each proven device.
pub(super) struct Growth {
    pub(super) slots: u64,
    pub(super) factor: u32,
    pub(super) targets: u64,
    /// The proven devices that it needs to pass.
    pub(super) needed: u64,
    /// What is left of its bake, which begins once all targets have a slot.
    pub(super) bake: Span,
    pub(super) skip: Option<Skip>,
}

/// What lets a stage skip the rest of its bake: so many more `devices` must have run the release for this `age`.
pub(super) struct Skip {
    pub(super) devices: u64,
    pub(super) age: Span,
    /// The ages of the updated devices that are younger, each with their number.
    pub(super) young: Vec<(Span, u64)>,
}

impl Skip {
    /// The time until they have. `successes` has the time until further devices succeed, and their number.
    fn duration(&self, successes: impl Iterator<Item = (Span, u64)>) -> Option<Span> {
        let left = |age: Span| Span::from_millis(self.age.as_millis().saturating_sub(age.as_millis()));
        let young = self.young.iter().map(|(age, devices)| (left(*age), *devices));
        let mut steps = Vec::from_iter(young.chain(successes.map(|(at, devices)| (at.plus(self.age), devices))));
        steps.push((Span::ZERO, 0));
        steps.sort_unstable();
        let mut mature = 0;
        steps.into_iter().find_map(|(at, devices)| {
            mature += devices;
            (mature >= self.devices).then_some(at)
        })
    }
}

impl Growth {
    /// The time until it passes; `None` if no device can earn the slots that are lacking. `soaking` has the time since their
    /// success, and the number of devices.
    pub(super) fn duration(&self, pace: Pace, admitted: &Census, soaking: impl Iterator<Item = (Span, u64)>) -> Option<Span> {
        let step = pace.generation().as_millis().div_ceil(STEPS).max(1);
        let soaking = soaking.map(|(age, devices)| (pace.proof().as_millis().saturating_sub(age.as_millis()), devices));
        let installing = admitted.in_progress + admitted.retrying + admitted.deferred;
        let unstarted = self.slots.min(self.targets).saturating_sub(admitted.started());
        let others = [(half(pace.install).plus(pace.proof()).as_millis(), installing), (STEPS * step, unstarted)];
        let mut proofs = BTreeMap::<u64, u64>::new();
        for (millis, devices) in soaking.chain(others).filter(|(_, devices)| *devices > 0) {
            *proofs.entry(millis.div_ceil(step)).or_default() += devices;
        }
        let (mut slots, mut proven, mut full_at, mut proven_at) = (self.slots, admitted.proven, 0, 0);
        let to_success = half(pace.check_interval).plus(pace.install);
        let mut successes = vec![(half(pace.install), installing), (to_success, unstarted)];
        while let Some((at, devices)) = proofs.pop_first() {
            if proven < self.needed {
                (proven, proven_at) = (proven + devices, at);
            }
            let earned = (devices * u64::from(self.factor)).min(self.targets.saturating_sub(slots));
            if earned > 0 {
                *proofs.entry(at + STEPS).or_default() += earned;
                (slots, full_at) = (slots + earned, at);
                successes.push((Span::from_millis(step).times(at).plus(to_success), earned));
            }
        }
        let [full_after, proven_after] = [full_at, proven_at].map(|steps| Span::from_millis(step).times(steps));
        let skipped = self.skip.as_ref().and_then(|skip| skip.duration(successes.into_iter()));
        let skipped = skipped.map(|after| after.max(full_after.plus(to_success)));
        (slots >= self.targets).then(|| skipped.into_iter().fold(proven_after.max(full_after.plus(self.bake)), Span::min))
    }
}

fn half(span: Span) -> Span {
    Span::from_millis(span.as_millis() / 2)
}
