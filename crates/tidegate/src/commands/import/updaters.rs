//! `import electron|tauri|nebraska|hawkbit`: imports draft releases and device records.

use std::collections::BTreeMap;

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::print as manifest_print;
use tidegate_manifest::updaters::{self, Found, FoundDevice, FoundVersion, Updater};
use tidegate_model::{
    Bundle, Command, Device, DeviceKey, Document, ObjectRef, Product, Protocol, Release, ReleaseId, Spec, StoredBody as _,
    VersionScheme,
};
use tidegate_planning::release::{Plan, Target, containers, plan, version};

use super::fits_one_entry;
use crate::cli::Output;
use crate::cli::import::ImportFiles;
use crate::commands::apply::report;
use crate::commands::release::{NewProduct, target};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_text};
use crate::{files, lookup};

const DEVICES_PER_ENTRY: usize = 2_000;

/// Runs one of these imports.
pub async fn import(client: &Client, output: Output, updater: &Updater, arguments: &ImportFiles) -> Outcome {
    let sources = files::sources(&arguments.files)?;
    let mut target = target(client, Some(&arguments.product), arguments.cohort.as_deref(), NewProduct::IfMissing).await?;
    let base_url = arguments.url.as_deref();
    let Found { versions, devices, warnings } = updaters::read(updater, &sources, base_url)?;
    for warning in warnings {
        note(format!("warning: {warning}"));
    }
    if target.is_new {
        target.scheme = scheme(&versions);
    }
    let mut plans = Vec::new();
    for version in &versions {
        match importable(&target, version) {
            Ok(plan) => plans.push((version, plan)),
            Err(problem) => note(format!("warning: skipped {}: {problem}", version.version)),
        }
    }
    if plans.is_empty() && devices.is_empty() {
        return Err(Failure::usage("nothing was imported: the input has no usable version or device"));
    }
    let mut drafts = Vec::new();
    let mut commands = Vec::new();
    for (version, plan) in plans {
        let Some(Plan { release, documents }) = new_release(client, plan, version).await? else { continue };
        let documents = documents.into_iter().filter(|document| !matches!(document.spec, Spec::Product(_) | Spec::Cohort(_)));
        commands.push(Command::Apply(documents.collect()));
        drafts.push((release, version.is_required));
    }
    let records = changed_records(client, &target, devices).await?;
    let protocol = updater.protocol();
    if target.is_new {
        commands.insert(0, create_product(&target, protocol));
    } else if lookup::find::<Product>(client, &ObjectRef::Product(target.product.clone()))
        .await?
        .is_some_and(|product| !product.body.protocols.contains(&protocol))
    {
        let (name, product) = (protocol.as_str(), &target.product);
        note(format!(
            "warning: add {name} to the `protocols` of product {product}: unless `protocols.all` is set, its clients get 404"
        ));
    }
    if arguments.dry_run {
        return show(&commands, &records);
    }
    if commands.is_empty() && records.is_empty() {
        note("nothing new to import");
        return Ok(());
    }
    let id = request_id(client, &arguments.request)?;
    if !commands.is_empty() {
        report(output, &client.batch(&commands, &id, Run::Commit).await?, false);
    }
    write_devices(client, &records).await?;
    report_drafts(&drafts);
    Ok(())
}

/// The version scheme of a new product: dotted numbers if that accepts more versions, such as `1.0.0.17`.
fn scheme(versions: &[FoundVersion]) -> VersionScheme {
    let accepted = |scheme| versions.iter().filter(|found| version(scheme, &found.version).is_ok()).count();
    if accepted(VersionScheme::Dotted) > accepted(VersionScheme::SemVer) { VersionScheme::Dotted } else { VersionScheme::SemVer }
}

/// The product and its cohort. The product lists `protocol`, unless the cluster is too old for that.
fn create_product(target: &Target, protocol: Protocol) -> Command {
    let documents = containers(target).into_iter().map(|mut spec| {
        if let Spec::Product(product) = &mut spec {
            product.protocols.extend(target.protocols.get(&protocol));
        }
        Document { spec, expected_version: None }
    });
    Command::Apply(documents.collect())
}

/// The plan of a version, or why it has none.
fn importable(target: &Target, found: &FoundVersion) -> Result<Plan, String> {
    if found.artifacts.is_empty() {
        return Err("it has no downloadable file".to_owned());
    }
    plan(target, &found.version, found.artifacts.clone(), None, None).map_err(|error| error.to_string())
}

