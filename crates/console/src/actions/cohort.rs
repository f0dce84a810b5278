//! A new cohort.

use tidegate_model::{Cohort, CohortId, Spec};
use tidegate_planning::staging::parse_selector;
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
    if name.is_empty() && !dialog.is_submitted {
        return Ok(None);
    }
    let (product, id) = (&product?.id, CohortId::new(&name).map_err(invalid("name"))?);
    if cx.cohorts(product).contains(&id.as_str()) {
        return Err(RequestError::field("name", name, format!("is already a cohort of {product}")));
    }
    let rules = (!rule.is_empty()).then(|| parse_selector(std::slice::from_ref(&rule))).transpose().map_err(invalid("with"))?;
    let members = if rules.is_some() { format!("Devices with {rule}") } else { "Devices that you move there".to_owned() };
    let cohort = Cohort { rules: Vec::from_iter(rules), ..Cohort::new(id, product.clone()) };
    Ok(Some(Plan {
        effects: vec![format!("{members} get only the releases of cohort {name}, which has none yet.")],
        next: Some(link(&format!("/releases/{product}"), &[("cohort", &name)])),
        ..Plan::apply(cx, "Create cohort", vec![Spec::Cohort(cohort)])
    }))
}
