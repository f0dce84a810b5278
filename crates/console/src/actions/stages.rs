//! Edits the stages of a rollout that have not opened.

use tidegate_model::{Exposure, Spec, Stage};
use tidegate_planning::staging::parse_stages;
use tidegate_planning::{RolloutView, later_stages};
use tidegate_replica::Result;

use super::plan::{Dialog, Plan, duration};
use crate::context::Context;
use crate::params::invalid;

pub fn edit(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "Edit the stages of".clone_into(&mut dialog.title);
    let view = RolloutView::of(&cx.view.catalog, &super::rollout::subject(cx, dialog)?.body, cx.view.now);
    let (current, label) = (later_stages::shares(&view), if later_stages::opened(&view) > 0 { "Next stages" } else { "Stages" });
    let hint = "Names and cumulative percentages, such as pilot=10,half=50,all=100. Open stages cannot change.";
    let stages = dialog.form.text("stages", label, current.as_deref().unwrap_or_default(), hint);
    let bake =
        dialog.form.text("bake", "Bake time", "", "How long each of these stages must stay healthy. Leave it empty to keep it.");
    if !dialog.is_submitted {
        return Ok(None);
    }
    let shares = parse_stages(&stages).map_err(invalid("stages"))?;
    let policy = later_stages::with_shares(&view, &shares, duration("bake", &bake)?).map_err(invalid("stages"))?;
    let name = |stage: &Stage| match stage.exposure {
        Exposure::Percent { share, .. } => format!("{} ({share}%)", stage.name),
        _ => stage.name.clone(), // Its size is no fixed share.
    };
    let names = Vec::from_iter(policy.stages.iter().map(name)).join(", ");
    let effects = vec![format!("{} then has the stages {names}.", view.release.id)];
    Ok(Some(Plan { effects, ..Plan::apply(cx, "Save stages", vec![Spec::Policy(policy)]) }))
}
