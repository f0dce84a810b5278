//! The operator's requests. Each goes into the journal once the cluster has acknowledged it.

mod refusals;
mod releases;
mod rollback;

use tidegate_machine::Code;
use tidegate_model::{
    Bundle, BundleState, Command, Delete, Document, HoldId, ObjectRef, OverrideId, Ppm, Spec, Transition, TrustChange, Verb,
};

use crate::cluster::{bundle_of, release_id, time_of};
use crate::device::{Device, Response};
use crate::fault::Fault;
use crate::history::{Action, Feature, Group, Ring, Scope, Tick, Which};
use crate::journal::Freeze;
use crate::oracle::{Property, Verdict, Violation};
use crate::setup::{self, OPERATOR, OPERATOR_AGAIN, OUTSIDER, REVIEWER};
use crate::world::World;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reply {
    Done,
    AwaitsReview(u64),
    Refused,
}

impl World<'_> {
    pub fn act(&mut self, action: Action, which: Which) -> Verdict {
        let Some(index) = self.find(which) else { return Ok(()) };
        let release = self.oracle.journal.releases[index].clone();
        let verb = |verb| {
            Command::Transition(Transition { reason: Some("test".to_owned()), ..Transition::new(release_id(&release.id), verb) })
        };
        let undo = |revert_to| verb(Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: false });
        let revert_to = self.cluster.last_completed_before(&release.id);
        let (name, command) = match action {
            Action::Rollback { is_approved } => return self.roll_back(&release, is_approved),
            Action::Pause => ("pause", verb(Verb::Pause)),
            Action::Resume => ("resume", verb(Verb::Resume { acknowledge: false })),
            Action::Disable => ("disable", verb(Verb::Disable)),
            Action::Enable => ("enable", verb(Verb::Enable)),
            Action::Advance => ("advance", verb(Verb::Advance { domain: None })),
            Action::Undo => ("undo", undo(None)),
            Action::UndoAndRevert { .. } => ("undo --revert", undo(revert_to.as_ref().map(|(id, _)| id.clone()))),
            Action::Recall => {
                let bundle = self.cluster.state.catalog().bundles()[&bundle_of(release.version)].body.clone();
                let spec = Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle });
                ("recall", Command::Apply(vec![Document { spec, expected_version: None }]))
            }
        };
        // A stop counts as acknowledged even if the rest of its command awaits review.
        let is_acknowledged = match action {
            // Enabling what is enabled offers nothing.
            Action::Enable if !release.is_disabled => self.request(name, &release.id, command)?,
            Action::Resume | Action::Enable | Action::Advance => {
                self.offer(name, &release.id, (&release.id, release.version), command)?
            }
            Action::UndoAndRevert { is_approved: true } => self.request(name, &release.id, command)?,
            _ => self.send(name, &release.id, command)? != Reply::Refused,
        };
        if is_acknowledged && matches!(action, Action::Undo | Action::UndoAndRevert { .. }) {
            self.oracle.note_undo(&release.id, revert_to.as_ref().filter(|_| action != Action::Undo).map(|(_, to)| *to));
        }
        let journal = &mut self.oracle.journal;
        match action {
            _ if !is_acknowledged => {}
            Action::Pause | Action::Resume => journal.releases[index].is_paused = action == Action::Pause,
            Action::Disable | Action::Enable => {
                journal.releases[index].is_disabled = action == Action::Disable;
                journal.once_disabled.insert(release.version);
            }
            Action::Undo | Action::UndoAndRevert { .. } | Action::Rollback { .. } => journal.releases[index].is_undone = true,
            Action::Recall => journal.recalled.extend([release.version]),
            Action::Advance => journal.bypassed.extend([release.version]),
        }
        let is_reverted = is_acknowledged && action == Action::UndoAndRevert { is_approved: true };
        let Some((_, to)) = revert_to.filter(|_| is_reverted) else { return Ok(()) };
        let has_window = |device: &Device| self.history.has(Feature::Windows) && device.is_in(Group::LargeSite);
        let mut devices = self.fleet.iter().filter(|device| !has_window(device));
        devices.try_for_each(|device| self.oracle.judge_revert(&release, to, device, &self.cluster.probe(device)))
    }

    pub fn freeze(&mut self, scope: Scope, only: Option<Which>, ticks: Option<Tick>) -> Verdict {
        let only = only.and_then(|which| self.find(which)).map(|index| &self.oracle.journal.releases[index]);
        let (id, until) = (self.fresh_id("freeze"), ticks.map(|ticks| self.now + ticks));
        let mut terms = match scope {
            Scope::Product => "scope: {product: app}".to_owned(),
            Scope::Cohort(ring) => format!("scope: {{cohort: {}}}", ring.name()),
            Scope::Devices(group) => format!("scope: {{selector: {{{}}}}}", self.selector(group)),
        };
        terms.extend(only.map(|release| format!(", release: {}", release.id)));
        let details = format!("{terms}{}", ticks.map_or(String::new(), |ticks| format!(" for {ticks} ticks")));
        terms.extend(until.map(|until| format!(", until: '{}'", time_of(until))));
        let command = apply(&[format!("kind: hold, id: {id}, product: app, hold: freeze, {terms}")]);
        let freeze = Freeze { id, scope, only: only.map(|release| release.version), until };
        if self.send("freeze", &details, command)? != Reply::Refused {
            self.oracle.journal.freezes.push(freeze);
        }
        Ok(())
    }

    pub fn pin(&mut self, group: Group) -> Verdict {
        let (id, selector) = (self.fresh_id("pin"), self.selector(group));
        let fields = format!("kind: override, id: {id}, product: app, bundle: app-1.0.0, selector: {{{selector}}}");
        if self.request("pin", &selector, apply(&[fields]))? {
            self.oracle.journal.pins.push((id, group));
        }
        Ok(())
    }

    pub fn lift(&mut self) -> Verdict {
        let holds = self.oracle.journal.freezes.iter().flat_map(|freeze| HoldId::new(&freeze.id)).map(ObjectRef::Hold);
        let pins = self.oracle.journal.pins.iter().flat_map(|(id, _)| OverrideId::new(id)).map(ObjectRef::Override);
        let deletes: Vec<_> =
            holds.chain(pins).map(|object| Command::Delete(Delete { object, expected_version: None })).collect();
        if !deletes.is_empty() && self.request("lift", "all freezes and pins", Command::Batch(deletes))? {
            self.oracle.journal.freezes.clear();
            self.oracle.journal.pins.clear();
        }
        Ok(())
    }

    pub fn register(&mut self, group: Group, ring: Option<Ring>) -> Verdict {
        let cohort = ring.map_or(String::new(), |ring| format!(", cohort: {}", ring.name()));
        let records = self.fleet.iter().filter(|device| device.is_in(group)).map(|device| {
            let attributes = device.attributes().map(|(name, value)| format!("{name}: {value}")).join(", ");
            format!("kind: device, id: {}, product: app, attributes: {{{attributes}}}{cohort}", device.key)
        });
        let (records, name) = (Vec::from_iter(records), if ring.is_some() { "move" } else { "register" });
        if !records.is_empty() && self.request(name, &format!("{}{cohort}", self.selector(group)), apply(&records))? {
            for device in self.fleet.iter().filter(|device| device.is_in(group)) {
                if self.oracle.journal.records.insert(device.index, ring).flatten() != ring {
                    self.oracle.note_appearance(device, self.now);
                }
            }
        }
        Ok(())
    }

    pub fn apply(&mut self) -> Verdict {
        self.request("apply", "the product and its cohorts", Command::Apply(setup::repository(self.history))).map(drop)
    }

    /// Sends a command, and has it approved if necessary. Returns whether it took effect.
    fn request(&mut self, name: &'static str, details: &str, command: Command) -> Result<bool, Violation> {
        match self.send(name, details, command)? {
            Reply::AwaitsReview(id) => {
                let is_refused = self.cluster.write(OPERATOR_AGAIN, TrustChange::Approve(id).into()).is_err();
                Property::Permissions.require(is_refused, || format!("one person can propose and approve {name} {details}"))?;
                let approval = self.cluster.write(REVIEWER, TrustChange::Approve(id).into());
                Property::Progress.require(approval.is_ok(), || format!("the proposal cannot be approved: {approval:?}"))?;
                self.done("approve", "");
                Ok(true)
            }
            reply => Ok(reply == Reply::Done),
        }
    }

    /// Sends a command as one caller, after a token for another product has tried it.
    fn send(&mut self, name: &'static str, details: &str, command: Command) -> Result<Reply, Violation> {
        let before = self.probe_fleet();
        if self.history.has(Feature::ScopedRoles) {
            let is_refused = self.cluster.write(OUTSIDER, command.clone()).is_err();
            let is_harmless = is_refused && self.probe_fleet() == before;
            Property::Permissions.require(is_harmless, || format!("a token for another product can {name} {details}"))?;
        }
        let skips_review = name == "resume" && self.cluster.fault == Some(Fault::ResumeSkipsReview);
        let caller = if skips_review { tidegate_machine::settings::CONTROLLER } else { OPERATOR };
        let reply = match self.cluster.write(caller, command) {
            Ok(()) => Reply::Done,
            Err(rejection) if rejection.code == Code::ReviewRequired => {
                Reply::AwaitsReview(rejection.current_version.expect("the response names the proposal"))
            }
            Err(rejection) => {
                self.log(&format!("{name} {details}: {}", rejection.code.as_str()));
                return Ok(Reply::Refused);
            }
        };
        self.done(name, &format!("{details}{}", if reply == Reply::Done { "" } else { ": awaits review" }));
        if self.history.has(Feature::Review) {
            let mut responses = self.fleet.iter().zip(before).zip(self.probe_fleet());
            responses.try_for_each(|((device, before), after)| self.oracle.judge_unreviewed(device, &before, &after))?;
        }
        Ok(reply)
    }

    fn probe_fleet(&self) -> Vec<Response> {
        self.fleet.iter().map(|device| self.cluster.probe(device)).collect()
    }

    fn find(&self, Which { ring, age }: Which) -> Option<usize> {
        let releases = self.oracle.journal.releases.iter().enumerate();
        releases.filter(|(_, release)| release.ring == ring).nth_back(age).map(|(index, _)| index)
    }

    fn selector(&self, group: Group) -> String {
        match group {
            Group::LargeSite => "attributes: {site: [c]}".to_owned(),
            Group::SmallSites => "attributes: {site: [a, b]}".to_owned(),
            Group::Bench | Group::EveryThird => {
                let keys: Vec<_> =
                    self.fleet.iter().filter(|device| device.is_in(group)).map(|device| device.key.as_str()).collect();
                format!("devices: [{}]", keys.join(", "))
            }
        }
    }

    fn fresh_id(&self, prefix: &str) -> String {
        format!("{prefix}-{}", self.record.transcript.len())
    }
}

fn apply(objects: &[String]) -> Command {
    Command::Apply(setup::documents(objects))
}
