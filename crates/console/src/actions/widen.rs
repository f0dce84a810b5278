//! Promotes a release that is for selected devices, such as those of one environment, to others.

use tidegate_admin::refusal_error;
use tidegate_planning::deployment::NewRelease;
use tidegate_planning::promotion;
use tidegate_replica::{RequestError, Result};

use super::deployment;
use super::plan::{Dialog, Plan};
use crate::context::Context;
use crate::pages::summary::rollout_link;
use crate::params::invalid;
use crate::text::flag;

pub fn plan(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "Promote".clone_into(&mut dialog.title);
    let release = &super::rollout::subject(cx, dialog)?.body;
    let to = dialog.form.text("to", "To devices with", "", "Attributes such as env=prod. They get it in stages of their own.");
    if to.is_empty() && !dialog.is_submitted {
        return Ok(None);
    } else if !to.contains('=') {
        return Err(RequestError::field("to", to, "must be an attribute and its value, such as env=prod"));
    }
    let wanted = promotion::deployment(&cx.view.catalog, &[release], &to).map_err(invalid("to"))?;
    let plan = deployment::superseding(cx, |supersede| NewRelease { supersede, ..wanted.clone() }.into())?;
    if plan.command.is_none() {
        return Err(RequestError::field("to", to, format!("already has stages in {}", plan.release)));
    }
    promotion::require_finished(&[release]).map_err(refusal_error)?;
    let effects = [format!("Devices with {to} get version {} in stages.", wanted.version)];
    Ok(Some(Plan {
        verb: if plan.superseded.is_some() { "Supersede and promote" } else { "Promote" },
        effects: effects.into_iter().chain(deployment::effects(&plan)).collect(),
        command_line: format!("tidegate promote {} --version {}{}", release.product, release.id, flag("to", &to)),
        next: Some(rollout_link(&plan.release)),
        command: plan.command,
        ..Plan::default()
    }))
}
