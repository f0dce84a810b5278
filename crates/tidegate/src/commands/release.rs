//! `release create`: plans, uploads and creates a release.

mod policy;

use std::collections::BTreeSet;

use tidegate_client::{Client, Error, Run};
use tidegate_machine::settings::PROTOCOLS;
use tidegate_manifest::{print as manifest_print, suggestion};
use tidegate_model::{
    Artifact, CohortId, Command, Digests, Document, ObjectKind, ObjectRef, Product, ProductId, Protocol, ReleaseId, Spec, Stage,
    Transition, Verb,
};
use tidegate_planning::reach;
use tidegate_planning::release::{Target, plan};

use self::policy::Choice;
use super::{apply, deltas, rollout, upload};
use crate::cli::Output;
use crate::cli::release::{Release, ReleaseCreate};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::local_file::LocalFile;
use crate::output::{note, print_text};
use crate::{confirm, flags, lookup, names};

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
}

/// A new release.
pub struct Created {
    /// Its ID.
    pub release: ReleaseId,
    /// The stages of its policy.
    pub stages: Vec<Stage>,
}

/// Creates the release. A failure changes no object, but an uploaded file is retained for a day.
pub async fn create(client: &Client, output: Output, arguments: &ReleaseCreate, caller: Caller) -> Outcome<Created> {
    let new_product = match caller {
        Caller::Deploy => NewProduct::IfMissing,
        Caller::ReleaseCreate if arguments.new_product => NewProduct::Only,
        Caller::ReleaseCreate => NewProduct::Never,
    };
    let target = target(client, arguments.product.as_deref(), arguments.cohort.as_deref(), new_product).await?;
    let (artifact, file) = artifact(arguments, &target.protocols)?;
    let choice = policy::choose(client, &target, arguments, caller).await?;
    let id = arguments.id.as_deref().map(ReleaseId::new).transpose().map_err(Failure::flag("--id"))?;
    let mut plan = plan(&target, &arguments.number, vec![artifact], choice.own(), id)?;
    let release = plan.release.clone();
    let stages = choice.stages();
    if arguments.dry_run {
        client.batch(&[plan.create_command()], &client.request_id(), Run::Dry).await.map_err(|error| refused(error, &release))?;
        if let Choice::Inherited(policy) = &choice {
            plan.documents.push(Document { spec: Spec::Policy(policy.of(release.clone())), expected_version: None });
        }
        let manifests: Vec<_> = plan.documents.iter().map(manifest_print::document).collect();
        print_text(&manifest_print::to_yaml(&manifests));
        note(match file {
            Some(_) => {
                "nothing was changed or uploaded; run this command without --dry-run to upload the file and create the release"
            }
            None => "nothing was changed; `tidegate apply -f` accepts this manifest",
        });
        return Ok(Created { release, stages });
    }
    if let Some(file) = file {
        upload::upload(client, &file).await?;
        for document in &mut plan.documents {
            if let Spec::Bundle(bundle) = &mut document.spec {
                deltas::add(client, bundle, &file, arguments.deltas.count).await?;
            }
        }
    }
    let mut commands = vec![plan.create_command()];
    if arguments.publish {
        if !arguments.yes.yes && stages.first().is_some_and(reach::admits_all_at_once) {
            confirm::ask(&format!("{release} will be offered to all devices in cohort {} at once. Continue?", target.cohort))?;
        }
        let verb = Verb::Publish { supersede: arguments.supersede, insert_unphased: false };
        commands.push(Command::Transition(Transition { release: release.clone(), expected_version: None, reason: None, verb }));
    }
    let id = request_id(client, &arguments.request)?;
    let written = client.batch(&commands, &id, Run::Commit).await.map_err(|error| refused(error, &release))?;
    apply::report(output, &written, false);
    if arguments.publish {
        note(rollout::reach_summary(client, &release).await);
        rollout::ramp::warn_without_evidence(client, &release).await;
        note(format!("watch it: tidegate rollout watch {release}"));
    } else {
        note(format!("created a draft; to publish it: tidegate rollout publish {release}"));
    }
    Ok(Created { release, stages })
}

/// Adds a hint if the release already exists.
fn refused(error: Error, release: &ReleaseId) -> Failure {
    let exists = error.code() == "ALREADY_EXISTS";
    let failure = Failure::from(flags::with_flag_names(error));
    if !exists {
        return failure;
    }
    Failure::Refused(format!("{failure}\n  nothing was changed; see the existing release: tidegate rollout status {release}"))
}

/// Whether the product may be new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewProduct {
    /// It must exist.
    Never,
    /// It is created if necessary.
    IfMissing,
    /// It must not exist.
    Only,
}

/// Resolves `--product` and `--cohort`.
pub async fn target(client: &Client, product: Option<&str>, cohort: Option<&str>, new_product: NewProduct) -> Outcome<Target> {
    let cohort = cohort.map(CohortId::new).transpose().map_err(Failure::flag("--cohort"))?;
    let id = names::product(client, product).await?;
    let mut target = match (lookup::find(client, &ObjectRef::Product(id.clone())).await?, new_product) {
        (None, NewProduct::Never) => return Err(no_product(client, &id).await),
        (None, _) => Target::new_product(id, cohort),
        (Some(_), NewProduct::Only) => {
            return Err(Failure::Refused(format!("ALREADY_EXISTS: product {id} already exists; omit --new-product")));
        }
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

/// The artifact that the flags describe, and the file to upload if the cluster will host it.
fn artifact(arguments: &ReleaseCreate, protocols: &BTreeSet<Protocol>) -> Outcome<(Artifact, Option<LocalFile>)> {
    let is_web = |url: &str| {
        let schemes = ["http://", "https://"];
        schemes.iter().any(|scheme| url.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme)))
    };
    if let Some(url) = arguments.url.as_ref().filter(|url| !is_web(url)) {
        return Err(Failure::usage(format!("--url: {url:?} must begin with http:// or https://")));
    }
    match (&arguments.file, &arguments.sha256, arguments.size, &arguments.url) {
        (Some(path), _, _, url) => {
            let file = LocalFile::read(path, protocols).map_err(|error| Failure::usage(format!("--file: {error:#}")))?;
            Ok((file.artifact(url.clone()), Some(file).filter(|_| url.is_none())))
        }
        (None, Some(sha256), Some(size), Some(url)) => {
            let sha256 = sha256.trim().to_ascii_lowercase();
            let sha256 = sha256.strip_prefix("sha256:").unwrap_or(&sha256).to_owned();
            let (digests, url) = (Digests::default(), Some(url.clone()));
            let name = name_of(url.as_deref().unwrap_or_default());
            Ok((Artifact { name, size, sha256, base_sha256: None, url, digests, signature: None, platform: None }, None))
        }
        _ => Err(Failure::usage("specify --file, or --url with --sha256 and --size")),
    }
}

/// The last path segment of a URL.
fn name_of(url: &str) -> String {
    let path = url.split(['?', '#']).next().unwrap_or_default();
    let (_, path) = path.split_once("://").unwrap_or(("", path));
    let name = path.split_once('/').map_or("", |(_, path)| path).rsplit('/').find(|part| !part.is_empty());
    name.unwrap_or("artifact").to_owned()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn an_artifact_is_named_after_its_url() {
        for (url, name) in [
            ("https://dl.example/thermo/1.3.0/thermo.bin?x=1#y", "thermo.bin"),
            ("https://dl.example/thermo/", "thermo"),
            ("https://dl.example", "artifact"),
        ] {
            assert_eq!(name_of(url), name, "{url}");
        }
    }
}
