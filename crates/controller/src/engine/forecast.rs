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
        while let Some((at, devices)) = proofs.pop_first() {
            if proven < self.needed {
                (proven, proven_at) = (proven + devices, at);
            }
            let earned = (devices * u64::from(self.factor)).min(self.targets.saturating_sub(slots));
            if earned > 0 {
                *proofs.entry(at + STEPS).or_default() += earned;
                (slots, full_at) = (slots + earned, at);
            }
        }
        let [full_after, proven_after] = [full_at, proven_at].map(|steps| Span::from_millis(step).times(steps));
        (slots >= self.targets).then(|| proven_after.max(full_after.plus(self.bake)))
    }
}

fn half(span: Span) -> Span {
    Span::from_millis(span.as_millis() / 2)
}
