//! hawkBit's management API. Targets become devices with their tokens; distribution sets become versions if their artifacts are
//! supplied.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};
use tidegate_model::{Artifact, DeviceKey, Digests, Invalid};

use super::digest;
use super::found::FoundDevice;
use super::reader::{File, Reader, list, missing_field, text};
use crate::tree::{Data, Node};

/// Data collected across pages.
#[derive(Default)]
pub(super) struct Parts {
    /// Distribution sets, each with the name of its input file.
    sets: Vec<(String, Node)>,
    /// For targets and for sets: the largest `total` of a page, and the IDs that were read.
    totals: BTreeMap<&'static str, (usize, BTreeSet<String>)>,
    /// Artifacts by the number of their module.
    artifacts: BTreeMap<String, Vec<Node>>,
}

pub(super) fn read(reader: &mut Reader<'_>, node: &Node, parts: &mut Parts) -> Result<(), Invalid> {
    let items = match &node.data {
        Data::List(items) => items.as_slice(),
        _ if node.get("content").is_some() => list(node, "content"),
        _ => std::slice::from_ref(node),
    };
    let total = text(node, "total").and_then(|total| total.parse().ok()).unwrap_or_default();
    for item in items {
        if let Some(id) = text(item, "controllerId") {
            parts.count("targets", total, id);
            device(reader, item, id);
        } else if item.get("modules").is_some() {
            parts.count("distribution sets", total, text(item, "id").unwrap_or_default());
            parts.sets.push((reader.name.to_owned(), item.clone()));
        } else if text(item, "providedFilename").is_some() {
            let own = item.get("_links").and_then(|links| links.get("self")).and_then(|own| text(own, "href"));
            let module = own.and_then(|href| href.split("/softwaremodules/").nth(1)?.split('/').next());
            parts.artifacts.entry(module.unwrap_or_default().to_owned()).or_default().push(item.clone());
        } else {
            return Err(missing_field("controllerId", "a hawkBit target, distribution set or artifact"));
        }
    }
    Ok(())
}

fn device(reader: &mut Reader<'_>, item: &Node, id: &str) {
    let key = match DeviceKey::new(id) {
        Ok(key) => key,
        Err(invalid) => return reader.warn(item, format_args!("{}: the target is left out", invalid.at("controllerId"))),
    };
    let hash = |token: &str| hex::encode(Sha256::digest(token));
    reader.found.devices.push(FoundDevice { key, token_sha256: text(item, "securityToken").map(hash) });
}

impl Parts {
    fn count(&mut self, kind: &'static str, total: usize, id: &str) {
        let (largest, ids) = self.totals.entry(kind).or_default();
        *largest = total.max(*largest);
        ids.insert(id.to_owned());
    }

    /// Joins distribution sets with their artifacts, and warns about missing pages.
    pub(super) fn join<'a>(&'a self, reader: &mut Reader<'a>) {
        for (kind, (total, ids)) in self.totals.iter().filter(|(_, (total, ids))| ids.len() < *total) {
            let advice = "import the other pages too (?limit=500&offset=N)";
            reader.found.warnings.push(format!("the input has {} of hawkBit's {total} {kind}: {advice}", ids.len()));
        }
        let mut hashes = BTreeMap::new();
        for (source, set) in &self.sets {
            reader.name = source;
            let version = text(set, "version").unwrap_or_default();
            if let Some(problem) = self.problem(reader, set) {
                let name = text(set, "name").unwrap_or_default();
                reader.warn(set, format_args!("distribution set {name} {version} is left out: {problem}"));
                continue;
            }
            let mut artifacts = Vec::new();
            for module in modules(set) {
                for file in &self.artifacts[module] {
                    artifact(reader, module, file, &mut hashes, &mut artifacts);
                }
            }
            reader.extend_version(version, text(set, "description"), artifacts).is_required =
                text(set, "requiredMigrationStep") == Some("true");
        }
    }

    /// Why a set must not become a release.
    fn problem(&self, reader: &Reader<'_>, set: &Node) -> Option<String> {
        let missing: Vec<&str> = modules(set).filter(|module| !self.artifacts.contains_key(*module)).collect();
        let Some(version) = text(set, "version") else { return Some("it has no version".to_owned()) };
        if text(set, "valid") == Some("false") || text(set, "deleted") == Some("true") {
            Some("it was invalidated or deleted in hawkBit".to_owned())
        } else if !missing.is_empty() {
            Some(format!("the input lacks the artifacts of software module {}", missing.join(", ")))
        } else {
            reader
                .found
                .versions
                .iter()
                .any(|known| known.version == version)
                .then(|| "an earlier set has this version".to_owned())
        }
    }
}

fn modules(set: &Node) -> impl Iterator<Item = &str> {
    list(set, "modules").iter().filter_map(|module| text(module, "id"))
}

/// Adds an artifact of a module. `hashes` has the SHA-1 of the first file of each name: another one needs a URL of its own.
fn artifact<'n>(
    reader: &mut Reader<'_>,
    module: &str,
    file: &'n Node,
    hashes: &mut BTreeMap<&'n str, Option<String>>,
    artifacts: &mut Vec<Artifact>,
) {
    let hash = |name: &str, bytes| file.get("hashes").and_then(|all| text(all, name)).and_then(|hash| digest::hex(hash, bytes));
    let digests = Digests { md5: hash("md5", 16), sha1: hash("sha1", 20), sha512: None };
    let name = text(file, "providedFilename").unwrap_or_default();
    let mut url = name.to_owned();
    if *hashes.entry(name).or_insert_with(|| digests.sha1.clone()) != digests.sha1 {
        url = format!("{module}/{name}");
        reader.found.warnings.push(format!("several files are named {name}: copy that of module {module} to {url} under --url"));
    }
    let size = reader.size(file);
    reader.file(file, artifacts, File { url: &url, size, sha256: hash("sha256", 32), digests, ..File::default() });
}
