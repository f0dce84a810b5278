//! `rollback`, as the admin call plans it.

use tidegate_machine::rollback::Refusal;
use tidegate_model::{Command, ReleaseId};
use tidegate_planning::rollback::{self, Options};

use super::Reply;
use crate::cluster::release_id;
use crate::device::Version;
use crate::journal::Released;
use crate::oracle::{Property, Verdict};
use crate::world::World;

impl World<'_> {
    pub(super) fn roll_back(&mut self, bad: &Released, is_approved: bool) -> Verdict {
        let catalog = self.cluster.state.catalog();
        let plan = rollback::plan(catalog, &catalog.releases()[&release_id(&bad.id)].body, &Options::default());
        let version_of = |id: &ReleaseId| {
            Version::parse(catalog.releases()[id].body.version.as_ref().expect("all releases have a version").as_str())
        };
        let halted = if let Err(Refusal::Halted(target)) = &plan.way_back { Some(version_of(target)) } else { None };
        let announced = plan.way_back.ok().map(|way| (version_of(&way.target), way.releases));
        let Some(command) = plan.command else { return self.oracle.judge_refusal(bad, halted) };
        let name = if matches!(command, Command::Rollback(_)) { "rollback" } else { "pause" };
        let details = format!("{} to {:?}", bad.id, announced.as_ref().map(|(to, _)| to.to_string()));
        let is_done = if is_approved {
            self.request(name, &details, command)?
        } else {
            let reply = self.send(name, &details, command)?;
            Property::Rollbacks.require(reply != Reply::Refused, || format!("the rollback of {} is refused", bad.id))?;
            reply == Reply::Done
        };
        Property::Rollbacks.require(is_done || !is_approved, || format!("the rollback of {} is refused", bad.id))?;
        let journal = &mut self.oracle.journal;
        let Some((to, releases)) = announced else {
            journal.releases.iter_mut().filter(|release| release.id == bad.id).for_each(|release| release.is_paused = true);
            return self.oracle.judge_refusal(bad, halted);
        };
        for release in journal.releases.iter_mut().filter(|release| releases.iter().any(|id| id.as_str() == release.id)) {
            release.is_undone = true;
        }
        if !is_done {
            return Ok(());
        }
        self.capacity.note_rollback(&bad.id, self.now);
        self.oracle.judge_target(bad, to, &releases.iter().map(ToString::to_string).collect::<Vec<_>>())?;
        let mut devices = self.fleet.iter().filter(|device| !device.has_window);
        devices.try_for_each(|device| self.oracle.judge_rollback(bad, to, device, &self.cluster.probe(device)))
    }
}
