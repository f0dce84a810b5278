//! Creates the release of a `deploy`: uploads the files, and has the cluster plan and write it.

mod artifacts;
pub mod boards;
pub mod images;
pub mod inputs;
pub mod operation;
mod protocols;
mod retention;
pub mod targets;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::Client;
use tidegate_client::admin::v1::{BoardRelease, DeployAction, DeployNotice};
use tidegate_manifest::{print as manifest_print, suggestion};
use tidegate_model::{
    Bundle, BundleId, CohortId, Document, MaxUnavailable, MetricLimit, ObjectKind, ObjectRef, Product, ProductId, Protocol,
    ReleaseId, Selector, Spec,
};
use tidegate_planning::deployment::{NewRelease, files_by_board};
use tidegate_planning::plural;
use tidegate_planning::release::Target;
use tidegate_planning::wait::Until;

use self::artifacts::Contents;
use self::inputs::Input;
use self::operation::Planned;
use super::{apply, deltas, rollout, sign, upload};
use crate::cli::Output;
use crate::cli::bundle::Deploy;
use crate::cli::release::Release;
use crate::cli::trust::Sign;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_text};
use crate::signer::Signer;
use crate::{cli, files, flags, lookup, names, time};

const BOARD_SKIPPED: &str = "BOARD_SKIPPED";
/// Files that are uploaded at a time. Each waits for its replication.
const UPLOADS_IN_FLIGHT_MAX: usize = 4;

/// Runs a release command.
pub async fn release(client: &Client, output: Output, command: &Release) -> Outcome {
    match command {
        Release::Prune(arguments) => retention::prune(client, output, arguments).await,
        Release::Retention(arguments) => retention::retention(client, output, arguments).await,
    }
}

/// Which run of a `deploy` this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    First,
    /// An approval has executed the write of an earlier one.
    AfterApproval,
}

/// A release that was created, or already existed.
pub struct Created {
    /// Its ID.
    pub release: ReleaseId,
    /// When the rollout has finished for the targets.
    pub until: Until,
    /// The targets within its cohort.
    pub selector: Selector,
    /// If there are several releases, all of them. The fields above then describe one.
    pub boards: Vec<BoardRelease>,
    /// Boards that did not get the version, because they are stopped.
    skipped: usize,
}

/// Creates the release, unless it exists with the same file. A failure changes no object, but an uploaded file is retained for a day.
pub async fn create(
    client: &Client,
    output: Output,
    (arguments, version, inputs): (&Deploy, &str, &[Input]),
    attempt: Attempt,
) -> Outcome<Created> {
    let mut target = target(client, Some(&arguments.product), arguments.cohort.as_deref()).await?;
    target.protocols.extend(arguments.offer.protocols.iter().filter_map(|updater| updater.protocol()));
    if target.is_new
        && let Some(near) = similar_product(client, &target.product).await
    {
        note(format!("warning: creating product {}; did you mean {near}?", target.product));
    }
    images::warn(inputs, version.trim());
    let contents = artifacts::read(inputs, (arguments.url.as_deref(), version.trim()), &target.protocols)?;
    if arguments.signing.sign.is_none() && !arguments.signing.signers.commands.is_empty() {
        return Err(Failure::usage("--signer: needs --sign DIR, for the product's root.json"));
    }
    let mut wanted = wanted(arguments, version, &target, &contents)?;
    wanted.protocols = protocols::to_enable(client, &target, &arguments.offer.protocols, inputs).await?;
    wanted.public = arguments.offer.public;
    if wanted.cohort.is_none() {
        wanted.cohort = protocols::cohort_of_channel(client, &target, inputs).await?;
    }
    let mut job =
        Job { client, output, arguments, version, attempt, target, contents, shown: Vec::new(), is_confirmed: arguments.yes.yes };
    let mut all: Option<Created> = None;
    let requests = boards::requests(&wanted);
    let count = requests.len();
    if let Sign { sign: Some(directory), signers } = &arguments.signing
        && count > 1
    {
        let files = Vec::from_iter(files_by_board(&wanted.artifacts).into_values().flatten());
        sign::require_room(client, &Signer::open(&wanted.product, directory, signers)?, version.trim(), &files).await?;
    }
    for (index, request) in requests.into_iter().enumerate() {
        let mut created = job.run(request).await.inspect_err(|failure| {
            if matches!(failure, Failure::AwaitsReview(..)) && index + 1 < count {
                note(format!(
                    "warning: this proposal is part {} of {count}; after its approval, repeat the command for the other boards",
                    index + 1
                ));
            } else if let Some(earlier) = all.as_ref().filter(|_| !arguments.dry_run) {
                let count = plural(earlier.boards.len(), "board");
                note(format!("warning: only {count} have this version so far; repeating the command adds the others"));
            }
        })?;
        if let Some(earlier) = all.take() {
            created.boards.splice(0..0, earlier.boards);
            created.skipped += earlier.skipped;
        }
        all = Some(created);
    }
    let created = all.expect("there is at least one request");
    if !created.boards.is_empty() && !arguments.dry_run {
        boards::report(output, &created.boards);
    }
    Ok(created)
}

