//! What an operator reads from the cluster, translated into the oracle's terms.

use tidegate_controller::status::{Cause, Statuses};
use tidegate_fleet::{DeviceFilter, KnownDevice};
use tidegate_model::{Catalog, CohortId, Exposure, ProductId, Release, ReleaseId, RolloutState, Selector, Stage};
use tidegate_planning::deployment::{self, Context, Count, Counter, Intent, Plan, Refusal};

use crate::cluster::{Cluster, product, release_id};
use crate::device::Version;
use crate::fault::Fault;
use crate::history::Env;
use crate::oracle::{Status, Wait};
use crate::setup::OPERATOR;

impl Cluster {
    /// For each release and environment: whether all stages for it have passed, or the rollout has completed.
    pub fn finished(&self) -> impl Iterator<Item = (&str, [bool; 2])> {
        let catalog = self.state.catalog();
        let is_finished = |release: &Release, env: Env| {
            let selects = |stage: &Stage| stage.selector.attributes.get("env").is_none_or(|names| names.contains(env.name()));
            let stages = catalog.policies().get(&release.id).map_or(&[][..], |policy| &policy.body.stages);
            let ends_deployment = |index: usize| stages.get(index + 1).is_none_or(|next| next.selector != stages[index].selector);
            let mut passed = release.rollout.passed.iter().zip(stages).enumerate();
            release.rollout.was_completed
                || passed
                    .any(|(index, (passed, stage))| selects(stage) && ends_deployment(index) && passed.exposure == Exposure::All)
        };
        catalog.releases().iter().map(move |(id, stored)| (id.as_str(), Env::ALL.map(|env| is_finished(&stored.body, env))))
    }

    pub fn last_completed_before(&self, id: &str) -> Option<(ReleaseId, Version)> {
        let releases = self.state.catalog().releases();
        let own = releases.get(id)?;
        let earlier = releases.values().filter(|other| other.body.cohort == own.body.cohort && other.created < own.created);
        let completed = earlier.filter(|other| other.body.rollout.state == RolloutState::Completed);
        let last = &completed.max_by_key(|other| other.created)?.body;
        Some((last.id.clone(), Version::parse(last.version.as_ref()?.as_str())))
    }

    pub fn status(&mut self, id: &str) -> Status {
        let (id, mut statuses) = (release_id(id), Statuses::new(&self.state, self.now).with_fleet_state(&self.fleet_state));
        let counters = if self.is_refusing_reports() {
            statuses = statuses.withholding(tidegate_check::needs_monitoring);
            None
        } else {
            self.counters(&id)
        };
        let status = statuses.of(&self.state.catalog().releases()[&id].body, counters.as_ref());
        let causes = || status.conditions.iter().map(|condition| condition.cause);
        let is_planted = self.fault == Some(Fault::StatusIgnoresDisable) && status.cause() == Cause::Disabled;
        Status {
            is_offered: status.is_offered() || is_planted,
            is_open_to_all: status.cause() == Cause::Completed && !causes().any(Cause::limits_offers),
            waits: causes().filter_map(wait_for).collect(),
            text: causes().map(Cause::as_str).collect::<Vec<_>>().join(", "),
        }
    }

    pub fn plan(&self, intent: &Intent) -> Result<Plan, Refusal> {
        let catalog = self.state.catalog();
        let fleet = |_: &ProductId, cohort: &CohortId, selector: &Selector| {
            let matches = |device: &&KnownDevice| device.cohort.as_ref() == Some(cohort) && selector.matches(*device);
            Count { devices: self.known_devices(catalog).iter().filter(matches).count() as u64, is_complete: true }
        };
        deployment::plan(intent, &Context { catalog, now: self.now, fleet: &fleet })
    }

    /// How many devices can take the release now, according to a dry run; `None` if that is rejected.
    pub fn preview(&mut self, intent: &Intent, plan: &Plan) -> Option<u64> {
        let mut after = self.state.clone();
        // The operator insists on a failed version.
        let command = tidegate_machine::known_failure::acknowledged(plan.command.clone()?);
        tidegate_machine::preview(&mut after, &self.entry(OPERATOR, command)).ok()?;
        let mut counter = Counter::new(intent, plan, after.catalog(), self.now)?;
        for device in self.known_devices(after.catalog()) {
            if device.is_registered || self.fault != Some(Fault::PreviewOmitsUnregistered) {
                counter.add(&device.key, &device, device.cohort.as_ref(), device.runs.as_ref());
            }
        }
        let preview = counter.preview();
        Some(preview.targets - preview.blocked)
    }

    fn known_devices(&self, catalog: &Catalog) -> Vec<KnownDevice> {
        let (product, all) = (&catalog.products()[&product()].body, DeviceFilter::default());
        tidegate_fleet::known_devices(catalog, &self.fleet_state, product, None, (&all, self.now))
            .filter_map(|found| found.device)
            .collect()
    }
}

fn wait_for(cause: Cause) -> Option<Wait> {
    match cause {
        Cause::Paused | Cause::Disabled | Cause::Withdrawn => Some(Wait::Stopped),
        Cause::Superseded => Some(Wait::Superseded),
        Cause::Recalled => Some(Wait::Recalled),
        Cause::Frozen | Cause::Suspended | Cause::DevicesHeld => Some(Wait::Freeze),
        Cause::GateFailed | Cause::DevicesFailed => Some(Wait::FailedGate),
        Cause::TargetsStranded => Some(Wait::Revert),
        Cause::Pinned => Some(Wait::Pin),
        Cause::NoDevices | Cause::NoOffers => Some(Wait::Devices),
        Cause::NoReports => Some(Wait::Reports),
        _ => None, // Nothing else may keep a good release from a device for ever.
    }
}
