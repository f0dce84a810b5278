//! The transitions of a rollout, and the recall of its bundle.

use tidegate_model::{
    Bundle, BundleState, CellState, CohortId, Command, GraphPlacement, ObjectRef, Ppm, Release, ReleaseId, RolloutState, Spec,
    Stored, Transition, Verb, VersionScheme, policy_of,
};
use tidegate_planning::deployment::Intent;
use tidegate_planning::{graph, promotion};
use tidegate_replica::{RequestError, Result};

use super::deployment;
use super::plan::{Dialog, Plan};
use crate::context::Context;
use crate::pages::summary;
use crate::params::invalid;
use crate::text::{self, flag, switch};
use crate::widgets::choices;

/// The field with which a promotion publishes nothing.
const DRAFT: &str = "draft";

/// A verb with the label of its button, its effect in words, and its flags.
type Step = (Verb, &'static str, String, String);

pub fn transition(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let Stored { version, body: release, .. } = subject(cx, dialog)?;
    let simple = |verb, label, effect: &str| (verb, label, effect.to_owned(), String::new());
    let (verb, label, effect, flags) = match dialog.name {
        "publish" => publish(cx, dialog, release)?,
        "withdraw" => withdraw(cx, dialog, release)?,
        "promote" => promote(cx, dialog, release)?,
        "resume" if release.rollout.gate_failed => {
            let effect = "You acknowledge the failures so far. The stage starts its bake again, and only new failures stop it.";
            (Verb::Resume { acknowledge: true }, "Acknowledge and resume", effect.to_owned(), switch("acknowledge", true))
        }
        "resume" => simple(Verb::Resume { acknowledge: false }, "Resume", "The rollout continues where it was paused."),
        "advance" if release.rollout.is_closed() && release.rollout.is_past_stages() => {
            let effect = "The missing devices count as retired, and the release is offered again.";
            simple(Verb::Advance { domain: None }, "Accept lost devices", effect)
        }
        "advance" => {
            let domain = dialog.form.hidden("domain").first().map(|domain| (*domain).to_owned());
            let what = domain.as_ref().map_or_else(|| "The current stage".to_owned(), |domain| format!("Domain {domain}"));
            let flags = flag("domain", domain.as_deref().unwrap_or_default());
            (Verb::Advance { domain }, "Advance", format!("{what} passes now, without waiting for its gate."), flags)
        }
        "complete" => simple(
            Verb::Complete,
            "Complete",
            "All devices of the cohort are offered it. The remaining stages are skipped. Only a continuous gate, as in the built-in policy, can still pause it.",
        ),
        "approve" if release.rollout.approvals.contains(cx.caller.principal()) => {
            return Err(RequestError::field(
                "release",
                "",
                "you have already approved this stage. Each approval needs another token.",
            ));
        }
        "approve" => simple(Verb::Approve { by: None, device: None }, "Approve", "You approve the current stage."),
        "discard" => simple(Verb::Discard, "Discard", "The draft is deleted. Its bundle stays."),
        "disable" => {
            simple(Verb::Disable, "Disable", "No device is offered it until you enable it. Devices that run it keep it.")
        }
        _ => simple(Verb::Enable, "Enable", "It is offered again, as far as its rollout allows."),
    };
    let (id, (next_effect, next_verb)) = (&release.id, consequence(cx, release, &verb).unzip());
    // Some transitions are legal only with a reason. The user's replaces this one.
    let step = |verb, expected_version| Transition {
        release: id.clone(),
        expected_version,
        reason: Some("(your reason)".to_owned()),
        verb,
    };
    let own = step(verb.clone(), Some(*version));
    let is_planned = matches!(verb, Verb::Publish { .. } | Verb::Promote { .. });
    let mut planned = is_planned.then(|| deployment::plan(cx, &Intent::Transition(own.clone()))).transpose()?;
    let mut command_line = format!("tidegate rollout {} {id}{flags} --expected-version {version} --reason REASON", dialog.name);
    if let (Verb::Promote { to, .. }, Some(plan)) = (&verb, &mut planned) {
        command_line = format!("tidegate promote {} --version {id} --to {to} --reason REASON", release.product);
        // No command creates only the draft.
        if cx.params.optional(DRAFT).is_some() {
            command_line.clear();
        } else {
            let publish = Transition::new(plan.release.clone(), Verb::Publish { supersede: false, insert_unphased: false });
            let steps = plan.command.iter().flat_map(Command::parts).cloned().chain([Command::Transition(publish)]);
            plan.command = Some(Command::Batch(steps.collect()));
        }
    }
    Ok(Some(Plan {
        verb: label,
        is_permanent: matches!(verb, Verb::Withdraw { .. } | Verb::Discard | Verb::Complete),
        effects: [effect].into_iter().chain(planned.iter().flat_map(deployment::effects)).chain(next_effect).collect(),
        command_line,
        depends_on: vec![ObjectRef::Policy(id.clone())],
        next: match &verb {
            Verb::Promote { to, .. } => {
                Some(crate::params::link(&format!("/releases/{}", release.product), &[("cohort", to.as_str())]))
            }
            verb => (*verb == Verb::Discard).then(|| format!("/releases/{}", release.product)),
        },
        consequence: next_verb
            .flatten()
            .map(|next| Command::Batch([own.clone(), step(next, None)].map(Command::Transition).into())),
        command: planned.map_or(Some(Command::Transition(own)), |planned| planned.command),
        ..Plan::default()
    }))
}

pub fn recall(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let id = &subject(cx, dialog)?.body.bundle;
    let bundle = cx.view.catalog.bundles().get(id).ok_or_else(|| RequestError::not_found(&ObjectRef::Bundle(id.clone())))?;
    let running = cx.releases().filter(|stored| stored.body.bundle == *id).map(|stored| cx.running(&stored.body)).sum();
    Ok(Some(Plan {
        is_permanent: true,
        effects: vec![format!(
            "Bundle {id} is never offered or served again, in any cohort. It stays on {}.",
            text::count(running, "device")
        )],
        command_line: format!("tidegate bundle recall {id}"),
        ..Plan::apply(cx, "Recall", vec![Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle.body.clone() })])
    }))
}