/// What the requests of one command share.
struct Job<'a> {
    client: &'a Client,
    output: Output,
    arguments: &'a Deploy,
    version: &'a str,
    attempt: Attempt,
    target: Target,
    contents: Contents,
    shown: Vec<DeployNotice>,
    is_confirmed: bool,
}

impl Job<'_> {
    async fn run(&mut self, mut wanted: NewRelease) -> Outcome<Created> {
        let Self { client, output, arguments, attempt, .. } = *self;
        // The dry run refuses a release before its files are signed and uploaded.
        let mut preview =
            operation::preview(client, &wanted.clone().into(), arguments.signing.sign.is_some(), arguments.known_failure).await?;
        let (is_kept, is_one) = (preview.plan.action() == DeployAction::Keep, preview.plan.boards.is_empty());
        preview.plan.notices.retain(|it| it.code == BOARD_SKIPPED || self.shown.iter().all(|shown| shown.code != it.code));
        if attempt == Attempt::First {
            preview.print_notices(&[]);
        }
        self.shown.extend(preview.plan.notices.iter().cloned());
        if is_one && !is_kept {
            preview.print_preview();
        }
        let documents = preview.plan.documents.drain(..).map(Document::try_from);
        let documents: Vec<_> = documents.collect::<Result<_, _>>().map_err(anyhow::Error::new)?;
        if arguments.dry_run {
            print_dry_run(&preview, &documents, &self.contents);
            return Created::of(preview);
        }
        // `--insert-unphased` is itself a confirmation.
        if !std::mem::replace(&mut self.is_confirmed, true) && !wanted.insert_unphased {
            preview.confirm()?;
        }
        let mut bundles = self.bundles(&preview, &documents).await?;
        self.upload(&bundles).await?;
        if let [bundle] = &mut bundles[..]
            && is_one
        {
            deltas::add(client, bundle, &self.contents.uploads, arguments.deltas.count).await?;
            wanted.artifacts = std::mem::take(&mut bundle.artifacts);
        }
        let request = cli::RequestId { request_id: arguments.request.request_id.as_ref().map(|id| numbered(id, &wanted)) };
        let done =
            operation::commit(client, &wanted.into(), &request, arguments.known_failure).await?.map_err(operation::failure)?;
        if !is_one {
            apply::warn(&done.written);
            return Created::of(done);
        }
        done.print_notices(&preview.plan.notices);
        if !is_kept || !documents.is_empty() {
            apply::report(output, &done.written, false);
        } else if attempt == Attempt::First || output != Output::Table {
            apply::print_effects(output, &done.written, false);
        }
        let created = Created::of(done)?;
        print_next_step(client, &created, preview.plan.action(), arguments, attempt).await;
        Ok(created)
    }

    /// The planned or stored bundles of the plan's releases.
    async fn bundles(&mut self, Planned { plan, .. }: &Planned, documents: &[Document]) -> Outcome<Vec<Bundle>> {
        let mut planned = Vec::new();
        for document in documents {
            match &document.spec {
                Spec::Product(product) => self.target.scheme = product.scheme(),
                Spec::Bundle(bundle) => planned.push(bundle),
                _ => {} // The upload needs no other object.
            }
        }
        let mut bundles = Vec::new();
        for id in plan.boards.iter().map(|board| &board.bundle).chain(plan.boards.is_empty().then_some(&plan.bundle)) {
            bundles.push(match planned.iter().find(|bundle| bundle.id.as_str() == id) {
                Some(bundle) => (*bundle).clone(),
                None => lookup::get(self.client, &ObjectRef::Bundle(BundleId::new(id).map_err(anyhow::Error::new)?)).await?,
            });
        }
        Ok(bundles)
    }

    /// Signs the files of the bundles if asked to, and uploads or repairs them.
    async fn upload(&self, bundles: &[Bundle]) -> Outcome {
        let Self { client, arguments, target, contents, .. } = self;
        if let Sign { sign: Some(directory), signers } = &arguments.signing {
            let signer = Signer::open(&target.product, directory, signers)?;
            let typed = tidegate_planning::release::version(target.scheme, self.version)?;
            let stored = bundles.iter().find_map(|bundle| bundle.version.clone());
            let version = stored.filter(|stored| target.scheme.is_same(stored.as_str(), typed.as_str())).unwrap_or(typed);
            // The cluster has planned the bundles, and must not choose what is signed.
            if let Some(other) = bundles.iter().find(|bundle| bundle.product != target.product) {
                return Err(anyhow::anyhow!("the server returned a bundle of product {}", other.product).into());
            }
            let files = contents.artifacts.iter().map(|file| (file.size, file.sha256.clone())).collect();
            let wanted = sign::Wanted { version: &version, scheme: target.scheme, files, security_epoch: None, revert_to: None };
            sign::sign(client, &signer, bundles, &wanted).await?;
        }
        let digests =
            std::collections::BTreeSet::from_iter(bundles.iter().flat_map(|bundle| &bundle.artifacts).map(|file| &file.sha256));
        let files = contents.uploads.iter().filter(|file| digests.contains(&hex::encode(file.sha256)));
        let at_once = if bundles.len() > 1 { UPLOADS_IN_FLIGHT_MAX } else { 1 };
        stream::iter(files).map(|file| upload::upload(client, file)).buffered(at_once).try_collect().await
    }
}

