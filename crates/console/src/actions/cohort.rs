//! A new cohort.

use tidegate_model::{Cohort, CohortId, Spec};
use tidegate_planning::staging::parse_selector;
use tidegate_planning::targeting;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, product};
use crate::context::Context;
use crate::params::{invalid, link};

pub fn create(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "New cohort".clone_into(&mut dialog.title);
    let form = &mut dialog.form;
    let product = product(cx, form);
    let name = form.text("name", "Name", "", "For example beta.");
    let rule =
        form.text("with", "Devices with", "", "Attributes such as site=lab. Leave it empty to move devices there yourself.");
    let starts = [("copies", "The current releases of the default cohort"), ("nothing", "No release")];
    let has_copies = form.select("start", "Starts with", &starts) == "copies";
    if name.is_empty() && !dialog.is_submitted {
        return Ok(None);
    }
    let (product, id) = (product?, CohortId::new(&name).map_err(invalid("name"))?);
    let copies = if has_copies { targeting::starting_releases(&cx.view.catalog, product, &id, cx.view.now) } else { Vec::new() };
    let start = match copies.last().and_then(|newest| newest.version.as_ref()) {
        Some(version) => format!("It starts with version {version}, which a rollback can return to."),
        None => "It has no release yet, so its first one cannot be rolled back.".to_owned(),
    };
    let product = &product.id;
    if cx.cohorts(product).contains(&id.as_str()) {
        return Err(RequestError::field("name", name, format!("is already a cohort of {product}")));
    }
    let rules = (!rule.is_empty()).then(|| parse_selector(std::slice::from_ref(&rule))).transpose().map_err(invalid("with"))?;
    let members = if rules.is_some() { format!("Devices with {rule}") } else { "Devices that you move there".to_owned() };
    let cohort = Cohort { rules: Vec::from_iter(rules), ..Cohort::new(id, product.clone()) };
    let specs = [Spec::Cohort(cohort)].into_iter().chain(copies.into_iter().map(|copy| Spec::Release(Box::new(copy))));
    Ok(Some(Plan {
        effects: vec![format!("{members} get only the releases of cohort {name}."), start],
        next: Some(link(&format!("/releases/{product}"), &[("cohort", &name)])),
        ..Plan::apply(cx, "Create cohort", specs.collect())
    }))
}
