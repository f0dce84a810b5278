//! hawkBit's management API. Targets become devices with their tokens; distribution sets become versions if their artifacts are
//! supplied.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};
use tidegate_check::path_segment;
use tidegate_model::platform::parameter;
use tidegate_model::{DeviceKey, Digests, VersionText};

use super::digest;
use super::found::FoundDevice;
use super::reader::{File, Reader, VersionIndex};
use crate::error::ManifestError;
use crate::input::{Input, byte_count};

/// Data collected across pages.
#[derive(Default)]
pub(super) struct Parts<'p> {
    sets: Vec<Input<'p>>,
    /// For targets and for sets: the largest `total` of a page, and the IDs that were read.
    totals: BTreeMap<&'static str, (u64, BTreeSet<&'p str>)>,
    /// Artifacts by the ID of their module.
    artifacts: BTreeMap<&'p str, Vec<Input<'p>>>,
    /// The SHA-1 of the first file of each name. Another file of that name needs a URL of its own.
    hashes: BTreeMap<&'p str, Option<String>>,
}

impl<'p> Parts<'p> {
    pub(super) fn read(&mut self, reader: &mut Reader<'_>, root: Input<'p>) -> Result<(), ManifestError> {
        let (mut count, mut unknown) = (0, Vec::new());
        for page in root.items() {
            let total = page.parsed("total", byte_count).unwrap_or_default();
            // The `size` of a page only counts its content.
            let content = page.get("content").inspect(|_| page.get("size").into_iter().for_each(Input::consume));
            for item in content.unwrap_or(page).items() {
                count += 1;
                unknown.extend(self.item(reader, item, total).err());
            }
        }
        if count > 0 && unknown.len() == count {
            return Err(unknown.swap_remove(0));
        }
        reader.found.warnings.extend(unknown.iter().map(|error| format!("{error}: the item is left out")));
        Ok(())
    }

    fn item(&mut self, reader: &mut Reader<'_>, item: Input<'p>, total: u64) -> Result<(), ManifestError> {
        let links = item.get("_links").inspect(|links| links.consume());
        if let Some(id) = item.text("controllerId") {
            self.count("targets", total, id);
            device(reader, item, id);
        } else if item.get("modules").is_some() {
            match item.text("id").map(|id| self.count("distribution sets", total, id)) {
                Some(false) => item.consume(),
                Some(true) | None => self.sets.push(item),
            }
        } else if item.text("providedFilename").is_some() {
            let module =
                links.and_then(|links| links.get("self")?.text("href")?.split("/softwaremodules/").nth(1)?.split('/').next());
            self.artifacts.entry(module.unwrap_or("(no _links.self)")).or_default().push(item);
        } else {
            return Err(item.missing("controllerId", "a hawkBit target, distribution set or artifact"));
        }
        Ok(())
    }

    /// Returns whether the ID is new; pages may overlap.
    fn count(&mut self, kind: &'static str, total: u64, id: &'p str) -> bool {
        let (largest, ids) = self.totals.entry(kind).or_default();
        *largest = total.max(*largest);
        ids.insert(id)
    }

    /// Joins distribution sets with their artifacts, and warns about missing pages.
    pub(super) fn join(mut self, reader: &mut Reader<'_>) {
        for (kind, (total, ids)) in self.totals.iter().filter(|(_, (total, ids))| (ids.len() as u64) < *total) {
            let advice = "import the other pages too (?limit=500&offset=N)";
            reader.found.warnings.push(format!("the input has {} of hawkBit's {total} {kind}: {advice}", ids.len()));
        }
        let mut used = BTreeSet::new();
        for set in std::mem::take(&mut self.sets) {
            match self.set(reader, set) {
                Ok(()) => used.extend(set.list("modules").into_iter().map(module_id)),
                Err(why) => {
                    let [name, version] = ["name", "version"].map(|field| set.text(field).unwrap_or_default());
                    reader.skip(set, format_args!("distribution set {name} {version}"), why);
                }
            }
        }
        for (module, files) in self.artifacts.iter().filter(|(module, _)| !used.contains(*module)) {
            files.iter().for_each(|file| file.consume());
            reader.skip(files[0], format_args!("software module {module}"), "no usable distribution set in the input has it");
        }
    }

