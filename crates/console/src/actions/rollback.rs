//! The rollback of a release.

use tidegate_machine::rollback::Plan as WayBack;
use tidegate_model::withdrawal;
use tidegate_model::{Release, ReleaseId, RolloutState};
use tidegate_planning::rollback::{self, Options};
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan};
use crate::context::Context;
use crate::text::{self, flag, switch};

pub fn plan(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "Roll back".clone_into(&mut dialog.title);
    let release @ Release { id, product, .. } = &super::rollout::subject(cx, dialog)?.body;
    let options = options(cx, dialog, &[release]);
    let plan = rollback::plan(&cx.view.catalog, release, &options);
    let (verb, effect) = match &plan.way_back {
        Ok(way) => ("Roll back", effect(cx, release, way)),
        Err(refusal) if plan.command.is_none() => return Err(RequestError::field("to", "", refusal.to_string())),
        Err(refusal) => {
            dialog.title = format!("Stop {id}");
            ("Only stop it", format!("Its devices cannot go back: {refusal}."))
        }
    };
    let flags =
        flag("version", id.as_str()) + &flag("to", &options.to.unwrap_or_default()) + &switch("acknowledge", options.acknowledge);
    Ok(Some(Plan {
        verb,
        is_permanent: plan.way_back.is_ok(),
        effects: [effect].into_iter().chain(plan.notices.iter().map(|notice| text::sentence(notice))).collect(),
        command_line: format!("tidegate rollback {product}{flags} --reason REASON"),
        command: plan.command,
        ..Plan::default()
    }))
}

/// Declares the fields for a rollback of these releases.
pub(super) fn options(cx: &Context<'_>, dialog: &mut Dialog<'_>, releases: &[&Release]) -> Options {
    let to =
        dialog.form.text("to", "To version", "", "Optional; the default is the last version that was healthy for these devices.");
    let catalog = &cx.view.catalog;
    let is_halted = |id: &ReleaseId| catalog.releases().get(id).is_some_and(|it| withdrawal::is_halted(&it.body.rollout));
    let has_halted = |it: &&Release| is_halted(&it.id) || tidegate_eligibility::copies(catalog, &it.id).iter().any(is_halted);
    let is_suspect =
        |other: &Release| withdrawal::is_superseded_in_doubt(other) && releases.iter().any(|it| it.product == other.product);
    let acknowledge = (releases.iter().any(has_halted) || catalog.releases().values().any(|other| is_suspect(&other.body)))
        && dialog.form.checkbox("acknowledge", "Continue, although the old version has failed or is unproven");
    Options { to: Some(to).filter(|to| !to.is_empty()), acknowledge, ..Options::default() }
}

/// What the rollback of a release does, in words.
pub(super) fn effect(cx: &Context<'_>, release: &Release, way: &WayBack) -> String {
    let releases = || way.releases.iter().filter_map(|id| cx.view.catalog.releases().get(id)).map(|stored| &stored.body);
    let withdrawn = releases().filter(|other| other.id == release.id || other.rollout.state != RolloutState::RolledBack);
    let names = Vec::from_iter(withdrawn.map(|other| other.id.as_str())).join(" and ");
    let devices = text::count(releases().map(|other| cx.running(other)).sum(), "device");
    format!("This withdraws {names} for good, and goes back to {}. It is installed on {devices}.", way.target)
}
