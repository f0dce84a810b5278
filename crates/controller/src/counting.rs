//! Counts the evidence for a stage and its cells.
//!
//! Every event ingested while the stage is open counts towards *failing*, so a late failure stops the current stage. Only devices
//! that match the stage and first reported in it count towards *settling and passing*.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tidegate_model::{Basis, Catalog, DeviceFacts, DeviceKey, Exposure, Gate, Release, Rollout, Stage, Timestamp};

use crate::event::Ending;
use crate::fleet::{Fleet, Fleets, Known};
use crate::gate_counts::StageCounts;
use crate::health::Health;
use crate::health::totals::update_counters;
use crate::health::trial::{Baseline, Trial};
use crate::limits::SITE_FAILURES_MAX;
use crate::rollout_view::RolloutView;
use crate::silence::Silence;
use crate::{isolation, proven};

/// Counts for the current stage of a rollout.
pub(crate) fn current(
    catalog: &Catalog,
    health: &Health,
    fleets: &Fleets<'_>,
    view: &RolloutView<'_>,
    now: Timestamp,
) -> StageCounts {
    let Some(stage) = view.stage() else { return StageCounts::default() };
    let mut counting = Counting::new(catalog, health, view, stage, now);
    counting.attempts();
    counting.problems();
    let fleets: Rc<BTreeMap<_, Fleet<'_>>> = fleets.of(&view.release().product);
    let devices = fleets.get(&view.release().cohort).map_or(&[][..], |fleet| &fleet.devices);
    counting.fleet(devices);
    counting.counted.stage.is_silent = Silence::of(catalog, view).is_some_and(|silence| silence.is_worse(devices, now));
    counting.counted.stage.is_worse = health.is_worse(&view.release().id, view.rollout().acknowledged_at);
    counting.counted
}

/// The state of one counting pass.
struct Counting<'a> {
    catalog: &'a Catalog,
    health: &'a Health,
    release: &'a Release,
    stage: &'a Stage,
    gate: Option<&'a Gate>,
    now: Timestamp,
    baseline: Option<Baseline>,
    /// Stages that have passed and had a test.
    tested: BTreeSet<u32>,
    /// Values that are held from the release.
    isolated: Vec<(String, String)>,
    /// Failures of a site within an hour.
    site_failures: BTreeMap<(String, u64), u32>,
    counted: StageCounts,
}

/// The result of an attempt in the current stage.
#[derive(Clone, Copy)]
struct AttemptResult {
    ending: Option<Ending>,
    is_overdue: bool,
}

impl<'a> Counting<'a> {
    fn new(catalog: &'a Catalog, health: &'a Health, view: &'a RolloutView<'_>, stage: &'a Stage, now: Timestamp) -> Self {
        let (release, gate) = (view.release(), stage.gate.as_ref());
        Self {
            catalog,
            health,
            release,
            stage,
            gate,
            now,
            baseline: release.rollout.acknowledged_at.map(|at| health.baseline(&release.id, at)),
            tested: crate::late::tests(view).map(|(index, _)| index).collect(),
            isolated: isolation::held(catalog, &release.id),
            site_failures: BTreeMap::new(),
            counted: StageCounts::default(),
        }
    }

    fn index(&self) -> u32 {
        self.release.rollout.stage_index
    }

    fn needs_device_facts(&self) -> bool {
        let by_gate = self.gate.is_some_and(|gate| !gate.isolate.is_empty() || gate.site.is_some());
        by_gate || !self.isolated.is_empty() || self.stage.domains.is_some() || !self.stage.selector.is_everybody()
    }

