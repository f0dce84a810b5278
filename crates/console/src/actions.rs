//! Everything that changes the cluster.
//!
//! An action declares its fields and returns a [`Plan`]. The page shows a dry run of it, and carries the exact command in a `Ticket`.
//! Submitting the page executes that ticket, unless a field was edited: then the user gets a new preview. Only [`pause()`] skips this.

mod boards;
mod cohort;
mod create;
mod deployment;
mod devices;
mod holds;
mod known_failure;
mod manifest;
mod nodes;
mod pause;
mod plan;
mod preview;
mod prune;
mod register;
mod rollback;
mod rollout;
mod stages;
mod ticket;
mod upload;
mod widen;

use askama::Template;
use http::StatusCode;
use tidegate_admin::Action;
use tidegate_admin::limits::REASON_CHARS_MAX;
use tidegate_replica::{RequestError, Result};

pub use self::pause::pause;
use self::plan::{Dialog, Plan};
use self::preview::Preview;
pub use self::preview::impact_fragment;
use self::ticket::Ticket;
pub use self::upload::read_upload;
use crate::context::Context;
use crate::response::{Page, Reply, explain, status_of};
use crate::widgets::Form;
use crate::{pages, text};

#[derive(Template)]
#[template(path = "action.html")]
struct ActionPage<'a> {
    cx: &'a Context<'a>,
    dialog: Dialog<'a>,
    preview: Option<Preview>,
    /// The ticket of an attempt whose outcome is unknown. Retrying it cannot repeat the action.
    retry: Option<&'a str>,
    reason: Form<'a>,
    errors: Vec<String>,
    status: StatusCode,
}

type Planner = fn(&Context<'_>, &mut Dialog<'_>) -> Result<Option<Plan>>;

/// The planner of an action, and its section of the navigation.
fn find(name: &str) -> Result<(Planner, &'static str)> {
    let found: (Planner, _) = match name {
        // Its planner waits for the cluster, so `handle` calls it.
        "prune" => (|_, _| Ok(None), "/releases"),
        "publish" | "resume" | "advance" | "complete" | "approve" | "withdraw" | "discard" | "disable" | "enable" | "promote" => {
            (rollout::transition, "/rollouts")
        }
        "widen" => (widen::plan, "/rollouts"),
        "rollback" => (rollback::plan, "/rollouts"),
        "resume-boards" => (boards::resume, "/releases"),
        "rollback-boards" => (boards::roll_back, "/releases"),
        "recall" => (rollout::recall, "/releases"),
        "create" => (create::release, "/releases"),
        "cohort" => (cohort::create, "/releases"),
        "stages" => (stages::edit, "/rollouts"),
        "freeze" => (holds::freeze, "/holds"),
        "window" => (holds::window, "/holds"),
        "register" => (register::devices, "/devices"),
        "hold" => (devices::hold, "/devices"),
        "unhold" => (devices::unhold, "/devices"),
        "move" => (devices::move_to_cohort, "/devices"),
        "override" => (devices::override_bundle, "/devices"),
        "unpin" => (devices::unpin, "/devices"),
        "clear" => (devices::clear, "/devices"),
        "delete" => (devices::delete_rule, "/holds"),
        "edit" => (manifest::edit, "/edit"),
        "transfer" | "drain" | "undrain" => (nodes::plan, "/cluster"),
        _ => return Err(RequestError::NotFound("this action".to_owned(), None)),
    };
    Ok(found)
}

