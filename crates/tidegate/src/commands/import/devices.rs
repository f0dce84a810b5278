//! Merges imported devices into their records, and writes them.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::updaters::{FoundDevice, INSTALLED_VERSION};
use tidegate_model::{Device, DeviceKey, Document, ObjectSpec as _, Spec, StoredBody as _};
use tidegate_planning::release::{Target, version};

use super::entries::fits_one_entry;
use crate::exit::{Failure, Outcome};
use crate::output::note;

const DEVICES_PER_ENTRY: usize = 2_000;

/// The records that the import creates or changes. Each names the revision it was merged with, so a concurrent edit is not lost.
pub async fn changed_records(client: &Client, target: &Target, found: Vec<FoundDevice>) -> Outcome<Vec<Document>> {
    let objects = if target.is_new || found.is_empty() {
        Vec::new()
    } else {
        client.export(Some(&target.product), Consistency::Linearizable).await?.value
    };
    let stored: BTreeMap<_, _> = objects.iter().filter_map(Device::of).map(|stored| (&stored.body.key, stored)).collect();
    let mut merged: BTreeMap<DeviceKey, Device> = BTreeMap::new();
    let installed: BTreeSet<_> = found.iter().filter(|device| device.has_installed).map(|device| device.key.clone()).collect();
    for mut device in found {
        device.installed_version = device.installed_version.map(|text| version(target.scheme, text.as_str()).unwrap_or(text));
        let before = merged.get(&device.key).or_else(|| stored.get(&device.key).map(|stored| &stored.body));
        let record = device.merged(&target.product, before);
        match record.validate().first() {
            Some(invalid) => note(format!("warning: target {} is left out: {invalid}", record.key)),
            None => drop(merged.insert(record.key.clone(), record)),
        }
    }
    let has_other_token = |record: &&Device| {
        stored
            .get(&record.key)
            .is_some_and(|stored| stored.body.token_sha256.is_some() && stored.body.token_sha256 != record.token_sha256)
    };
    warn_of("device tokens that the import replaces", merged.values().filter(has_other_token), "");
    let advice = "; hawkBit exports tokens only to users with the permission READ_TARGET_SECURITY_TOKEN";
    warn_of("targets without a device token", merged.values().filter(|record| record.token_sha256.is_none()), advice);
    let is_unknown = |record: &&Device| match record.attributes.get(INSTALLED_VERSION) {
        Some(text) => version(target.scheme, text).is_err(),
        None => installed.contains(&record.key),
    };
    let advice = "; they will install the latest release even if they run it. Import each set's \
                  /rest/v1/distributionsets/ID/installedTargets with --installed-version VERSION";
    warn_of("targets without a valid installed version", merged.values().filter(is_unknown), advice);
    let changed = merged.into_values().filter_map(|record| {
        let before = stored.get(&record.key);
        let expected_version = Some(before.map_or(0, |stored| stored.version));
        before.is_none_or(|stored| stored.body != record).then_some(Document { spec: Spec::Device(record), expected_version })
    });
    Ok(changed.collect())
}

/// Writes device records in as many log entries as they need.
pub async fn write_devices(client: &Client, records: &[Document]) -> Outcome {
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

fn warn_of<'d>(what: &str, mut records: impl Iterator<Item = &'d Device>, advice: &str) {
    if let Some(first) = records.next() {
        note(format!("warning: {what}: {} (first: {}){advice}", records.count() + 1, first.key));
    }
}
