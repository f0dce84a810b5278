//! Presents the simulated fleet to the controller.

use std::collections::BTreeMap;

use tidegate_controller::{Ages, Counts, DeviceReports, GateCounts, RolloutView, StageCounts, Tally, held_values, is_growing};
use tidegate_model::{Catalog, Exposure, Stage, StageState, StepAction, Timestamp};

use crate::devices::{Devices, ReportedState};

/// The fleet as it is at one instant.
pub(crate) struct FleetReports<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) devices: &'a [Devices],
    pub(crate) now: Timestamp,
}

impl FleetReports<'_> {
    /// The groups that the stage selects, except isolated ones.
    fn selected(&self, rollout: &RolloutView<'_>, stage: &Stage) -> Vec<&Devices> {
        let held = held_values(self.catalog, &rollout.release().id);
        let is_held = |devices: &Devices| held.iter().any(|(name, value)| devices.group.attributes.get(name) == Some(value));
        self.devices.iter().filter(|devices| stage.selector.matches(&devices.group) && !is_held(devices)).collect()
    }

    fn count(&self, devices: &Devices, index: u32, stage: &Stage) -> GateCounts {
        let mut counts = GateCounts { known: devices.group.devices, ..GateCounts::default() };
        let mut began_earlier = 0;
        for (reported, count) in &devices.reported {
            let ReportedState { began_in, ended_in, has_failed } = *reported;
            began_earlier += if began_in < index { *count } else { 0 };
            if ended_in == Some(index) {
                add(&mut counts.all, has_failed, *count);
                if began_in == index {
                    add(&mut counts.own, has_failed, *count);
                }
            }
        }
        let deadline = stage.gate.as_ref().and_then(|gate| gate.deadline);
        let silent = devices.silent_since.iter().filter(|((_, began_in), _)| *began_in == index);
        let overdue = silent.clone().filter(|((since, _), _)| deadline.is_some_and(|deadline| since.plus(deadline) <= self.now));
        counts.overdue = overdue.map(|(_, count)| count).sum();
        let silent: u64 = silent.map(|(_, count)| count).sum();
        let running = devices.installing(index) + silent - counts.overdue;
        for counted in [&mut counts.all, &mut counts.own] {
            add(counted, true, counts.overdue);
            counted.attempted += running;
            counted.running = running;
        }
        counts.in_progress = devices.installing(index);
        let reported = counts.own.succeeded + counts.own.failed;
        counts.awaited = devices.admitted.saturating_sub(began_earlier + reported);
        counts
    }
}

fn add(counts: &mut Counts, has_failed: bool, count: u64) {
    counts.attempted += count;
    if has_failed { counts.failed += count } else { counts.succeeded += count }
}

fn join(sum: &mut GateCounts, part: &GateCounts) {
    for (sum, part) in [(&mut sum.all, part.all), (&mut sum.own, part.own)] {
        sum.attempted += part.attempted;
        sum.succeeded += part.succeeded;
        sum.failed += part.failed;
        sum.running += part.running;
    }
    sum.in_progress += part.in_progress;
    sum.overdue += part.overdue;
    sum.known += part.known;
    sum.awaited += part.awaited;
}

impl DeviceReports for FleetReports<'_> {
    fn counted(&self, rollout: &RolloutView<'_>) -> StageCounts {
        let mut counted = StageCounts::default();
        let Some(stage) = rollout.stage() else { return counted };
        let index = rollout.rollout().stage_index;
        let passed = index + u32::from(rollout.rollout().stage_state == StageState::Passed);
        let isolating = stage.gate.iter().flat_map(|gate| &gate.isolate);
        let selected = self.selected(rollout, stage);
        for devices in &selected {
            let counts = self.count(devices, index, stage);
            join(&mut counted.stage, &counts);
            let attribute = |name: &String| devices.group.attributes.get(name).cloned();
            if let Some(value) = stage.domains.as_ref().and_then(|domains| attribute(&domains.key)) {
                join(counted.cells.entry(value).or_default(), &counts);
            }
            for name in isolating.clone() {
                let Some(value) = attribute(name) else { continue };
                let tally = counted.values.entry((name.clone(), value)).or_default();
                tally.known += counts.known;
                tally.healthy += counts.all.succeeded;
                tally.failed += counts.all.failed;
                tally.in_progress += counts.in_progress;
            }
            earlier(&mut counted.earlier, devices, passed);
        }
        let mut ages = Ages::default();
        selected.iter().for_each(|devices| ages.merge(&devices.ages));
        ages.count(rollout, self.now, &mut counted);
        if let Exposure::Proven(proven) = stage.exposure {
            let healthy = selected.iter().map(|devices| devices.healthy_for(proven.soak, self.now)).sum();
            let is_growing = is_growing(proven, counted.stage.known, healthy);
            let all = std::iter::once(&mut counted.stage).chain(counted.cells.values_mut());
            all.for_each(|counts| counts.is_growing = is_growing);
        }
        counted
    }

    // Simulated devices have no keys, so the simulation admits them without a roster.
    fn joining(&self, _rollout: &RolloutView<'_>) -> Option<StepAction> {
        None
    }

    fn next_at(&self, _rollout: &RolloutView<'_>) -> Option<Timestamp> {
        None
    }
}

/// Tallies the devices that started in a passed stage.
fn earlier(tallies: &mut BTreeMap<u32, Tally>, devices: &Devices, passed: u32) {
    for (reported, count) in
        devices.reported.iter().filter(|(reported, _)| reported.began_in < passed && reported.ended_in.is_some())
    {
        let tally = tallies.entry(reported.began_in).or_default();
        if reported.has_failed { tally.failed += count } else { tally.healthy += count }
    }
}
