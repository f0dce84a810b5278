//! Adapts the release operation to forms.

use tidegate_admin::refusal_error;
use tidegate_machine::environments;
use tidegate_model::environment;
use tidegate_planning::deployment::{Intent, Plan, Refusal};
use tidegate_replica::{RequestError, Result};

use crate::context::Context;
use crate::params::invalid;

/// Plans an intent, which supersedes the latest release if it must. The user confirms that with the preview.
pub fn superseding(cx: &Context<'_>, intent: impl Fn(bool) -> Intent) -> Result<Plan> {
    let planned = plan(cx, &intent(true))?;
    // A release that is for other environments too continues behind the new one, if it can.
    let is_for_others = |id| {
        let (catalog, names) = (&cx.view.catalog, planned.selector.attributes.get(environment::ATTRIBUTE));
        names.zip(catalog.releases().get(id)).is_some_and(|(names, it)| !environments::is_only_for(catalog, &it.body, names))
    };
    if planned.superseded.as_ref().is_some_and(|id| !is_for_others(id)) { Ok(planned) } else { plan(cx, &intent(false)) }
}

/// Plans an intent. A refusal is shown at the field that can resolve it.
pub fn plan(cx: &Context<'_>, intent: &Intent) -> Result<Plan> {
    cx.admin.plan_deploy(cx.caller, cx.view, intent)?.map_err(|refusal| match refusal {
        Refusal::Invalid(rule) if rule.field.starts_with("stages") => invalid("stages")(rule),
        Refusal::Invalid(rule) if rule.field.starts_with("artifacts") => invalid("file")(rule),
        Refusal::BelowHigher { version, higher, .. } => {
            let advice = "Use a higher version, or withdraw that release first";
            RequestError::field(
                "version",
                version.as_str(),
                format!("is below {higher}, which devices would then never get. {advice}"),
            )
        }
        Refusal::BundleExists(..) | Refusal::IdTaken(_) | Refusal::Withdrawn(_) | Refusal::Disabled(_) => {
            RequestError::field("version", "", refusal.to_string())
        }
        _ => refusal_error(refusal), // It names its field, or concerns none.
    })
}

/// The notices of the plan.
pub fn effects(plan: &Plan) -> Vec<String> {
    plan.notices.iter().map(|notice| format!("{}: {notice}.", if notice.is_warning() { "Warning" } else { "Note" })).collect()
}