/// The requests of one command need different IDs.
fn numbered(id: &str, wanted: &NewRelease) -> String {
    let first = wanted.artifacts.iter().flat_map(|file| file.boards()).next().filter(|_| wanted.per_board);
    first.map_or_else(|| id.to_owned(), |board| format!("{id}:{}", tidegate_model::board::id_part(board)))
}

impl Created {
    fn of(Planned { plan, .. }: Planned) -> Outcome<Self> {
        Ok(Self {
            release: ReleaseId::new(&plan.release).map_err(anyhow::Error::new)?,
            until: plan.last_stage.map_or(Until::Finished, |index| Until::Passed(index as usize)),
            selector: Selector::try_from(plan.selector.unwrap_or_default()).map_err(anyhow::Error::new)?,
            skipped: plan.notices.iter().filter(|notice| notice.code == BOARD_SKIPPED).count(),
            boards: plan.boards,
        })
    }

    /// Fails if a board was skipped, so that a pipeline notices.
    pub fn require_all_boards(&self) -> Outcome {
        match self.skipped {
            0 => Ok(()),
            count => Err(Failure::Refused(format!(
                "{BOARD_SKIPPED}: {} did not get this version; the others did",
                plural(count, "stopped board")
            ))),
        }
    }
}

/// The request that the flags stand for.
fn wanted(arguments: &Deploy, version: &str, target: &Target, contents: &Contents) -> Outcome<NewRelease> {
    let percent = |text: &str| flags::percent("--max-failure-percent", text.trim_end_matches(['%', ' ']));
    let max_unavailable = arguments.terms.max_unavailable.as_deref();
    Ok(NewRelease {
        cohort: arguments.cohort.is_some().then(|| target.cohort.clone()),
        selector: targets::selector(&arguments.targets, &target.product)?,
        stages: arguments.stages.clone(),
        bake: arguments.bake.as_deref().map(|bake| time::duration("--bake", bake)).transpose()?,
        max_failure_share: arguments.max_failure_percent.as_deref().map(percent).transpose()?,
        min_sample: arguments.min_sample,
        time_based: arguments.time_based,
        supersede: arguments.supersede,
        insert_unphased: arguments.terms.insert_unphased,
        draft: arguments.draft,
        id: flags::optional("--id", arguments.id.as_deref(), ReleaseId::new)?,
        auto_rollback: arguments.terms.auto_rollback,
        trust_anonymous_reports: arguments.terms.trust_anonymous_reports,
        no_rollback: arguments.terms.no_rollback.clone(),
        max_unavailable: flags::optional("--max-unavailable", max_unavailable, MaxUnavailable::parse)?,
        metrics: MetricLimit::parse_all(&arguments.terms.metric).map_err(Failure::flag("--metric"))?,
        notes: arguments.offer.notes.as_deref().map(notes).transpose()?.unwrap_or_default(),
        ask: arguments.offer.ask,
        deadline: arguments.offer.deadline.as_deref().map(|text| time::parse_instant("deadline", text)).transpose()?,
        replaces: arguments.offer.replaces.iter().cloned().collect(),
        ..NewRelease::new(target.product.clone(), version, contents.artifacts.clone())
    })
}

