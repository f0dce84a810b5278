//! `release create`: plans, uploads and creates a release.

mod artifacts;
mod existing;
mod inputs;
pub mod order;
mod policy;
mod protocols;
pub mod targets;

use tidegate_client::{Client, Error, Run};
use tidegate_machine::settings::PROTOCOLS;
use tidegate_manifest::{print as manifest_print, suggestion};
use tidegate_model::{
    Artifact, Bundle, BundleState, Catalog, CohortId, Command, DefaultPolicy, Document, ObjectKind, ObjectRef, Product,
    ProductId, Protocol, ReleaseId, Selector, Spec, Transition, Verb, VersionText,
};
use tidegate_planning::release::{Plan, Target, plan, version};
use tidegate_planning::targeting::{self, Environment};
use tidegate_planning::wait::Until;
use tidegate_planning::{graph, reach};

use self::artifacts::Contents;
use self::policy::Choice;
use super::hosted::full_files;
use super::{apply, deltas, rollout, sign, upload};
use crate::cli::Output;
use crate::cli::release::{Release, ReleaseCreate};
use crate::cli::trust::Sign;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_text};
use crate::signer::Signer;
use crate::{confirm, flags, lookup, names, time};

/// Runs a release command.
pub async fn release(client: &Client, output: Output, command: &Release) -> Outcome {
    match command {
        Release::Create(arguments) => create(client, output, arguments, Caller::ReleaseCreate).await.map(drop),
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

/// What the flags ask for, and the state that it meets.
struct Request<'a> {
    arguments: &'a ReleaseCreate,
    caller: Caller,
    catalog: Catalog,
    config_version: u64,
    /// The cohort that gets the release.
    environment: Environment,
    /// The cohort that the targets are in now, and their selector there. They differ if that of the release is new.
    source: (CohortId, Selector),
    version: VersionText,
    contents: &'a Contents,
    /// The product, if it gains protocols.
    product: Option<Document>,
}

/// Creates the release, unless it exists with the same file. A failure changes no object, but an uploaded file is retained for a day.
pub async fn create(client: &Client, output: Output, arguments: &ReleaseCreate, caller: Caller) -> Outcome<Created> {
    let new_product =
        if caller != Caller::ReleaseCreate || arguments.new_product { NewProduct::IfMissing } else { NewProduct::Never };
    let find_target = || target(client, arguments.product.as_deref(), arguments.cohort.as_deref(), new_product);
    let mut target = find_target().await?;
    let inputs = inputs::find(&arguments.file, &arguments.number)?;
    target.protocols.extend(&arguments.protocols.enable);
    if arguments.protocols.enable.contains(&Protocol::Sparkle) {
        target.choose_scheme(&arguments.number);
    }
    let contents = artifacts::read(arguments, &inputs, &target.protocols)?;
    let selector = targets::selector(&arguments.targets, &target.product)?;
    let id = arguments.id.as_deref().map(ReleaseId::new).transpose().map_err(Failure::flag("--id"))?;
    let mut may_retry = true;
    loop {
        let (catalog, config_version) = lookup::catalog(client, &target.product).await?;
        let version = version(target.scheme, &arguments.number)?;
        let is_routed = caller != Caller::ReleaseCreate && arguments.cohort.is_none();
        let own = is_routed.then(|| targeting::environment(&catalog, &target, &selector, &version, time::now())).flatten();
        let environment =
            own.unwrap_or_else(|| Environment { target: target.clone(), selector: selector.clone(), new_objects: Vec::new() });
        let source = if environment.new_objects.is_empty() {
            (environment.target.cohort.clone(), environment.selector.clone())
        } else {
            (target.cohort.clone(), selector.clone())
        };
        let release = id.clone().map_or_else(|| environment.target.release_id(&version), Ok)?;
        let request = Request {
            arguments,
            caller,
            catalog,
            config_version,
            environment,
            source,
            version,
            contents: &contents,
            product: protocols::enable(client, &target, &arguments.protocols.enable, &inputs).await?,
        };
        let result = match request.catalog.releases().get(&release) {
            Some(stored) => existing::resume(client, output, &request, &stored.body).await,
            None => create_new(client, output, &request, release).await,
        };
        match result? {
            Attempt::Done(created) => return Ok(created),
            Attempt::Overtaken(failure) if !may_retry => return Err(failure),
            Attempt::Overtaken(_) => (target, may_retry) = (find_target().await?, false),
        }
    }
}

/// The result of planning against one state.
enum Attempt {
    Done(Created),
    /// A concurrent command has written the release or its policy.
    Overtaken(Failure),
}

async fn create_new(client: &Client, output: Output, request: &Request<'_>, release: ReleaseId) -> Outcome<Attempt> {
    let Request { arguments, environment: Environment { target, selector, .. }, .. } = request;
    if arguments.new_product && !target.is_new {
        return Err(Failure::Refused(format!("ALREADY_EXISTS: product {} already exists; omit --new-product", target.product)));
    }
    artifacts::warn_about_leftovers(&request.catalog, &request.version, &request.contents.artifacts);
    let options = order::Options {
        is_publishing: arguments.publish,
        supersede: arguments.supersede,
        insert: arguments.insert.insert_unphased,
    };
    let next = order::successor(&request.catalog, target, &request.version, options)?;
    let choice = if next.is_some() { Choice::Implicit } else { policy::choose(client, request).await? };
    let mut plan = plan_documents(request, release.clone(), &choice, next.as_ref())?;
    let created = Created { release: release.clone(), until: Until::Finished, selector: selector.clone() };
    targets::announce(client, request).await;
    let verb = Verb::Publish { supersede: arguments.supersede, insert_unphased: next.is_some() };
    let publish = arguments.publish.then(|| Command::Transition(Transition::new(release.clone(), verb)));
    if arguments.dry_run {
        client.submit(&[plan.create_command()], &client.request_id(), Run::Dry).await.map_err(flags::with_flag_names)?;
        if let Choice::Inherited(policy) = &choice {
            plan.documents.push(Document { spec: Spec::Policy(policy.of(release)), expected_version: None });
        }
        print_manifests(&plan.documents);
        note(match request.contents.uploads.first() {
            Some(_) => {
                "nothing was changed or uploaded; run this command without --dry-run to upload the file and create the release"
            }
            None => "nothing was changed; `tidegate apply -f` accepts this manifest",
        });
        return Ok(Attempt::Done(created));
    }
    if let Some(latest) = graph::constrained_latest(&request.catalog, target, time::now()) {
        order::require_supersede(latest, options, next.is_some())?;
    }
    for document in &mut plan.documents {
        if let Spec::Bundle(bundle) = &mut document.spec {
            request.upload(client, bundle).await?;
        }
    }
    if arguments.publish && next.is_none() {
        request.confirm(&release, &choice.policy())?;
    }
    let commands: Vec<Command> = [plan.create_command()].into_iter().chain(publish).collect();
    commit(client, output, request, &commands, created).await
}

fn plan_documents(request: &Request<'_>, release: ReleaseId, choice: &Choice, next: Option<&ReleaseId>) -> Outcome<Plan> {
    let Environment { target, new_objects, .. } = &request.environment;
    let mut plan = plan(target, &request.arguments.number, request.contents.artifacts.clone(), choice.own(), Some(release))?;
    for document in &mut plan.documents {
        match (&mut document.spec, next) {
            // Cohorts share a bundle, whatever the file is called this time.
            (Spec::Bundle(bundle), _) => {
                if let Some(stored) = request.catalog.bundles().get(&bundle.id) {
                    request.require_same_file(&stored.body)?;
                    bundle.clone_from(&stored.body);
                }
            }
            (Spec::Release(spec), Some(next)) => graph::insert_before(&request.catalog, next, spec),
            _ => {} // The other documents are final.
        }
    }
    plan.documents.splice(0..0, new_objects.iter().map(|spec| Document { spec: spec.clone(), expected_version: None }));
    if let Some(product) = &request.product {
        plan.documents.retain(|document| !matches!(document.spec, Spec::Product(_)));
        plan.documents.insert(0, product.clone());
    }
    Ok(plan)
}

impl Request<'_> {
    /// Fails unless an existing bundle has the requested file and can still be offered.
    fn require_same_file(&self, bundle: &Bundle) -> Outcome {
        let difference = |file: &Artifact| {
            let same = || full_files(bundle).filter(|own| own.sha256 == file.sha256 && own.size == file.size);
            let is_described = |own: &Artifact| {
                (file.platform.is_none() || own.target() == file.target())
                    && (file.signature.is_none() || own.signature.is_some())
            };
            match same().next() {
                None => Some("has other content".to_owned()),
                Some(_) if same().all(|own| own.url != file.url) => Some("has another URL".to_owned()),
                Some(_) => (!same().any(is_described)).then(|| format!("has another platform or no signature for {}", file.name)),
            }
        };
        let problem = match self.contents.artifacts.iter().find_map(difference) {
            _ if bundle.product != self.environment.target.product => format!("belongs to product {}", bundle.product),
            Some(problem) => problem,
            None if bundle.state == BundleState::Recalled => "was recalled".to_owned(),
            None => return Ok(()),
        };
        Err(Failure::Refused(format!(
            "ALREADY_EXISTS: bundle {} already exists and {problem}; nothing was changed. Use a new version",
            bundle.id
        )))
    }

    /// Signs the files if asked to, uploads or repairs them, and adds their deltas to a new bundle.
    async fn upload(&self, client: &Client, bundle: &mut Bundle) -> Outcome {
        let Sign { sign: directory, signers } = &self.arguments.signing;
        if let Some(directory) = directory {
            let signer = Signer::open(&bundle.product, directory, signers)?;
            let files = self.contents.artifacts.iter().map(|file| (file.size, file.sha256.clone())).collect();
            let wanted = sign::Wanted {
                version: &self.version,
                scheme: self.environment.target.scheme,
                files,
                security_epoch: None,
                revert_to: None,
            };
            sign::sign(client, &signer, std::slice::from_ref(bundle), &wanted).await?;
        } else if !signers.commands.is_empty() {
            return Err(Failure::usage("--signer: needs --sign DIR, for the product's root.json"));
        }
        for file in &self.contents.uploads {
            upload::upload(client, file).await?;
        }
        deltas::add(client, bundle, &self.contents.uploads, self.arguments.deltas.count).await
    }

    /// Prompts if these stages admit all devices at once.
    fn confirm(&self, release: &ReleaseId, policy: &DefaultPolicy) -> Outcome {
        if self.arguments.yes.yes || !policy.stages.first().is_some_and(reach::admits_all_at_once) {
            return Ok(());
        }
        confirm::ask(&format!(
            "{release} will be offered to all devices in cohort {} at once. Continue?",
            self.environment.target.cohort
        ))
    }
}

