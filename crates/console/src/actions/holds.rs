//! Freezes and maintenance windows.

use tidegate_model::{CohortId, Spec};
use tidegate_planning::holds;
use tidegate_planning::local_time::Zone;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, cohort, duration, instant, product};
use crate::context::Context;
use crate::params::invalid;
use crate::text::flag;

pub fn freeze(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let product = product(cx, &mut dialog.form);
    let cohort = cohort(cx, &mut dialog.form, product.as_ref().ok().copied(), "All cohorts");
    let until = dialog.form.picker("datetime-local", "until", "Until", "", "In your time zone. Leave it empty for no end.");
    let (id, cohort, typed, until) = (&product?.id, cohort?, &until, instant(cx, "until", &until)?);
    let flags = flag("cohort", cohort.as_ref().map_or("", CohortId::as_str))
        + &flag("until", &until.map(|at| at.to_string()).unwrap_or_default());
    let end = until.map_or_else(|| "when you lift it".to_owned(), |at| cx.when(at));
    let effects =
        vec![format!("{} get no update, except by a rollback. The freeze ends {end}.", devices(id.as_str(), cohort.as_ref()))];
    let spec = holds::freeze(&cx.view.catalog, id, cohort, until, cx.view.now);
    let spec = spec.map_err(|invalid| RequestError::field("until", typed, invalid.rule))?;
    Ok(Some(Plan {
        effects,
        command_line: format!("tidegate freeze {id}{flags} --reason REASON"),
        ..Plan::apply(cx, "Freeze", vec![Spec::Hold(spec)])
    }))
}

pub fn window(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "Maintenance window".clone_into(&mut dialog.title);
    let form = &mut dialog.form;
    let product = product(cx, form);
    let cohort = cohort(cx, form, product.as_ref().ok().copied(), "All cohorts");
    let (days, start) = (form.select("days", "Days", &holds::DAYS), form.picker("time", "start", "Opens at", "02:00", ""));
    let span = form.text("for", "Stays open for", "3h", "For example 90m or 3h.");
    let zone = form.text("zone", "Time zone of the devices", cx.clock.zone.name(), "For example Europe/Berlin.");
    let zone =
        Zone::named(&zone).ok_or_else(|| RequestError::field("zone", zone, "must be a time zone such as Europe/Berlin"))?;
    let span = duration("for", &span)?.ok_or_else(|| RequestError::field("for", "", "enter a duration."))?;
    let (id, cohort) = (&product?.id, cohort?);
    let who = devices(id.as_str(), cohort.as_ref());
    let spec = holds::window(id, cohort, (&days, &start), span, &zone).map_err(invalid("start"))?;
    let replaced = cx.view.catalog.holds().get(&spec.id).and_then(|stored| stored.body.window.as_ref());
    let mut effects = Vec::from_iter(
        spec.window.iter().map(|window| format!("{who} install updates only in this window: {}.", holds::describe(window))),
    );
    effects.extend(replaced.map(|window| format!("It replaces the current window: {}.", holds::describe(window))));
    Ok(Some(Plan { effects, ..Plan::apply(cx, "Set window", vec![Spec::Hold(spec)]) }))
}

fn devices(product: &str, cohort: Option<&CohortId>) -> String {
    cohort.iter().fold(format!("The devices of {product}"), |all, cohort| format!("{all} in cohort {cohort}"))
}
