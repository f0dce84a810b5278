//! `release create`: uploads the files, and has the cluster plan and create the release.

mod artifacts;
mod inputs;
pub mod operation;
mod protocols;
mod retention;
pub mod targets;

use tidegate_client::Client;
use tidegate_client::admin::v1::DeployAction;
use tidegate_machine::settings::PROTOCOLS;
use tidegate_manifest::{print as manifest_print, suggestion};
use tidegate_model::{
    Bundle, BundleId, CohortId, Document, MaxUnavailable, MetricLimit, ObjectKind, ObjectRef, Product, ProductId, Protocol,
    ReleaseId, Selector, Spec,
};
use tidegate_planning::deployment::NewRelease;
use tidegate_planning::release::{Target, version};
use tidegate_planning::wait::Until;

use self::artifacts::Contents;
use self::operation::Planned;
use super::{apply, deltas, rollout, sign, upload};
use crate::cli::Output;
use crate::cli::release::{Release, ReleaseCreate};
use crate::cli::trust::Sign;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_text};
use crate::signer::Signer;
use crate::{flags, lookup, names, time};

/// Runs a release command.
pub async fn release(client: &Client, output: Output, command: &Release) -> Outcome {
    match command {
        Release::Create(arguments) => create(client, output, arguments, Caller::ReleaseCreate).await.map(drop),
        Release::Prune(arguments) => retention::prune(client, output, arguments).await,
        Release::Retention(arguments) => retention::retention(client, output, arguments).await,
    }
}

/// The command that creates a release; their defaults differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// Stages are manual without `--bake`, and there are none without a policy flag.
    ReleaseCreate,
    /// Stages are always gated and automatic, and a missing product is created.
    Deploy,
    /// Like `Deploy`, continuing after an approval has executed its write.
    ApprovedDeploy,
}

/// A release that was created, or already existed.
pub struct Created {
    /// Its ID.
    pub release: ReleaseId,
    /// When the rollout has finished for the targets.
    pub until: Until,
    /// The targets within its cohort.
    pub selector: Selector,
}

/// Creates the release, unless it exists with the same file. A failure changes no object, but an uploaded file is retained for a day.
pub async fn create(client: &Client, output: Output, arguments: &ReleaseCreate, caller: Caller) -> Outcome<Created> {
    let new_product =
        if caller != Caller::ReleaseCreate || arguments.new_product { NewProduct::IfMissing } else { NewProduct::Never };
    let mut target = target(client, arguments.product.as_deref(), arguments.cohort.as_deref(), new_product).await?;
    let inputs = inputs::find(&arguments.file, &arguments.number)?;
    target.protocols.extend(&arguments.protocols.enable);
    let contents = artifacts::read(arguments, &inputs, &target.protocols)?;
    if arguments.signing.sign.is_none() && !arguments.signing.signers.commands.is_empty() {
        return Err(Failure::usage("--signer: needs --sign DIR, for the product's root.json"));
    }
    let mut wanted = wanted(arguments, caller, &target, &contents)?;
    wanted.protocols = protocols::to_enable(client, &target, &arguments.protocols.enable, &inputs).await?;

    // The dry run refuses a release before its files are signed and uploaded.
    let mut preview = operation::preview(client, &wanted.clone().into(), arguments.signing.sign.is_some()).await?;
    let is_kept = preview.plan.action() == DeployAction::Keep;
    if caller != Caller::ApprovedDeploy {
        preview.print_notices(&[]);
    }
    if !is_kept && (!wanted.manual || !wanted.selector.is_everybody()) {
        preview.print_preview();
    }
    let documents = preview.plan.documents.drain(..).map(Document::try_from);
    let documents: Vec<_> = documents.collect::<Result<_, _>>().map_err(anyhow::Error::new)?;
    if arguments.dry_run {
        print_dry_run(&preview, &documents, &contents);
        return Created::of(preview);
    }
    // `--insert-unphased` is itself a confirmation.
    if !arguments.yes.yes && !wanted.insert_unphased {
        preview.confirm()?;
    }
    let mut bundle = None;
    for document in &documents {
        match &document.spec {
            Spec::Product(product) => target.scheme = product.version_scheme,
            Spec::Bundle(planned) => bundle = Some(planned.clone()),
            _ => {} // The upload needs no other object.
        }
    }
    let stored = ObjectRef::Bundle(BundleId::new(&preview.plan.bundle).map_err(anyhow::Error::new)?);
    let mut bundle = if let Some(bundle) = bundle { bundle } else { lookup::get(client, &stored).await? };
    upload(client, arguments, &target, &contents, &mut bundle).await?;
    wanted.artifacts = bundle.artifacts;

    let done = operation::commit(client, &wanted.into(), &arguments.request).await?.map_err(operation::failure)?;
    done.print_notices(&preview.plan.notices);
    if !is_kept || !documents.is_empty() {
        apply::report(output, &done.written, false);
    } else if caller != Caller::ApprovedDeploy || output != Output::Table {
        apply::print_effects(output, &done.written, false);
    }
    let created = Created::of(done)?;
    print_next_step(client, &created, preview.plan.action(), arguments, caller).await;
    Ok(created)
}

