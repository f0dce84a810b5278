//! A new release from uploaded files.

use tidegate_model::{Artifact, CohortId, MaxUnavailable, MetricLimit, ObjectRef, ProductId, Updater};
use tidegate_planning::Size;
use tidegate_planning::deployment::{NewRelease, Notice};
use tidegate_planning::staging::parse_selector;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, duration, instant};
use super::upload::{PLATFORM, UPLOAD_ERROR, UPLOADED};
use super::{deployment, ticket};
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::pages::summary::rollout_link;
use crate::params::invalid;
use crate::text::{flag, quoted, switch};
use crate::widgets::{Form, choices};

pub fn release(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    dialog.title = "New release".to_owned();
    let (form, products) = (&mut dialog.form, cx.view.catalog.products());
    let only = products.keys().next().filter(|_| products.len() == 1).map_or("", ProductId::as_str);
    let product = form.text("product", "Product", only, "A new name creates the product.");
    let cohort = form.text("cohort", "Cohort", "", "Leave it empty for the product's default cohort.");
    let number = form.text("version", "Version", "", "For example 1.4.0. An OS image states its own.");
    let artifacts = files(form);
    let notes = form.area("notes", "Release notes", "", "Shown by updaters that can.");
    let stages = form.text(
        "stages",
        "Stages",
        "",
        "For example canary=1,pilot=10,all=100. Leave it empty for the cohort's default policy, or else a growing canary.",
    );
    let publishes =
        form.select("then", "After creating it", &[("publish", "Publish it"), ("draft", "Keep it as a draft")]) == "publish";
    form.more_options();
    let only_to = form.text("to", "Only devices with", "", "Attributes such as env=test.");
    let bake = form.text(
        "bake",
        "Bake time",
        "",
        "How long the devices of each stage must stay healthy, and how long an installation may take. The default is 15m.",
    );
    let max_unavailable =
        form.text("max_unavailable", "Max unavailable", "", "How many devices may update at a time, such as 2 or 25%.");
    let metrics =
        form.text("metrics", "Metric limits", "", "Changes that stop the rollout, such as latency_ms=+20%, uptime=-10%.");
    let updater =
        form.select("protocol", "Also serve it to", &choices(Some("The product's updaters"), Updater::ALL.map(Updater::as_str)));
    let public = form.checkbox("public", "Make the product public: anybody may download it, without a device credential");
    let ask = form.checkbox("ask", "Ask the user before installing");
    let deadline = form.picker("datetime-local", "deadline", "Stop asking at", "", "In your time zone.");
    if !dialog.is_submitted {
        return Ok(None);
    }
    if let Some(error) = cx.params.optional(UPLOAD_ERROR).or(artifacts.is_empty().then_some("choose at least one file.")) {
        return Err(RequestError::field("file", "", error));
    }
    let id = ProductId::new(&product).map_err(invalid("product"))?;
    let max_unavailable = Some(max_unavailable.as_str()).filter(|text| !text.is_empty()).map(MaxUnavailable::parse);
    let metrics: Vec<_> = metrics.split(',').filter(|item| !item.trim().is_empty()).map(str::to_owned).collect();
    let wanted = NewRelease {
        max_unavailable: max_unavailable.transpose().map_err(invalid("max_unavailable"))?,
        metrics: MetricLimit::parse_all(&metrics).map_err(invalid("metrics"))?,
        cohort: named_cohort(cx, &id, &cohort)?,
        stages: Some(stages).filter(|stages| !stages.is_empty()),
        bake: duration("bake", &bake)?,
        draft: !publishes,
        selector: parse_selector(&Vec::from_iter(Some(only_to).filter(|text| !text.is_empty()))).map_err(invalid("to"))?,
        protocols: Updater::parse(&updater).into_iter().collect(),
        public,
        notes: notes.trim().to_owned(),
        ask,
        deadline: instant(cx, "deadline", &deadline)?,
        ..NewRelease::new(id, &number, artifacts)
    };
    plan(cx, &wanted).map(Some)
}