    fn known(&self, key: &'a DeviceKey) -> Known<'a> {
        Known::find(self.catalog, self.health, &self.release.product, key)
    }

    fn cell_of(&self, known: &Known<'_>) -> Option<&'a str> {
        let domains = self.stage.domains.as_ref()?;
        let value = known.attribute(&domains.key)?;
        domains.values.iter().find(|listed| *listed == value).map(String::as_str)
    }

    fn is_isolated(&self, known: &Known<'_>) -> bool {
        self.isolated.iter().any(|(name, value)| known.attribute(name) == Some(value))
    }

    fn reported(&self, trial: &Trial) -> AttemptResult {
        let ending = trial.ending_in(self.index());
        let deadline = self.gate.and_then(|gate| gate.deadline);
        let overdue_at = deadline.and_then(|deadline| trial.overdue_at(self.catalog, self.release, deadline));
        let is_overdue = overdue_at.is_some_and(|at| at <= self.now);
        AttemptResult { ending: if is_overdue { Some(Ending::Failed) } else { ending }, is_overdue }
    }

    fn attempts(&mut self) {
        let needs_facts = self.needs_device_facts();
        for (key, trial) in self.health.trials(&self.release.id).into_iter().flat_map(|trials| &trials.devices) {
            // Skip the lookup unless attributes or tags matter.
            let known = needs_facts.then(|| self.known(key));
            if known.as_ref().is_some_and(|known| self.is_isolated(known)) {
                continue;
            }
            if let Some(first) = trial.first_in.filter(|stage| self.tested.contains(stage)) {
                self.counted.earlier.entry(first).or_default().add(trial.ending_since(self.baseline));
            }
            if trial.attempted(self.index()) {
                self.attempt(known, trial);
            }
        }
    }

    fn attempt(&mut self, known: Option<Known<'a>>, trial: &Trial) {
        let index = self.index();
        let reported = self.reported(trial);
        if reported.ending.is_some_and(Ending::is_failure)
            && known.as_ref().is_some_and(|known| self.exceeds_site_cap(known, trial))
        {
            return;
        }
        if let Some(known) = &known {
            for attribute in self.gate.iter().flat_map(|gate| &gate.isolate) {
                let Some(value) = known.attribute(attribute) else { continue };
                self.counted.values.entry((attribute.clone(), value.to_owned())).or_default().add(reported.ending);
            }
        }
        let is_own = trial.began_in(index) && known.as_ref().is_none_or(|known| self.stage.selector.matches(known));
        let cell = known.as_ref().and_then(|known| self.cell_of(known));
        // A device that was overdue at the acknowledgement had failed by then.
        let had_failed = match self.baseline.and_then(|until| trial.ending_in_as_of(index, until)) {
            Some(ending) => ending.is_failure(),
            None => self.was_overdue(trial),
        };
        self.counted.each(cell, |counts| {
            update_counters(&mut counts.all, reported.ending, true);
            if is_own {
                update_counters(&mut counts.own, reported.ending, true);
            }
            counts.overdue += u64::from(reported.is_overdue);
            counts.failed_at_acknowledgement += u64::from(had_failed);
        });
    }

    fn was_overdue(&self, trial: &Trial) -> bool {
        let overdue_at = self.gate.and_then(|gate| trial.overdue_at(self.catalog, self.release, gate.deadline?));
        overdue_at.zip(self.release.rollout.acknowledged_at).is_some_and(|(overdue, acknowledged)| overdue <= acknowledged)
    }

    /// Counts a failure for the device's site; true if that exceeds the hourly cap.
    fn exceeds_site_cap(&mut self, known: &Known<'_>, trial: &Trial) -> bool {
        let site = self.gate.and_then(|gate| gate.site.as_deref()).and_then(|name| known.attribute(name));
        let Some((site, at)) = site.zip(trial.reported_at) else { return false };
        let hour = at.since(Timestamp::from_millis(0)).as_millis() / 3_600_000;
        let failures = self.site_failures.entry((site.to_owned(), hour)).or_default();
        *failures += 1;
        *failures > SITE_FAILURES_MAX
    }

    /// New problems, if the gate fails on them.
    fn problems(&mut self) {
        if !self.gate.is_some_and(|gate| gate.fail_on_new_problem) {
            return;
        }
        for (_, reported) in
            self.health.new_codes(&self.release.id).filter(|(_, reported)| !reported.is_acknowledged(self.baseline))
        {
            let reporters = reported.reporters_in(self.index()).map(|key| self.known(key));
            let counting: Vec<_> = reporters.filter(|known| !self.is_isolated(known)).map(|known| self.cell_of(&known)).collect();
            self.counted.record_problem(counting.into_iter());
        }
    }

    /// Counts the known and the awaited devices.
    fn fleet(&mut self, devices: &[Known<'a>]) {
        let (index, rollout) = (self.index(), &self.release.rollout);
        let trials = self.health.trials(&self.release.id);
        for known in devices.iter().filter(|known| self.stage.selector.matches(*known)) {
            if self.is_isolated(known) {
                continue;
            }
            for attribute in self.gate.iter().flat_map(|gate| &gate.isolate) {
                let Some(value) = known.attribute(attribute) else { continue };
                self.counted.values.entry((attribute.clone(), value.to_owned())).or_default().known += 1;
            }
            let trial = trials.and_then(|trials| trials.devices.get(known.key));
            let is_admitted = admits_at_end(self.stage, rollout, known);
            let began_earlier = trial.is_some_and(|trial| !trial.began_in(index));
            let has_outcome = trial.is_some_and(|trial| self.reported(trial).ending.is_some());
            let has_tried = trial.is_some_and(|trial| trial.attempted(index));
            let cell = self.cell_of(known);
            self.counted.each(cell, |counts| {
                counts.known += 1;
                let is_silent = u64::from(is_admitted && !began_earlier && !has_tried);
                counts.all.silent += is_silent;
                counts.own.silent += is_silent;
                counts.awaited += u64::from(is_admitted && !began_earlier && !has_outcome);
            });
        }
        if let Exposure::Proven(proven) = self.stage.exposure {
            let healthy = proven::healthy(self.health, self.release, proven, self.now);
            let is_growing = proven::is_growing(proven, self.counted.stage.known, healthy);
            let counted = std::iter::once(&mut self.counted.stage).chain(self.counted.cells.values_mut());
            counted.for_each(|counts| counts.is_growing = is_growing);
        }
    }
}

/// True if the exposure of the stage, once it has reached its end, admits the device.
fn admits_at_end(stage: &Stage, rollout: &Rollout, known: &Known<'_>) -> bool {
    let key: &DeviceKey = known.key;
    let position = || rollout.salt.map(|salt| salt.position(key.as_str()));
    match &stage.exposure {
        Exposure::All => true,
        Exposure::Percent { share, basis: Basis::Hash } => position().is_some_and(|position| share.admits(position)),
        Exposure::Percent { share, basis: Basis::Roster } => {
            *share == tidegate_model::Ppm::EVERYBODY || rollout.admitted.contains(key)
        }
        Exposure::Count(_) | Exposure::Proven(_) => rollout.admitted.contains(key),
        Exposure::Tags(any_of) => any_of.iter().any(|tag| known.has_tag(tag)),
        Exposure::Ramp(ramp) => {
            let origin = Timestamp::from_millis(0);
            ramp.admission(origin, origin.plus(ramp.length())).admits(position())
        }
    }
}
