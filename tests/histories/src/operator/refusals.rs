//! The refusals that keep a failed version from spreading, and a command within its environment.

use tidegate_machine::known_failure::acknowledged;
use tidegate_machine::{Code, preview};
use tidegate_model::Command;

use crate::device::{Response, Version};
use crate::history::Env;
use crate::oracle::{Property, Verdict, Violation, Wait};
use crate::setup::OPERATOR;
use crate::world::World;

impl World<'_> {
    /// Requests that `release` reach more devices. If its version has failed elsewhere, that must be refused, and the operator insists.
    pub(super) fn offer(
        &mut self,
        name: &'static str,
        details: &str,
        (release, version): (&str, Version),
        command: Command,
    ) -> Result<bool, Violation> {
        let others = self.oracle.journal.releases.iter().filter(|other| other.version == version && other.id != release);
        let others = Vec::from_iter(others.map(|other| other.id.clone()));
        let failed = others.into_iter().find(|id| self.cluster.status(id).waits.contains(&Wait::FailedGate));
        match self.try_out(&command) {
            Ok(()) => Property::KnownFailures
                .require(failed.is_none(), || format!("{name} {details} is accepted, although {failed:?} has failed its gate"))?,
            Err(Code::GateNotAcknowledged) if name != "resume" => {
                self.done("refuse a failed version", details);
                return self.request(name, details, acknowledged(command));
            }
            Err(_) => {}
        }
        self.request(name, details, command)
    }

    /// Whether the state machine executes the command.
    pub(super) fn try_out(&mut self, command: &Command) -> Result<(), Code> {
        let (mut state, entry) = (self.cluster.state.clone(), self.cluster.entry(OPERATOR, command.clone()));
        preview(&mut state, &entry).map(drop).map_err(|rejection| rejection.code)
    }

    /// A promotion is accepted only if its source has finished.
    pub(super) fn judge_promotion(&mut self, source: &str, command: &Command) -> Verdict {
        if self.cluster.finished().any(|(id, by_env)| id == source && by_env.contains(&true)) {
            return Ok(());
        }
        let is_refused = self.try_out(&acknowledged(command.clone())).is_err();
        self.done("refuse an unfinished source", source);
        Property::KnownFailures.require(is_refused, || format!("{source} is promoted before it has finished"))
    }

    /// A deployment to one environment takes no offer from the devices of another.
    pub(super) fn judge_scope(&self, release: &str, to: Env, before: &[Response]) -> Verdict {
        let version = |response: &Response| response.offer().map(|offer| offer.version);
        let others = self.fleet.iter().zip(before).filter(|(device, _)| device.env != to);
        others.into_iter().try_for_each(|(device, before)| {
            let after = self.cluster.probe(device);
            Property::Scope.require(version(before) == version(&after), || {
                format!("{release} is for {}, but {} goes from {before:?} to {after:?}", to.name(), device.key)
            })
        })
    }
}
