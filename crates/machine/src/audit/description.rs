//! The wording of audit records. It is hashed into the audit chain, so any change to it needs a new cluster version.

use std::collections::BTreeMap;

use tidegate_model::withdrawal::Withdrawal;
use tidegate_model::{
    BundleState, CatalogChange, Command, ControllerStep, DeviceState, Document, Entry, FleetLimitOverrides, FleetLimitsChange,
    HoldKind, HoldScope, Object, ObjectRef, Principal, Rollback, RollbackSettings, RollbackSettingsChange, SettingsChange, Spec,
    StepAction, TokenChange, Transition, Verb, abridged,
};

use crate::lifecycle::Action;
use crate::limits::{AUDIT_NAMES_MAX, AUDIT_REASON_CHARS_MAX};
use crate::replaced::Replaced;
use crate::settings::DETAILED_AUDIT;

/// What an audit record says about a command.
pub(crate) struct Description {
    pub(crate) action: String,
    pub(crate) reason: Option<String>,
}

impl Description {
    /// Describes an entry that changed the objects in `changed`, each with its previous state.
    pub(crate) fn of<'a>(
        entry: &'a Entry,
        changed: impl IntoIterator<Item = (&'a ObjectRef, &'a Replaced)>,
        cluster_version: u32,
    ) -> Self {
        let command = &entry.command;
        if let Some(change) = command.as_trust() {
            return Self { action: change.to_string(), reason: None };
        }
        if cluster_version < DETAILED_AUDIT {
            return Self { action: brief(command), reason: reason(command) };
        }
        let commands = command.parts();
        let author = tidegate_model::identity::author(&entry.principal);
        let mut summary = Summary { author: &author, changed: changed.into_iter().collect(), verbs: Vec::new() };
        commands.iter().for_each(|command| summary.add_command(command));
        let action = if summary.verbs.is_empty() { brief(command) } else { summary.text() };
        Self { action, reason: commands.iter().find_map(reason) }
    }
}

/// Objects grouped by verb, so that one recall stays visible among a thousand other documents.
struct Summary<'a> {
    author: &'a Principal,
    changed: BTreeMap<&'a ObjectRef, &'a Replaced>,
    verbs: Vec<(&'static str, Vec<String>)>,
}

impl Summary<'_> {
    fn add_command(&mut self, command: &Command) {
        match command {
            Command::Apply(_) | Command::Merge(_) => command.documents().for_each(|document| self.add_document(document)),
            Command::Transition(transition) => self.add(Action::of(&transition.verb).as_str(), target(transition)),
            Command::Acknowledge => self.add("acknowledge", "known failures".to_owned()),
            Command::Delete(delete) => self.add("delete", delete.object.to_string()),
            Command::Settings(change) => {
                settings(change).for_each(|setting| self.add("settings", setting));
                if let Some(limits) = &change.fleet_limits {
                    self.add("set fleet limits of", fleet_limits(limits));
                }
            }
            Command::CascadeDelete(delete) => self.add("delete", format!("product {} with all of its objects", delete.product)),
            Command::Ambiguous(change) => {
                self.add_command(&Command::Settings(change.settings.clone()));
                change.cascade_delete.iter().for_each(|delete| self.add_command(&delete.clone().into()));
            }
            Command::Token(TokenChange { name, grant: None }) => self.add("revoke token", name.to_string()),
            Command::Token(TokenChange { name, grant: Some((_, role)) }) => {
                self.add("grant token", format!("{name} (role {})", role.as_str()));
            }
            Command::ControllerStep(step) => self.add(step.step.as_str(), step.release.to_string()),
            Command::Rollback(rollback) => {
                let others = match rollback.others.as_slice() {
                    [] => String::new(),
                    [other] => format!(" and {other}"),
                    others => format!(" and {} other releases", others.len()),
                };
                self.add("roll back", format!("{}{others} to {}", rollback.release, rollback.to));
            }
            Command::RollbackSettings(RollbackSettingsChange { product, settings }) => {
                let RollbackSettings { is_automatic, trusts_anonymous_reports: trusts, without_review_for: window } = settings;
                let values = format!("automatic={is_automatic} trust_anonymous_reports={trusts} without_review_for={window}");
                self.add("set rollback settings of", format!("product {product} ({values})"));
            }
            Command::PruneReleases(prune) => prune.releases.iter().for_each(|id| self.add("prune", format!("release {id}"))),
            Command::Retention(change) => {
                let rule = change.rule.map_or("off".to_owned(), |rule| format!("keep={} older_than={}", rule.keep, rule.min_age));
                self.add("set release retention of", format!("product {} ({rule})", change.product));
            }
            // A batch that contains one of these is refused.
            Command::Batch(_) | Command::Trust(_) => {}
        }
    }

    /// Unchanged documents are left out, unless the entry changed nothing: then the record says what was attempted.
    fn add_document(&mut self, document: &Document) {
        let object = document.spec.reference(self.author);
        let before = self.changed.get(&object);
        if before.is_none() && !self.changed.is_empty() {
            return;
        }
        match &document.spec {
            _ if before.is_some_and(|before| before.is_retired) => self.add("apply", object.to_string()),
            Spec::Bundle(bundle) if bundle.state == BundleState::Recalled => self.add("recall", object.to_string()),
            Spec::Device(device) if device.state == DeviceState::Decommissioned => self.add("decommission", object.to_string()),
            Spec::Hold(hold) if hold.kind == HoldKind::Freeze => {
                let product = &hold.product;
                let scope = match &hold.scope {
                    HoldScope::Product => format!("product {product}"),
                    HoldScope::Cohort(cohort) => format!("cohort {product}/{cohort}"),
                    HoldScope::Device(device) => format!("device {product}/{device}"),
                    HoldScope::Selector(_) => format!("selected devices of {product}"),
                };
                let release = hold.release.iter().map(|release| format!("release {release} for "));
                let limit: String = release.chain(hold.bundle.iter().map(|bundle| format!("bundle {bundle} for "))).collect();
                self.add("freeze", format!("{limit}{scope} ({object})"));
            }
            // No other document has a verb of its own.
            _ => self.add("apply", object.to_string()),
        }
    }

    fn add(&mut self, verb: &'static str, object: String) {
        match self.verbs.iter_mut().find(|(known, _)| *known == verb) {
            Some((_, objects)) => objects.push(object),
            None => self.verbs.push((verb, vec![object])),
        }
    }

    fn text(&self) -> String {
        let clauses = self.verbs.iter().map(|(verb, objects)| format!("{verb} {}", abridged(objects.iter(), AUDIT_NAMES_MAX)));
        clauses.collect::<Vec<_>>().join("; ")
    }
}

