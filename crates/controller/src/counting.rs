//! Counting: what the evidence comes to for one stage, or for each of its cells.
//!
//! Two countings side by side. Towards *fail* every event counts that was taken in while the stage was open, whoever sent
//! it, so that a late failure stops what runs now. Towards *settling and pass* only devices that match the stage and
//! whose first event for this release came since it opened.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tidegate_model::{Basis, Catalog, DeviceFacts, DeviceKey, Exposure, Gate, Release, Rollout, Stage, Timestamp};

use crate::event::Ending;
use crate::fleet::{Fleet, Fleets, Known};
use crate::gate_counts::{Counts, StageCounts};
use crate::health::Health;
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

/// A counting under way.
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
    of_sites: BTreeMap<(String, u64), u32>,
    counted: StageCounts,
}

/// What became of an attempt in the current stage.
#[derive(Clone, Copy)]
struct Told {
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
            of_sites: BTreeMap::new(),
            counted: StageCounts::default(),
        }
    }

    fn index(&self) -> u32 {
        self.release.rollout.stage_index
    }

    /// True if it matters who a device is.
    fn tells_devices_apart(&self) -> bool {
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

    fn told(&self, trial: &Trial) -> Told {
        let ending = trial.ending_in(self.index());
        let deadline = self.gate.and_then(|gate| gate.deadline);
        let overdue_at = deadline.and_then(|deadline| trial.overdue_at(self.catalog, self.release, deadline));
        let is_overdue = overdue_at.is_some_and(|at| at <= self.now);
        Told { ending: if is_overdue { Some(Ending::Failed) } else { ending }, is_overdue }
    }

    /// What devices have told of the release.
    fn attempts(&mut self) {
        let tells_apart = self.tells_devices_apart();
        for (key, trial) in self.health.trials(&self.release.id).into_iter().flat_map(|trials| &trials.devices) {
            // Looked up only where it matters who the device is.
            let known = tells_apart.then(|| self.known(key));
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
        let told = self.told(trial);
        if told.ending.is_some_and(Ending::is_failure) && known.as_ref().is_some_and(|known| self.is_one_too_many(known, trial)) {
            return;
        }
        if let Some(known) = &known {
            for attribute in self.gate.iter().flat_map(|gate| &gate.isolate) {
                let Some(value) = known.attribute(attribute) else { continue };
                self.counted.values.entry((attribute.clone(), value.to_owned())).or_default().add(told.ending);
            }
        }
        let is_own = trial.began_in(index) && known.as_ref().is_none_or(|known| self.stage.selector.matches(known));
        let cell = known.as_ref().and_then(|known| self.cell_of(known));
        // Who was given up then counts as having failed then.
        let had_failed = match self.baseline.and_then(|until| trial.ending_in_as_of(index, until)) {
            Some(ending) => ending.is_failure(),
            None => self.was_overdue(trial),
        };
        self.counted.each(cell, |counts| {
            count(&mut counts.all, told.ending);
            if is_own {
                count(&mut counts.own, told.ending);
            }
            counts.overdue += u64::from(told.is_overdue);
            counts.failed_at_acknowledgement += u64::from(had_failed);
        });
    }

    fn was_overdue(&self, trial: &Trial) -> bool {
        let overdue_at = self.gate.and_then(|gate| trial.overdue_at(self.catalog, self.release, gate.deadline?));
        overdue_at.zip(self.release.rollout.acknowledged_at).is_some_and(|(overdue, acknowledged)| overdue <= acknowledged)
    }

    /// True if its site has had as many failures within this hour as count.
    fn is_one_too_many(&mut self, known: &Known<'_>, trial: &Trial) -> bool {
        let site = self.gate.and_then(|gate| gate.site.as_deref()).and_then(|name| known.attribute(name));
        let Some((site, at)) = site.zip(trial.heard_at) else { return false };
        let hour = at.since(Timestamp::from_millis(0)).as_millis() / 3_600_000;
        let failures = self.of_sites.entry((site.to_owned(), hour)).or_default();
        *failures += 1;
        *failures > SITE_FAILURES_MAX
    }

    /// New problems, if the gate fails on them.
    fn problems(&mut self) {
        if !self.gate.is_some_and(|gate| gate.fail_on_new_problem) {
            return;
        }
        for (_, told) in self.health.new_codes(&self.release.id).filter(|(_, told)| !told.is_acknowledged(self.baseline)) {
            let reporters = told.reporters_in(self.index()).map(|key| self.known(key));
            let counting: Vec<_> = reporters.filter(|known| !self.is_isolated(known)).map(|known| self.cell_of(&known)).collect();
            self.counted.note_problem(counting.into_iter());
        }
    }

    /// Whom the stage is for, and who of them is waited for.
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
            let has_outcome = trial.is_some_and(|trial| self.told(trial).ending.is_some());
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

fn count(counts: &mut Counts, ending: Option<Ending>) {
    counts.attempted += 1;
    match ending {
        None => counts.running += 1,
        Some(Ending::Succeeded) => counts.succeeded += 1,
        Some(Ending::Failed) => counts.failed += 1,
        Some(Ending::RolledBack) => {
            counts.failed += 1;
            counts.rolled_back += 1;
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