/// What the controller may do next because of a verb: in words, and as the transition that admits the same devices, if there is one.
fn consequence(cx: &Context<'_>, release: &Release, verb: &Verb) -> Option<(String, Option<Verb>)> {
    let (policy, rollout) = (policy_of(&cx.view.catalog, &release.id), &release.rollout);
    let (stage, next_stage) =
        (policy.stages.get(rollout.stage_index as usize)?, policy.stages.get(rollout.stage_index as usize + 1));
    if let Verb::Advance { domain: Some(passed) } = verb {
        let others = || stage.domains.iter().flat_map(|domains| &domains.values).filter(|domain| *domain != passed);
        let state = |domain: &String| rollout.cells.get(domain).map_or(CellState::Closed, |cell| cell.state);
        let next = others().find(|domain| state(domain) == CellState::Closed)?;
        // Advancing the last domain would open the next stage too.
        let is_equivalent = next_stage.is_none() || others().filter(|domain| state(domain) != CellState::Passed).count() > 1;
        return Some((
            format!("Then domain {next} opens, as soon as it is free."),
            is_equivalent.then(|| Verb::Advance { domain: Some(next.clone()) }),
        ));
    }
    let needed = stage.gate.as_ref().filter(|_| matches!(verb, Verb::Approve { .. }))?.approvals as usize;
    Some(match (needed.saturating_sub(rollout.approvals.len() + 1), next_stage) {
        (0, Some(next)) => (
            format!("Yours is the last approval: stage {} opens as soon as the gate passes.", next.name),
            Some(Verb::Advance { domain: None }),
        ),
        (0, None) => ("Yours is the last approval.".to_owned(), None),
        (more, _) => (format!("It then needs {}.", text::count(more as u64, "more approval")), None),
    })
}

