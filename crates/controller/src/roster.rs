//! Fills a roster with the matching known devices of the lowest positions. It never reuses a slot or removes a device.

use tidegate_model::{Basis, Exposure, Ppm, StepAction};

use crate::ledger::{Ledger, Summary};
use crate::rollout_view::RolloutView;
use crate::{batch, limits};

/// The growth that is due, if any, one batch at a time.
pub(crate) fn growth(view: &RolloutView<'_>, ledger: &Ledger) -> Option<StepAction> {
    let rollout = view.rollout();
    let wanted = wanted(&view.stage()?.exposure, ledger.summary())?;
    let admitted_count = rollout.admitted.len();
    let free_slots = count(wanted).saturating_sub(admitted_count);
    // Devices dismissed by a lowered count keep their slots.
    let free_for_new = count(wanted.max(rollout.admitted_max)).saturating_sub(admitted_count + rollout.dismissed.len());
    let mut new = 0;
    let joining = ledger.candidates().take_while(|candidate| {
        new += usize::from(candidate.is_new);
        new <= free_for_new
    });
    let devices = batch::keys(joining.take(free_slots).map(|candidate| candidate.key));
    (!devices.is_empty()).then_some(StepAction::Admit { devices, size: wanted })
}

/// Says so if slots stay empty because the other targets are not registered.
pub(crate) fn shortfall(view: &RolloutView<'_>, ledger: &Ledger) -> Option<String> {
    let (summary, admitted) = (ledger.summary(), view.rollout().admitted.len() as u64);
    let stage = view.stage().filter(|stage| summary.has_registered && view.is_stage_open() && !stage.reassigns_slots())?;
    let expected = summary.counts.stage.known.min(wanted(&stage.exposure, summary)?.into());
    (view.is_watched() && admitted < expected && ledger.candidates().next().is_none()).then(|| {
        format!("the roster has {admitted} of {expected} devices: only registered ones join, because the cohort has some")
    })
}

fn count(devices: u32) -> usize {
    usize::try_from(devices).unwrap_or(usize::MAX)
}

/// The target roster size; `None` if no roster is needed.
fn wanted(exposure: &Exposure, summary: &Summary) -> Option<u32> {
    match exposure {
        Exposure::Count(count) => Some(*count),
        Exposure::Proven(proven) => Some(proven.roster_size(summary.proven)),
        // 100% needs no roster.
        Exposure::Percent { share: Ppm::EVERYBODY, basis: Basis::Roster } => None,
        Exposure::Percent { share, basis: Basis::Roster } => u32::try_from(share_of(*share, summary.roster_members)).ok(),
        Exposure::Percent { basis: Basis::Hash, .. } | Exposure::All | Exposure::Tags(_) | Exposure::Ramp(_) => None,
    }
}

/// The size of a roster for a share of `devices`, rounded up.
pub(crate) fn share_of(share: Ppm, devices: u64) -> u64 {
    u64::from(share.get()).saturating_mul(devices).div_ceil(1_000_000).min(limits::ROSTER_KEYS_MAX as u64)
}
