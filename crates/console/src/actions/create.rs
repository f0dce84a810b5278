//! A new release from uploaded files.

use tidegate_model::{Artifact, CohortId, Command, DefaultPolicy, ObjectRef, ProductId, Selector, Spec, Transition, Verb};
use tidegate_planning::Size;
use tidegate_planning::release::{self, Target};
use tidegate_planning::staging::{self, DEFAULT_BAKE, Staging};
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, duration, pinned};
use super::upload::{PLATFORM, UPLOAD_ERROR, UPLOADED};
use super::{rollout, ticket};
use crate::context::Context;
use crate::pages::summary::rollout_link;
use crate::params::invalid;
use crate::text::{flag, quoted, switch};
use crate::widgets::Form;

pub fn release(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    dialog.title = "New release".to_owned();
    let (form, products) = (&mut dialog.form, cx.view.catalog.products());
    let only = products.keys().next().filter(|_| products.len() == 1).map_or("", ProductId::as_str);
    let product = form.text("product", "Product", only, "A new name creates the product.");
    let cohort = form.text("cohort", "Cohort", "", "Leave it empty for the product's default cohort.");
    let number = form.text("version", "Version", "", "For example 1.4.0.");
    let artifacts = files(form);
    let stages = form.text(
        "stages",
        "Stages",
        "",
        "For example canary=1,pilot=10,all=100. Leave it empty for the cohort's default policy, or else a growing canary.",
    );
    let bake = form.text(
        "bake",
        "Bake time",
        "",
        "How long the devices of each stage must stay healthy, and how long an installation may take. The default is 15m.",
    );
    let publishes =
        form.select("then", "After creating it", &[("publish", "Publish it"), ("draft", "Keep it as a draft")]) == "publish";
    if !dialog.is_submitted {
        return Ok(None);
    }
    if let Some(error) = cx.params.optional(UPLOAD_ERROR).or(artifacts.is_empty().then_some("choose at least one file.")) {
        return Err(RequestError::field("file", "", error));
    }
    let target = target(cx, &product, &cohort)?;
    let (policy, policy_flags) = policy(cx, &target, &stages, &bake)?;
    let version = release::version(target.scheme, &number).map_err(refusal)?;
    let mut plan = release::plan(&target, &number, artifacts.clone(), policy.as_ref(), None).map_err(refusal)?;
    if cx.release(plan.release.as_str()).is_ok() {
        return Err(RequestError::field("version", number, format!("already exists as release {}", plan.release)));
    }
    for document in &mut plan.documents {
        share_bundle(cx, &mut document.spec)?;
        *document = pinned(cx, document.clone());
    }
    let superseded = if publishes { rollout::supersedes(cx, &target, Some(&version))? } else { None };
    let supersede = superseded.is_some();
    let publish = publishes
        .then(|| Command::Transition(Transition::new(plan.release.clone(), Verb::Publish { supersede, insert_unphased: false })));
    let file = |file: &Artifact| {
        flag("file", &file.platform.iter().fold(file.name.clone(), |name, platform| format!("{name},platform={platform}")))
    };
    let flags = [flag("product", &product), flag("cohort", &cohort), artifacts.iter().map(file).collect(), policy_flags].concat();
    let switches = [switch("new-product", target.is_new), switch("publish", publishes), switch("supersede", supersede)].concat();
    let created = format!("Release {} is created in cohort {}.", plan.release, target.cohort);
    Ok(Some(Plan {
        command: Some(Command::Batch([plan.create_command()].into_iter().chain(publish).collect())),
        verb: if supersede {
            "Supersede and publish"
        } else if publishes {
            "Create and publish"
        } else {
            "Create draft"
        },
        effects: [target.is_new.then(|| format!("Product {product} does not exist, and is created.")), Some(created), superseded]
            .into_iter()
            .flatten()
            .collect(),
        command_line: format!("tidegate release create {}{flags}{switches}", quoted(&number)),
        depends_on: vec![ObjectRef::Cohort(target.product, target.cohort)],
        next: Some(rollout_link(&plan.release)),
        ..Plan::default()
    }))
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
        let platform =
            form.text(&format!("{PLATFORM}{index}"), &label, "", "For example linux-arm64. Leave it empty for all devices.");
        file.platform = Some(platform).filter(|platform| !platform.is_empty());
    }
    artifacts
}

fn target(cx: &Context<'_>, product: &str, cohort: &str) -> Result<Target> {
    let id = ProductId::new(product).map_err(invalid("product"))?;
    let named = (!cohort.is_empty()).then(|| CohortId::new(cohort)).transpose().map_err(invalid("cohort"))?;
    let Ok(product) = cx.product(product) else { return Ok(Target::new_product(id, named)) };
    let cohorts = cx.cohorts(&id);
    let target = Target::existing(product, named).filter(|target| cohorts.contains(&target.cohort.as_str()));
    target.ok_or_else(|| RequestError::field("cohort", cohort, format!("must be one of {}", cohorts.join(", "))))
}

/// The release's own policy, unless it inherits that of its cohort, and the flags that select the same.
fn policy(cx: &Context<'_>, target: &Target, stages: &str, bake: &str) -> Result<(Option<DefaultPolicy>, String)> {
    let cohort = cx.view.catalog.cohorts().get(&(target.product.clone(), target.cohort.clone()));
    if stages.is_empty() && cohort.is_some_and(|stored| stored.body.default_policy.is_some()) {
        let unused = RequestError::field("bake", bake, "needs stages too, because they replace the cohort's default policy");
        return if bake.is_empty() { Ok((None, String::new())) } else { Err(unused) };
    }
    let staging = Staging {
        stages: (!stages.is_empty()).then(|| staging::parse_stages(stages)).transpose().map_err(invalid("stages"))?,
        bake: duration("bake", bake)?.unwrap_or(DEFAULT_BAKE),
        is_manual: false,
        max_failure_share: None,
        min_sample: None,
        selector: Selector::default(),
    };
    Ok((Some(staging.adaptive(0)), flag("stages", stages) + &flag("bake", &staging.bake.to_string())))
}

/// Cohorts share the bundle of a version, if it has the same files.
fn share_bundle(cx: &Context<'_>, spec: &mut Spec) -> Result<()> {
    let Spec::Bundle(bundle) = spec else { return Ok(()) };
    let Some(stored) = cx.view.catalog.bundles().get(&bundle.id) else { return Ok(()) };
    if !bundle
        .artifacts
        .iter()
        .all(|file| stored.body.artifacts.iter().any(|own| own.sha256 == file.sha256 && own.target() == file.target()))
    {
        return Err(RequestError::field(
            "version",
            "",
            format!("bundle {} already exists with other files or platforms. Use a new version.", bundle.id),
        ));
    }
    bundle.clone_from(&stored.body);
    Ok(())
}

fn refusal(error: release::Error) -> RequestError {
    match error {
        release::Error::Version(rule) | release::Error::DerivedId(rule) => invalid("version")(rule),
        release::Error::Object(rule) => invalid(if rule.field.starts_with("stages") { "stages" } else { "file" })(rule),
    }
}
