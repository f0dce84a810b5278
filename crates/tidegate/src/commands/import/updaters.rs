//! `import electron|tauri|nebraska|hawkbit`: imports draft releases and device records.

use std::collections::BTreeMap;

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::print as manifest_print;
use tidegate_manifest::updaters::{self, Found, FoundDevice, FoundVersion, Updater};
use tidegate_model::{Bundle, Command, Device, DeviceKey, Document, ObjectRef, Release, ReleaseId, Spec, StoredBody as _};
use tidegate_planning::release::{Plan, Target, containers, plan};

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
    let target = target(client, Some(&arguments.product), arguments.cohort.as_deref(), NewProduct::IfMissing).await?;
    let base_url = arguments.url.as_deref();
    let Found { versions, devices, warnings } = updaters::read(updater, &sources, base_url)?;
    for warning in warnings {
        note(format!("warning: {warning}"));
    }
    let mut drafts = Vec::new();
    let mut commands = Vec::new();
    for version in &versions {
        let Some(Plan { release, documents }) = new_release(client, &target, version).await? else { continue };
        // Only the first release creates the product and cohort.
        let is_first = commands.is_empty();
        let documents =
            documents.into_iter().filter(|document| is_first || !matches!(document.spec, Spec::Product(_) | Spec::Cohort(_)));
        commands.push(Command::Apply(documents.collect()));
        drafts.push(release);
    }
    let records = changed_records(client, &target, devices).await?;
    if target.is_new && commands.is_empty() && !records.is_empty() {
        commands.push(Command::Apply(
            containers(&target).into_iter().map(|spec| Document { spec, expected_version: None }).collect(),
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

/// Plans a release, unless it exists or has no files.
async fn new_release(client: &Client, target: &Target, found: &FoundVersion) -> Outcome<Option<Plan>> {
    if found.artifacts.is_empty() {
        note(format!("skipped {}: it has no downloadable file", found.version));
        return Ok(None);
    }
    let mut plan = plan(target, &found.version, found.artifacts.clone(), None, None)?;
    if lookup::find::<Release>(client, &ObjectRef::Release(plan.release.clone())).await?.is_some() {
        note(format!("{} already exists", plan.release));
        return Ok(None);
    }
    for document in &mut plan.documents {
        if let Spec::Release(release) = &mut document.spec {
            release.notes.clone_from(&found.notes);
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

fn report_drafts(drafts: &[ReleaseId]) {
    match drafts {
        [] => {}
        [draft] => note(format!("created a draft; to publish it: tidegate rollout publish {draft}")),
        [.., newest] => {
            note(format!("created {} drafts; to publish the latest: tidegate rollout publish {newest}", drafts.len()))
        }
    }
}