fn target(Transition { release, verb, .. }: &Transition) -> String {
    match verb {
        Verb::Approve { device: Some(device), .. } | Verb::Clear { device } => format!("{release} for device {device}"),
        Verb::Advance { domain: Some(domain) } => format!("{release} in domain {}", shortened(domain)),
        Verb::Promote { to, .. } => format!("{release} to cohort {to}"),
        // The other verbs act on the release alone.
        _ => release.to_string(),
    }
}

fn settings(change: &SettingsChange) -> impl Iterator<Item = String> {
    let SettingsChange { expected_version: _, history_versions_max, audit_records_max, cluster_version, fleet_limits: _ } =
        *change;
    let values = [
        ("history_versions_max", history_versions_max.map(u64::from)),
        ("audit_records_max", audit_records_max),
        ("cluster_version", cluster_version.map(u64::from)),
    ];
    values.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)))
}

fn fleet_limits(FleetLimitsChange { product, overrides }: &FleetLimitsChange) -> String {
    let FleetLimitOverrides { quota_bytes, device_retention, attempt_retention } = *overrides;
    let values = [
        ("quota_bytes", quota_bytes.map(|bytes| bytes.to_string())),
        ("device_retention", device_retention.map(|retention| retention.to_string())),
        ("attempt_retention", attempt_retention.map(|retention| retention.to_string())),
    ];
    let values = values.map(|(name, value)| format!("{name}={}", value.as_deref().unwrap_or("default")));
    let scope = product.as_ref().map_or_else(|| "the cluster".to_owned(), |product| format!("product {product}"));
    format!("{scope} ({})", values.join(" "))
}

/// The wording below [`DETAILED_AUDIT`].
fn brief(command: &Command) -> String {
    match command {
        Command::Apply(_) | Command::Merge(_) => format!("apply {}", command.documents().count()),
        Command::Transition(transition) => format!("{} {}", Action::of(&transition.verb).as_str(), transition.release),
        Command::Acknowledge => "acknowledge".to_owned(),
        Command::Delete(delete) => format!("delete {}", delete.object),
        Command::Batch(commands) => format!("batch {}", commands.len()),
        Command::Settings(_)
        | Command::Trust(_)
        | Command::CascadeDelete(_)
        | Command::Ambiguous(_)
        | Command::Retention(_)
        | Command::RollbackSettings(_) => "settings".to_owned(),
        Command::PruneReleases(prune) => format!("prune {}", prune.releases.len()),
        Command::Rollback(rollback) => format!("roll back {}", rollback.release),
        Command::Token(change) if change.grant.is_none() => format!("revoke token {}", change.name),
        Command::Token(change) => format!("grant token {}", change.name),
        Command::ControllerStep(step) => format!("{} {}", step.step.as_str(), step.release),
    }
}

fn reason(command: &Command) -> Option<String> {
    let (Command::Transition(Transition { reason, .. }) | Command::Rollback(Rollback { reason, .. })) = command else {
        return None;
    };
    reason.as_deref().map(shortened)
}

fn shortened(text: &str) -> String {
    text.chars().take(AUDIT_REASON_CHARS_MAX).collect()
}

/// What a step of the controller has done to a rollback. Those exist from cluster version 8.
pub(crate) fn effect_of_step(command: &Command, changes: &[CatalogChange]) -> Option<String> {
    let Command::ControllerStep(ControllerStep {
        release: id,
        step: step @ (StepAction::Fail { .. } | StepAction::Pass { .. }),
        ..
    }) = command
    else {
        return None;
    };
    let rollout = changes.iter().find_map(|change| match change {
        CatalogChange::Put(Object::Release(release)) if release.body.id == *id => Some(&release.body.rollout),
        _ => None, // Another object.
    })?;
    let Withdrawal::Rollback { is_halted, .. } = Withdrawal::of(rollout)? else { return None };
    let verb = match step {
        _ if is_halted => "halt the rollback of",
        StepAction::Pass { .. } => "continue the rollback of",
        _ => "roll back", // After a failed gate.
    };
    Some(format!("{verb} {id} to {}", rollout.revert_to.as_ref()?))
}
