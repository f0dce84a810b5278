//! Lets the user acknowledge that a version has failed elsewhere, in any action that the state machine refuses for that.

use tidegate_machine::{Code, known_failure};
use tidegate_replica::Result;

use super::plan::{Dialog, Plan};
use super::preview::Preview;
use crate::context::Context;
use crate::text::switch;

const FIELD: &str = "known_failure";
const LABEL: &str = "Continue, although this version has failed elsewhere";

/// Previews a plan. The form gains a checkbox once the plan has been refused.
pub async fn preview(cx: &Context<'_>, dialog: &mut Dialog<'_>, mut plan: Plan) -> Result<Preview> {
    if cx.params.optional(FIELD).is_some() {
        dialog.form.checkbox(FIELD, LABEL);
        plan.command = plan.command.map(known_failure::acknowledged);
        plan.parts = plan.parts.into_iter().map(known_failure::acknowledged).collect();
        // A manifest has no such flag.
        let has_flag = !plan.command_line.is_empty() && !plan.command_line.contains('\n');
        plan.command_line += &switch("acknowledge", has_flag);
        return Preview::of(cx, dialog, plan).await;
    }
    let preview = Preview::of(cx, dialog, plan).await;
    if preview.as_ref().is_err_and(|error| error.code() == Code::GateNotAcknowledged.as_str()) {
        dialog.form.checkbox(FIELD, LABEL);
    }
    preview
}