fn plan(cx: &Context<'_>, wanted: &NewRelease) -> Result<Plan> {
    let (NewRelease { product, version, artifacts, .. }, publishes) = (wanted, !wanted.draft);
    let plan =
        deployment::superseding(cx, |supersede| NewRelease { supersede: supersede && publishes, ..wanted.clone() }.into())?;
    if cx.release(plan.release.as_str()).is_ok() {
        return Err(RequestError::field("version", version, format!("already exists as release {}", plan.release)));
    }
    let inherits = plan.notices.iter().any(|notice| matches!(notice, Notice::DefaultPolicyUsed { .. }));
    let bake = wanted.bake.map(|bake| bake.to_string()).unwrap_or_default();
    if inherits && !bake.is_empty() {
        return Err(RequestError::field("bake", bake, "needs stages too, because they replace the cohort's default policy"));
    }
    let (supersede, is_new) = (plan.superseded.is_some(), cx.product(product.as_str()).is_err());
    let file = |file: &Artifact| {
        let path = file.platform.iter().fold(file.name.clone(), |name, platform| format!("{name},platform={platform}"));
        format!(" {}", quoted(&path))
    };
    let files: String = artifacts.iter().map(file).collect();
    let flags = [
        flag("product", product.as_str()),
        flag("cohort", wanted.cohort.as_ref().map_or("", CohortId::as_str)),
        flag("stages", wanted.stages.as_deref().unwrap_or_default()),
        flag("to", cx.params.get("to")),
        flag("bake", &bake),
        wanted.protocols.iter().map(|updater| flag("protocol", updater.as_str())).collect(),
        switch("public", wanted.public),
        flag("notes", &wanted.notes),
        switch("ask", wanted.ask),
        wanted.deadline.iter().map(|at| flag("deadline", &at.to_string())).collect(),
        wanted.max_unavailable.iter().map(|limit| flag("max-unavailable", &limit.to_string())).collect(),
        MetricLimit::print_all(&wanted.metrics).iter().map(|limit| flag("metric", limit)).collect(),
    ]
    .concat();
    let switches = switch("supersede", supersede) + &switch("draft", wanted.draft);
    let command_line = format!("tidegate deploy{files}{}{flags}{switches}", flag("version", version));
    let created = match plan.boards.len() {
        0 => format!("Release {} is created in cohort {}.", plan.release, plan.cohort),
        boards => format!("Each of {boards} boards gets a release of its own, such as {}.", plan.release),
    };
    let audiences = artifacts.iter().filter(|file| file.boards().next().is_some()).take(SUMMARY_ROWS);
    Ok(Plan {
        verb: if supersede {
            "Supersede and publish"
        } else if publishes {
            "Create and publish"
        } else {
            "Create draft"
        },
        effects: [is_new.then(|| format!("Product {product} does not exist, and is created.")), Some(created)]
            .into_iter()
            .flatten()
            .chain(audiences.map(|file| format!("{} is for {}.", file.name, file.audience())))
            .chain(deployment::effects(&plan))
            .collect(),
        command_line,
        depends_on: vec![ObjectRef::Cohort(product.clone(), plan.cohort)],
        command: plan.command,
        next: Some(rollout_link(&plan.release)),
        ..Plan::default()
    })
}

fn files(form: &mut Form<'_>) -> Vec<Artifact> {
    let mut artifacts: Vec<Artifact> =
        form.hidden(UPLOADED).into_iter().filter_map(ticket::decode::<types::Artifact>).map(Into::into).collect();
    form.files(
        "file",
        "Files",
        if artifacts.is_empty() {
            "They are uploaded when you preview."
        } else {
            "The files below are uploaded. Choosing others replaces them."
        },
    );
    for (index, file) in artifacts.iter_mut().enumerate() {
        let label = format!("Platform of {} ({})", file.name, Size(file.size));
        let (name, stated) = (format!("{PLATFORM}{index}"), file.platform.as_deref().unwrap_or_default());
        let platform = form.text(&name, &label, stated, "For example linux-arm64, or a board. Leave it empty for all devices.");
        file.platform = Some(platform).filter(|platform| !platform.is_empty());
    }
    artifacts
}

fn named_cohort(cx: &Context<'_>, product: &ProductId, cohort: &str) -> Result<Option<CohortId>> {
    let cohorts = cx.cohorts(product);
    if !cohort.is_empty() && !cohorts.is_empty() && !cohorts.contains(&cohort) {
        return Err(RequestError::field("cohort", cohort, format!("must be one of {}", cohorts.join(", "))));
    }
    (!cohort.is_empty()).then(|| CohortId::new(cohort)).transpose().map_err(invalid("cohort"))
}
