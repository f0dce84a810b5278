//! The rollback of a release.

use tidegate_model::withdrawal::{self, Withdrawal};
use tidegate_model::{Release, RolloutState};
use tidegate_planning::rollback::{self, Options};
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan};
use crate::context::Context;
use crate::text::{self, flag, switch};

pub fn plan(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "Roll back".clone_into(&mut dialog.title);
    let release @ Release { id, product, rollout, .. } = &super::rollout::subject(cx, dialog)?.body;
    let to =
        dialog.form.text("to", "To version", "", "Optional; the default is the last version that was healthy for these devices.");
    let catalog = &cx.view.catalog;
    let is_halted = |id: &_| catalog.releases().get(id).is_some_and(|copy| withdrawal::is_halted(&copy.body.rollout));
    let is_suspect = |other: &Release| other.product == *product && Withdrawal::of(&other.rollout) == Some(Withdrawal::Suspect);
    let acknowledge = (withdrawal::is_halted(rollout)
        || tidegate_eligibility::copies(catalog, id).iter().any(is_halted)
        || catalog.releases().values().any(|other| is_suspect(&other.body)))
        && dialog.form.checkbox("acknowledge", "Continue, although the old version has failed");
    let options = Options { to: Some(to.clone()).filter(|to| !to.is_empty()), acknowledge, ..Options::default() };
    let plan = rollback::plan(&cx.view.catalog, release, &options, cx.admin.write_version(cx.caller)?);
    let (verb, effect) = match &plan.way_back {
        Ok(way) => {
            let running = way.releases.iter().filter_map(|id| cx.view.catalog.releases().get(id)).map(|it| cx.running(&it.body));
            let is_withdrawn =
                |id| catalog.releases().get(id).is_some_and(|it| it.body.rollout.state == RolloutState::RolledBack);
            let withdrawn = way.releases.iter().filter(|other| *other == id || !is_withdrawn(*other));
            let names: Vec<_> = withdrawn.map(ToString::to_string).collect();
            let (names, devices, target) = (names.join(" and "), text::count(running.sum(), "device"), &way.target);
            ("Roll back", format!("This withdraws {names} for good, and sends {devices} back to {target}."))
        }
        Err(refusal) if plan.command.is_none() => return Err(RequestError::field("to", "", refusal.to_string())),
        Err(refusal) => {
            dialog.title = format!("Stop {id}");
            ("Only stop it", format!("Its devices cannot go back: {refusal}."))
        }
    };
    let flags = flag("version", id.as_str()) + &flag("to", &to) + &switch("acknowledge", acknowledge);
    Ok(Some(Plan {
        verb,
        is_permanent: plan.way_back.is_ok(),
        effects: [effect].into_iter().chain(plan.notices.iter().map(|notice| text::sentence(notice))).collect(),
        command_line: format!("tidegate rollback {product}{flags} --reason REASON"),
        command: plan.command,
        ..Plan::default()
    }))
}
