//! `import electron|tauri|nebraska|hawkbit`: what another updater has, as drafts and device records.

use std::collections::BTreeMap;

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::print as manifest_print;
use tidegate_manifest::updaters::{self, Found, FoundDevice, FoundVersion, Updater};
use tidegate_model::{Bundle, Command, Device, DeviceKey, Document, Object, ObjectRef, ReleaseId, Spec};

use super::apply::report;
use super::import::fits_one_entry;
use super::release::{NewProduct, place};
use crate::cli::Output;
use crate::cli_import::ImportFiles;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::{note, print_text};
use crate::release_plan::{Place, Plan, containers, plan};

/// Most device records of one entry.
const DEVICES_PER_ENTRY: usize = 2_000;

/// Runs one of these imports.
pub async fn import(client: &Client, output: Output, updater: &Updater, arguments: &ImportFiles) -> Outcome {
    let sources = files::sources(&arguments.files)?;
    let place = place(client, Some(&arguments.product), arguments.cohort.as_deref(), NewProduct::IfMissing).await?;
    let base_url = arguments.url.as_deref();
    let Found { versions, devices, warnings } = updaters::read(updater, &sources, base_url)?;
    for warning in warnings {
        note(format!("warning: {warning}"));
    }
    let mut drafts = Vec::new();
    let mut commands = Vec::new();
    for version in &versions {
        let Some(Plan { release, documents }) = new_release(client, &place, version).await? else { continue };
        // The product comes with the first one.
        let is_first = commands.is_empty();
        let documents =
            documents.into_iter().filter(|document| is_first || !matches!(document.spec, Spec::Product(_) | Spec::Cohort(_)));
        commands.push(Command::Apply(documents.collect()));
        drafts.push(release);
    }
    let records = changed_records(client, &place, devices).await?;
    if place.is_new && commands.is_empty() && !records.is_empty() {
        commands
            .push(Command::Apply(containers(&place).into_iter().map(|spec| Document { spec, expected_version: None }).collect()));
    }
    if arguments.dry_run {
        return show(&commands, &records);
    }
    if commands.is_empty() && records.is_empty() {
        note("nothing is new");
        return Ok(());
    }
    let id = request_id(client, &arguments.request)?;
    if !commands.is_empty() {
        report(output, &client.batch(&commands, &id, Run::Commit).await?, false);
    }
    write_devices(client, &records).await?;
    said(&drafts);
    Ok(())
}

/// The documents of a version that is not there yet.
async fn new_release(client: &Client, place: &Place, found: &FoundVersion) -> Outcome<Option<Plan>> {
    if found.artifacts.is_empty() {
        note(format!("{} has no file that devices could fetch and is left out", found.version));
        return Ok(None);
    }
    let mut plan = plan(place, &found.version, found.artifacts.clone(), None, None)?;
    if stored(client, &ObjectRef::Release(plan.release.clone())).await?.is_some() {
        note(format!("{} is there already", plan.release));
        return Ok(None);
    }
    for document in &mut plan.documents {
        if let Spec::Release(release) = &mut document.spec {
            release.notes.clone_from(&found.notes);
        }
        // Another cohort may use the bundle already. The cluster refuses the import if the imported fields differ.
        if let Spec::Bundle(bundle) = &mut document.spec
            && let Some(Object::Bundle(stored)) = stored(client, &ObjectRef::Bundle(bundle.id.clone())).await?
        {
            let Bundle { product, version, artifacts, .. } = bundle.clone();
            *bundle = Bundle { product, version, artifacts, ..stored.body.clone() };
            document.expected_version = Some(stored.version);
        }
    }
    Ok(Some(plan))
}

async fn stored(client: &Client, object: &ObjectRef) -> Outcome<Option<Object>> {
    match client.get(object, Consistency::Linearizable).await {
        Ok(read) => Ok(Some(read.value)),
        Err(error) if error.code() == "NOT_FOUND" => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The records that the import creates or changes. Each names the revision it was merged with, so a concurrent edit is not lost.
async fn changed_records(client: &Client, place: &Place, found: Vec<FoundDevice>) -> Outcome<Vec<Document>> {
    let objects = if place.is_new || found.is_empty() {
        Vec::new()
    } else {
        client.export(Some(&place.product), Consistency::Linearizable).await?.value
    };
    let records = objects.iter().filter_map(|object| match object {
        Object::Device(stored) => Some((&stored.body.key, stored)),
        _ => None, // Only devices are merged here.
    });
    let stored: BTreeMap<_, _> = records.collect();
    let mut merged: BTreeMap<DeviceKey, Device> = BTreeMap::new();
    for device in found {
        let before = merged.get(&device.key).or_else(|| stored.get(&device.key).map(|stored| &stored.body));
        let record = device.merged(&place.product, before);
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
        _ => None, // Nothing else was made here.
    });
    let manifests: Vec<_> = applied.flatten().chain(records).map(manifest_print::document).collect();
    print_text(&manifest_print::to_yaml(&manifests));
    note("nothing was changed; `tidegate apply -f` takes this as it is");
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
            Failure::Refused(format!("{error}\n  {written} of {} devices are in: import again to go on", records.len()))
        })?;
        written += part.len();
        note(format!("{written} of {} devices", records.len()));
    }
    Ok(())
}

fn said(drafts: &[ReleaseId]) {
    match drafts {
        [] => {}
        [draft] => note(format!("a draft, offered to nobody yet: tidegate rollout publish {draft}")),
        [.., newest] => {
            note(format!("{} drafts, offered to nobody yet; the last one: tidegate rollout publish {newest}", drafts.len()))
        }
    }
}