/// Completes the plan of a release, unless the release exists.
async fn new_release(client: &Client, mut plan: Plan, found: &FoundVersion) -> Outcome<Option<Plan>> {
    if lookup::find::<Release>(client, &ObjectRef::Release(plan.release.clone())).await?.is_some() {
        note(format!("{} already exists", plan.release));
        return Ok(None);
    }
    for document in &mut plan.documents {
        if let Spec::Release(release) = &mut document.spec {
            release.notes.clone_from(&found.notes);
            release.required = found.is_required;
        }
        // Another cohort may use the bundle already. The cluster refuses the import if the imported fields differ.
        if let Spec::Bundle(bundle) = &mut document.spec
            && let Some(stored) = lookup::find::<Bundle>(client, &ObjectRef::Bundle(bundle.id.clone())).await?
        {
            let Bundle { product, version, artifacts, .. } = bundle.clone();
            *bundle = Bundle { product, version, artifacts, ..stored.body.clone() };
            document.expected_version = Some(stored.version);
        }
    }
    Ok(Some(plan))
}

/// The records that the import creates or changes. Each names the revision it was merged with, so a concurrent edit is not lost.
async fn changed_records(client: &Client, target: &Target, found: Vec<FoundDevice>) -> Outcome<Vec<Document>> {
    let objects = if target.is_new || found.is_empty() {
        Vec::new()
    } else {
        client.export(Some(&target.product), Consistency::Linearizable).await?.value
    };
    let stored: BTreeMap<_, _> = objects.iter().filter_map(Device::of).map(|stored| (&stored.body.key, stored)).collect();
    let mut merged: BTreeMap<DeviceKey, Device> = BTreeMap::new();
    for device in found {
        let before = merged.get(&device.key).or_else(|| stored.get(&device.key).map(|stored| &stored.body));
        let record = device.merged(&target.product, before);
        merged.insert(record.key.clone(), record);
    }
    let has_other_token = |record: &&Device| {
        stored
            .get(&record.key)
            .is_some_and(|stored| stored.body.token_sha256.is_some() && stored.body.token_sha256 != record.token_sha256)
    };
    let mut replaced = merged.values().filter(has_other_token);
    if let Some(first) = replaced.next() {
        note(format!("warning: device tokens that the import replaces: {} (first: {})", replaced.count() + 1, first.key));
    }
    let changed = merged.into_values().filter_map(|record| {
        let before = stored.get(&record.key);
        let expected_version = Some(before.map_or(0, |stored| stored.version));
        before.is_none_or(|stored| stored.body != record).then_some(Document { spec: Spec::Device(record), expected_version })
    });
    Ok(changed.collect())
}

fn show(commands: &[Command], records: &[Document]) -> Outcome {
    let applied = commands.iter().filter_map(|command| match command {
        Command::Apply(documents) => Some(documents),
        _ => None, // This import only applies documents.
    });
    let manifests: Vec<_> = applied.flatten().chain(records).map(manifest_print::document).collect();
    print_text(&manifest_print::to_yaml(&manifests));
    note("nothing was changed; `tidegate apply -f` accepts this manifest");
    Ok(())
}

/// Writes device records in as many log entries as they need.
async fn write_devices(client: &Client, records: &[Document]) -> Outcome {
    let mut written = 0;
    while written < records.len() {
        let rest = &records[written..];
        // Merged records carry their attributes and tags, so their size varies.
        let mut part = &rest[..rest.len().min(DEVICES_PER_ENTRY)];
        while part.len() > 1 && !fits_one_entry(part) {
            part = &part[..part.len() / 2];
        }
        client.apply(part, &client.request_id(), Run::Commit).await.map_err(|error| {
            Failure::Refused(format!(
                "{error}\n  {written} of {} devices were imported; run the import again to resume",
                records.len()
            ))
        })?;
        written += part.len();
        note(format!("{written} of {} devices", records.len()));
    }
    Ok(())
}

fn report_drafts(drafts: &[(ReleaseId, bool)]) {
    for (step, _) in drafts.iter().filter(|(_, is_required)| *is_required) {
        note(format!("{step} is a required step: publish and complete it before any later version, or devices skip it"));
    }
    match drafts {
        [] => {}
        [(draft, _)] => note(format!("created a draft; to publish it: tidegate rollout publish {draft}")),
        [.., (newest, _)] => {
            note(format!("created {} drafts; to publish the latest: tidegate rollout publish {newest}", drafts.len()))
        }
    }
}