fn notes(flag: &str) -> Outcome<String> {
    let text =
        flag.strip_prefix('@').map_or_else(|| Ok(flag.to_owned()), |path| files::read(path.as_ref()).map(|file| file.text))?;
    Ok(text.trim().replace("\r\n", "\n"))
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

async fn print_next_step(client: &Client, created: &Created, action: DeployAction, arguments: &Deploy, attempt: Attempt) {
    let Created { release, selector, .. } = created;
    match action {
        DeployAction::Draft => note(format!("created a draft; to publish it: tidegate rollout publish {release}")),
        DeployAction::Keep if attempt == Attempt::AfterApproval => {
            note(rollout::reach_summary_for(client, release, selector).await)
        }
        DeployAction::Publish | DeployAction::Widen if !arguments.draft => {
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

/// Resolves `--product` and `--cohort`. The product may be new.
pub async fn target(client: &Client, product: Option<&str>, cohort: Option<&str>) -> Outcome<Target> {
    let cohort = flags::optional("--cohort", cohort, CohortId::new)?;
    let id = names::product(client, product).await?;
    let mut target = match lookup::find(client, &ObjectRef::Product(id.clone())).await? {
        None => Target::new_product(id, cohort),
        Some(product) => Target::existing(&product.body, cohort)
            .ok_or_else(|| Failure::usage(format!("--cohort: required, because product {id} has no default cohort")))?,
    };
    // A product that lists no protocols may be served over any of them.
    if target.protocols.is_empty() {
        target.protocols = Protocol::ALL.into();
    }
    Ok(target)
}

async fn similar_product(client: &Client, id: &ProductId) -> Option<String> {
    let products = lookup::list::<Product>(client, ObjectKind::Product, None).await.unwrap_or_default();
    let ids: Vec<&str> = products.iter().map(|product| product.id.as_str()).collect();
    suggestion(id.as_str(), &ids).map(|near| near.to_string())
}

/// Fails if the product is new.
pub async fn require_product(client: &Client, Target { product, is_new, .. }: &Target) -> Outcome {
    if !is_new {
        return Ok(());
    }
    let nearest = similar_product(client, product).await.map(|near| format!("did you mean {near}? ")).unwrap_or_default();
    Err(Failure::Refused(format!(
        "NOT_FOUND: --product: product {product} does not exist; {nearest}`tidegate deploy` creates it"
    )))
}