    /// Imports a set with all its files or not at all, because a device installs them together.
    fn set(&mut self, reader: &mut Reader<'_>, set: Input<'p>) -> Result<(), String> {
        let version = set.text("version").ok_or("it has no version")?;
        if set.flag("valid") == Some(false) || set.flag("deleted") == Some(true) {
            return Err("it was invalidated or deleted in hawkBit".to_owned());
        }
        if set.flag("complete") == Some(false) {
            return Err("it is incomplete in hawkBit".to_owned());
        }
        let modules = set.list("modules");
        let missing: Vec<&str> = modules.iter().copied().map(module_id).filter(|id| !self.artifacts.contains_key(id)).collect();
        if !missing.is_empty() {
            return Err(format!("the input lacks the artifacts of software module {}", missing.join(", ")));
        }
        let known = reader.version(None, version, None);
        if !reader.found.versions[known.0].artifacts.is_empty() {
            return Err("an earlier set has this version; import it with another --product or --cohort".to_owned());
        }
        let version = reader.version(None, version, set.text("description"));
        if !modules.into_iter().all(|module| self.module(reader, version, module)) {
            reader.found.versions[version.0].artifacts.clear();
            return Err("one of its files cannot be imported".to_owned());
        }
        reader.found.versions[version.0].is_required = set.flag("requiredMigrationStep") == Some(true);
        Ok(())
    }

    /// Returns whether all its files were added.
    fn module(&mut self, reader: &mut Reader<'_>, version: VersionIndex, module: Input<'p>) -> bool {
        // hawkBit sends these two types to devices under their legacy names.
        let part = module.text("type").map(|kind| match kind {
            "application" => "bApp",
            "runtime" => "jvm",
            other => other,
        });
        let fields = [
            (parameter::PART, part),
            (parameter::MODULE, module.text("name")),
            (parameter::MODULE_VERSION, module.text("version")),
        ];
        let id = module_id(module);
        self.artifacts[id].iter().all(|file| {
            let hashes = file.get("hashes").unwrap_or(*file);
            let (md5, sha1) = (hashes.parsed("md5", digest::hex::<16>), hashes.parsed("sha1", digest::hex::<20>));
            let name = file.text("providedFilename").unwrap_or_default();
            let mut url = path_segment(name).into_owned();
            if *self.hashes.entry(name).or_insert_with(|| sha1.clone()) != sha1 {
                url = format!("{id}/{url}");
                reader.warn(*file, format_args!("several files are named {name}: copy that of module {id} to {url} under --url"));
            }
            let described = File {
                url: &url,
                name: Some(name),
                sha256: hashes.parsed("sha256", digest::hex::<32>),
                digests: Digests { md5, sha1, sha512: None },
                parameters: fields.iter().filter_map(|(name, value)| Some((*name, (*value)?.to_owned()))).collect(),
                ..File::default()
            };
            reader.file(version, *file, described)
        })
    }
}

fn module_id(module: Input<'_>) -> &str {
    module.text("id").map_or("(no id)", |id| id.trim_end_matches(".0"))
}

fn device(reader: &mut Reader<'_>, target: Input<'_>, id: &str) {
    let key = match DeviceKey::new(id) {
        Ok(key) => key,
        Err(invalid) => return reader.skip(target, "the target", invalid.at("controllerId")),
    };
    let installed = target.get("installedDS");
    let installed_version =
        installed.and_then(|set| set.parsed("version", |text| VersionText::new(text).ok()).inspect(|_| set.consume()));
    reader.found.devices.push(FoundDevice {
        key,
        token_sha256: target.text("securityToken").map(|token| hex::encode(Sha256::digest(token))),
        target_type: target.text("targetTypeName").map(str::to_owned),
        installed_version,
        has_installed: target.parsed("updateStatus", |status| (status == "in_sync").then_some(())).is_some()
            || target.get("installedAt").is_some(),
    });
}