impl Created {
    fn of(Planned { plan, .. }: Planned) -> Outcome<Self> {
        Ok(Self {
            release: ReleaseId::new(&plan.release).map_err(anyhow::Error::new)?,
            until: plan.last_stage.map_or(Until::Finished, |index| Until::Passed(index as usize)),
            selector: Selector::try_from(plan.selector.unwrap_or_default()).map_err(anyhow::Error::new)?,
        })
    }
}

/// The request that the flags stand for.
fn wanted(arguments: &ReleaseCreate, caller: Caller, target: &Target, contents: &Contents) -> Outcome<NewRelease> {
    let percent = |text: &str| flags::percent("--max-failure-percent", text.trim_end_matches(['%', ' ']));
    let max_unavailable = arguments.limits.max_unavailable.as_deref().map(MaxUnavailable::parse).transpose();
    Ok(NewRelease {
        cohort: arguments.cohort.is_some().then(|| target.cohort.clone()),
        selector: targets::selector(&arguments.targets, &target.product)?,
        stages: arguments.stages.clone(),
        bake: arguments.bake.as_deref().map(|bake| time::duration("--bake", bake)).transpose()?,
        max_failure_share: arguments.max_failure_percent.as_deref().map(percent).transpose()?,
        min_sample: arguments.min_sample,
        time_based: arguments.time_based,
        supersede: arguments.supersede,
        insert_unphased: arguments.insert.insert_unphased,
        draft: !arguments.publish,
        id: arguments.id.as_deref().map(ReleaseId::new).transpose().map_err(Failure::flag("--id"))?,
        new_product: arguments.new_product,
        manual: caller == Caller::ReleaseCreate,
        auto_rollback: arguments.rollback.auto_rollback,
        trust_anonymous_reports: arguments.rollback.trust_anonymous_reports,
        no_rollback: arguments.rollback.no_rollback.clone(),
        max_unavailable: max_unavailable.map_err(Failure::flag("--max-unavailable"))?,
        metrics: MetricLimit::parse_all(&arguments.limits.metric).map_err(Failure::flag("--metric"))?,
        ..NewRelease::new(target.product.clone(), &arguments.number, contents.artifacts.clone())
    })
}