pub async fn handle(cx: &Context<'_>, name: &str, is_post: bool) -> Result<Reply> {
    let (planner, section) = find(name)?;
    cx.admin.permit(cx.caller, if section == "/cluster" { Action::ManageCluster } else { Action::WriteCatalog })?;
    let dialog = Dialog {
        name,
        is_submitted: is_post,
        title: text::capitalized(name),
        state: String::new(),
        back: section.to_owned(),
        form: Form::new(cx.params),
        matches: Vec::new(),
    };
    let mut page = ActionPage {
        cx,
        dialog,
        preview: None,
        retry: None,
        reason: Form::new(cx.params),
        errors: Vec::new(),
        status: StatusCode::OK,
    };
    let reason = page.reason.text("reason", "Reason", "", "Recorded in the audit log.");
    if let Some(ticket) = Ticket::read(cx.params).filter(|ticket| is_post && ticket.matches(cx.params)) {
        let is_valid = (1..=REASON_CHARS_MAX).contains(&reason.chars().count());
        let invalid = RequestError::field("reason", "", format!("must have 1 to {REASON_CHARS_MAX} characters"));
        match if is_valid { ticket.execute(cx, name, &reason).await } else { Err(invalid) } {
            Ok(reply) => return Ok(reply),
            Err(RequestError::Rejected(rejection)) if rejection.code == "REVIEW_REQUIRED" => {
                // The rejection names an object only if the command has stopped it.
                let waiting =
                    if rejection.object.is_some() { "The stop is already in effect. The rest waits" } else { "Nothing changes" };
                let notice = format!("Proposed. {waiting} until it is approved: send this page's address to a reviewer.");
                return Ok(Reply::Redirect { to: format!("/changes/{}", rejection.current_version()), notice, session: None });
            }
            Err(error) if error.code() == "CONFLICT" => {
                page.status = StatusCode::CONFLICT;
                page.errors
                    .push(format!("Nothing was done, because the state changed after your preview: {error}. Review it again."));
            }
            Err(error) => page.fail(&error),
        }
        page.retry = (page.status == StatusCode::SERVICE_UNAVAILABLE).then(|| cx.params.get("ticket"));
    }
    let planned = match name {
        "prune" => prune::plan(cx, &mut page.dialog).await,
        _ if section == "/devices" && cx.params.optional("all").is_some() => {
            let found = pages::devices::matches(cx, cx.params.get("filter")).await.map(|found| page.dialog.matches = found);
            let planned = planner(cx, &mut page.dialog);
            found.and(planned)
        }
        _ => planner(cx, &mut page.dialog),
    };
    let previewed = match planned {
        _ if page.retry.is_some() => Ok(None),
        Ok(Some(plan)) => known_failure::preview(cx, &mut page.dialog, plan).await.map(Some),
        other => other.map(|_| None),
    };
    match previewed {
        Ok(preview) => page.preview = preview,
        Err(error) => page.fail(&error),
    }
    let command = page.preview.as_ref().map_or(plan::usage(name), |preview| &preview.plan.command_line);
    Ok(Reply::Page(Page { status: page.status, is_live: false, ..Page::new(&page.dialog.title, section, &page, command) }))
}

impl ActionPage<'_> {
    /// Shows an error at its field, or else above the form.
    fn fail(&mut self, error: &RequestError) {
        self.status = status_of(error);
        let fields = match error {
            RequestError::Invalid(fields) => fields.clone(),
            RequestError::Rejected(rejection) if self.dialog.name == "edit" && !rejection.fields.is_empty() => {
                manifest::locate(self.cx, &rejection.fields)
            }
            _ if self.dialog.name == "edit" && error.code() == "CONFLICT" => {
                let advice = "Load it again, or delete expected_version to preview your text against the current state";
                return self.errors.push(format!("The object has changed since you loaded it: {error}. {advice}."));
            }
            _ if self.dialog.name == "create" && error.code() == "UNSIGNED" => {
                let advice = "Keep it as a draft, have a key holder run `tidegate bundle sign`, and then publish it here";
                return self
                    .errors
                    .push(format!("This product publishes only signed files, and the console has no key. {advice}."));
            }
            _ => return self.errors.push(explain(error)), // It concerns no field.
        };
        for field in fields {
            let message = if field.value.is_empty() {
                text::capitalized(&field.rule)
            } else {
                format!("“{}” {}", field.value, field.rule)
            };
            if !self.dialog.form.reject(&field.field, &message) && !self.reason.reject(&field.field, &message) {
                self.errors.push(message);
            }
        }
    }
}
