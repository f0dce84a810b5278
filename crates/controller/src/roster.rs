//! Fills a roster with the matching known devices of the lowest positions. It never reuses a slot or removes a device.

use std::collections::BTreeSet;

use tidegate_model::{Basis, Exposure, Ppm, StepAction, Timestamp};

use crate::fleet::{Fleet, Known};
use crate::health::Health;
use crate::rollout_view::RolloutView;
use crate::{limits, proven};

/// The growth that is due, if any: at most [`limits::ADMIT_KEYS_MAX`] devices at a time.
pub(crate) fn growth(
    view: &RolloutView<'_>,
    fleet: &Fleet<'_>,
    health: &Health,
    active_window: tidegate_model::Span,
    now: Timestamp,
) -> Option<StepAction> {
    let rollout = view.rollout();
    let stage = view.stage()?;
    if !stage.exposure.needs_roster() || !view.is_latest() {
        return None;
    }
    let salt = rollout.salt?;
    let members: Vec<&Known<'_>> = fleet
        .devices
        .iter()
        .filter(|known| known.record.is_some() || !fleet.has_registered)
        .filter(|known| known.is_current(now, active_window) && stage.selector.matches(*known))
        .collect();
    let wanted = match stage.exposure {
        Exposure::Proven(proven) => proven.roster_size(proven::healthy(health, view.release(), proven, now)),
        _ => wanted(&stage.exposure, members.len())?, // The others do not depend on device reports.
    };
    let admitted_count = rollout.admitted.len();
    let free_slots = count(wanted).saturating_sub(admitted_count);
    // Devices dismissed by a lowered count keep their slots.
    let free_for_new = count(wanted.max(rollout.admitted_max)).saturating_sub(admitted_count + rollout.dismissed.len());
    if free_slots == 0 {
        return None;
    }
    let mut candidates: Vec<_> = members
        .into_iter()
        .filter(|known| !rollout.admitted.contains(known.key))
        .map(|known| (!rollout.dismissed.contains(known.key), salt.position(known.key.as_str()), known.key))
        .collect();
    candidates.sort_unstable();
    let mut new = 0;
    let joining = candidates.into_iter().filter(|(is_new, _, _)| {
        new += usize::from(*is_new);
        !is_new || new <= free_for_new
    });
    let devices: BTreeSet<_> = joining.take(free_slots.min(limits::ADMIT_KEYS_MAX)).map(|(_, _, key)| key.clone()).collect();
    (!devices.is_empty()).then_some(StepAction::Admit { devices, size: wanted })
}

fn count(devices: u32) -> usize {
    usize::try_from(devices).unwrap_or(usize::MAX)
}

/// The target roster size for this many members; `None` if no roster is needed.
fn wanted(exposure: &Exposure, members: usize) -> Option<u32> {
    match exposure {
        Exposure::Count(count) => Some(*count),
        // 100% needs no roster.
        Exposure::Percent { share: Ppm::EVERYBODY, basis: Basis::Roster } => None,
        Exposure::Percent { share, basis: Basis::Roster } => {
            let part = (u128::from(share.get()) * members as u128).div_ceil(1_000_000);
            Some(u32::try_from(part.min(limits::ROSTER_KEYS_MAX as u128)).unwrap_or(u32::MAX))
        }
        Exposure::Percent { basis: Basis::Hash, .. }
        | Exposure::All
        | Exposure::Tags(_)
        | Exposure::Ramp(_)
        | Exposure::Proven(_) => None,
    }
}