pub(super) fn subject<'a>(cx: &Context<'a>, dialog: &mut Dialog<'_>) -> Result<&'a Stored<Release>> {
    dialog.form.hidden("release");
    let stored = cx.release(cx.params.get("release"))?;
    dialog.title = format!("{} {}", dialog.title, stored.body.id);
    (dialog.state, dialog.back) = (summary::sentence(cx, &stored.body, None), summary::rollout_link(&stored.body.id));
    Ok(stored)
}

fn publish(cx: &Context<'_>, dialog: &mut Dialog<'_>, release: &Release) -> Result<Step> {
    let is_latest = release.place == GraphPlacement::Latest;
    let insert_unphased = !is_latest && dialog.form.checkbox("insert", "Insert it before a later release, without stages");
    let verb = |supersede| Verb::Publish { supersede, insert_unphased };
    let plan = deployment::superseding(cx, |supersede| Intent::Transition(Transition::new(release.id.clone(), verb(supersede))))?;
    let supersede = plan.superseded.is_some();
    let flags = switch("supersede", supersede) + &switch("insert-unphased", insert_unphased);
    let label = if supersede { "Supersede and publish" } else { "Publish" };
    Ok((verb(supersede), label, "The rollout starts.".to_owned(), flags))
}

fn withdraw(cx: &Context<'_>, dialog: &mut Dialog<'_>, release: &Release) -> Result<Step> {
    let previous = graph::revert_to(&cx.view.catalog, release).ok();
    let label = previous.as_ref().map(|id| format!("Revert to {id}")).unwrap_or_default();
    let options: Vec<_> = previous.iter().map(|id| (id.as_str(), label.as_str())).chain([("", "Keep it")]).collect();
    let to = dialog.form.select("revert_to", "Devices that installed it", &options);
    let revert_to = (!to.is_empty()).then(|| ReleaseId::new(&to)).transpose().map_err(invalid("revert_to"))?;
    let (running, open_barrier) = (text::count(cx.running(release), "device"), release.rollout.open_barrier);
    let (label, effect) = match release.rollout.state {
        _ if to.is_empty() => ("Withdraw", format!("It is never offered again. It stays on {running}.")),
        RolloutState::RolledBack => ("Revert", format!("It runs on {running}, to be reverted to {to}.")),
        _ => ("Withdraw and revert", format!("It is never offered again. It runs on {running}, to be reverted to {to}.")), // Not withdrawn yet.
    };
    let flags = flag("revert-to", &to) + &switch("open-barrier", open_barrier);
    Ok((Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier }, label, effect, flags))
}

fn promote(cx: &Context<'_>, dialog: &mut Dialog<'_>, release: &Release) -> Result<Step> {
    let others = cx.cohorts(&release.product).into_iter().filter(|cohort| *cohort != release.cohort.as_str());
    let to = CohortId::new(&dialog.form.select("to", "To cohort", &choices(None, others))).map_err(invalid("to"))?;
    let has_numbers = cx.product(release.product.as_str())?.version_scheme == VersionScheme::Integer;
    let keep_version =
        !has_numbers || dialog.form.checkbox("keep_version", "Keep its number, instead of taking the cohort's next one");
    let name = dialog.form.text("as", "ID of the draft", "", "Optional; the default is PRODUCT-COHORT-VERSION.");
    let new_id = (!name.is_empty()).then(|| ReleaseId::new(&name)).transpose().map_err(invalid("as"))?;
    let new_id = new_id.or_else(|| promotion::release_id(&cx.view.catalog, release, &to).filter(|_| keep_version));
    let effect = if dialog.form.checkbox(DRAFT, "Keep it as a draft") {
        format!("Cohort {to} gets a draft of the same bundle, for you to publish.")
    } else {
        format!("The same bundle begins to roll out in cohort {to}.")
    };
    Ok((Verb::Promote { to, new_id, keep_version }, "Promote", effect, String::new()))
}