/// Signs the files if asked to, uploads or repairs them, and adds their deltas to a new bundle.
async fn upload(
    client: &Client,
    arguments: &ReleaseCreate,
    target: &Target,
    contents: &Contents,
    bundle: &mut Bundle,
) -> Outcome {
    let Sign { sign: directory, signers } = &arguments.signing;
    if let Some(directory) = directory {
        let signer = Signer::open(&target.product, directory, signers)?;
        let version = version(target.scheme, &arguments.number)?;
        // The cluster has planned the bundle, and must not choose what is signed.
        if bundle.product != target.product {
            return Err(anyhow::anyhow!("the server returned a bundle of product {}", bundle.product).into());
        }
        let files = contents.artifacts.iter().map(|file| (file.size, file.sha256.clone())).collect();
        let wanted = sign::Wanted { version: &version, scheme: target.scheme, files, security_epoch: None, revert_to: None };
        sign::sign(client, &signer, std::slice::from_ref(bundle), &wanted).await?;
    }
    for file in &contents.uploads {
        upload::upload(client, file).await?;
    }
    deltas::add(client, bundle, &contents.uploads, arguments.deltas.count).await
}

fn print_dry_run(preview: &Planned, documents: &[Document], contents: &Contents) {
    print_text(&manifest_print::to_yaml(&documents.iter().map(manifest_print::document).collect::<Vec<_>>()));
    apply::warn(&preview.written);
    match preview.plan.action() {
        DeployAction::Keep => {}
        _ if contents.uploads.is_empty() => note("nothing was changed; `tidegate apply -f` accepts this manifest"),
        _ => {
            note("nothing was changed or uploaded; run this command without --dry-run to upload the file and create the release")
        }
    }
}

async fn print_next_step(client: &Client, created: &Created, action: DeployAction, arguments: &ReleaseCreate, caller: Caller) {
    let Created { release, selector, .. } = created;
    match action {
        DeployAction::Draft => note(format!("created a draft; to publish it: tidegate rollout publish {release}")),
        DeployAction::Keep if caller == Caller::ApprovedDeploy => {
            note(rollout::reach_summary_for(client, release, selector).await)
        }
        DeployAction::Publish | DeployAction::Widen if arguments.publish => {
            note(match action {
                DeployAction::Widen => rollout::reach_summary_for(client, release, selector).await,
                _ => rollout::reach_summary(client, release).await,
            });
            rollout::ramp::warn_without_evidence(client, release).await;
            note(format!("watch it: tidegate rollout watch {release}"));
        }
        _ => {} // No rollout has started.
    }
}

/// Whether the product may be new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewProduct {
    /// It must exist.
    Never,
    /// It is created if necessary.
    IfMissing,
}

/// Resolves `--product` and `--cohort`.
pub async fn target(client: &Client, product: Option<&str>, cohort: Option<&str>, new_product: NewProduct) -> Outcome<Target> {
    let cohort = cohort.map(CohortId::new).transpose().map_err(Failure::flag("--cohort"))?;
    let id = names::product(client, product).await?;
    let mut target = match (lookup::find(client, &ObjectRef::Product(id.clone())).await?, new_product) {
        (None, NewProduct::Never) => return Err(no_product(client, &id).await),
        (None, _) => Target::new_product(id, cohort),
        (Some(product), _) => Target::existing(&product.body, cohort)
            .ok_or_else(|| Failure::usage(format!("--cohort: required, because product {id} has no default cohort")))?,
    };
    // A product that lists no protocols may be served over any of them.
    if target.protocols.is_empty() && lookup::cluster_version(client).await.is_ok_and(|version| version >= PROTOCOLS) {
        target.protocols = Protocol::ALL.into();
    }
    Ok(target)
}

async fn no_product(client: &Client, id: &ProductId) -> Failure {
    let products = lookup::list::<Product>(client, ObjectKind::Product, None).await.unwrap_or_default();
    let ids: Vec<&str> = products.iter().map(|product| product.id.as_str()).collect();
    let nearest = suggestion(id.as_str(), &ids).map(|near| format!("did you mean {near}? ")).unwrap_or_default();
    Failure::Refused(format!("NOT_FOUND: --product: product {id} does not exist; {nearest}--new-product creates it"))
}