async fn commit(
    client: &Client,
    output: Output,
    request: &Request<'_>,
    commands: &[Command],
    created: Created,
) -> Outcome<Attempt> {
    let (arguments, release) = (request.arguments, &created.release);
    let written = match client.submit(commands, &request_id(client, &arguments.request)?, Run::Commit).await {
        Err(error) if is_overtaken(&error) && arguments.request.request_id.is_none() => {
            return Ok(Attempt::Overtaken(error.into()));
        }
        written => written.map_err(flags::with_flag_names)?,
    };
    apply::report(output, &written, false);
    if arguments.publish {
        note(rollout::reach_summary(client, release).await);
        rollout::ramp::warn_without_evidence(client, release).await;
        note(format!("watch it: tidegate rollout watch {release}"));
    } else if request.catalog.releases().get(release).is_none() {
        note(format!("created a draft; to publish it: tidegate rollout publish {release}"));
    }
    Ok(Attempt::Done(created))
}

fn is_overtaken(error: &Error) -> bool {
    matches!(error.code(), "ALREADY_EXISTS" | "CONFLICT")
}

fn print_manifests(documents: &[Document]) {
    print_text(&manifest_print::to_yaml(&documents.iter().map(manifest_print::document).collect::<Vec<_>>()));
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
    if target.protocols.is_empty() && cluster_version(client).await.is_ok_and(|version| version >= PROTOCOLS) {
        target.protocols = Protocol::ALL.into();
    }
    Ok(target)
}

/// The cluster version under which the next write applies.
async fn cluster_version(client: &Client) -> Outcome<u32> {
    let status = client.cluster_status().await?;
    // The first write raises a new cluster to the version that its nodes support.
    Ok(if status.config_version == 0 { status.supported_version } else { status.cluster_version })
}

async fn no_product(client: &Client, id: &ProductId) -> Failure {
    let products = lookup::list::<Product>(client, ObjectKind::Product, None).await.unwrap_or_default();
    let ids: Vec<&str> = products.iter().map(|product| product.id.as_str()).collect();
    let nearest = suggestion(id.as_str(), &ids).map(|near| format!("did you mean {near}? ")).unwrap_or_default();
    Failure::Refused(format!("NOT_FOUND: --product: product {id} does not exist; {nearest}--new-product creates it"))
}
