//! hawkBit's management API. Targets become devices with their tokens; distribution sets become versions if their artifacts are
//! supplied.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};
use tidegate_model::{DeviceKey, Digests, Invalid};

use super::digest;
use super::found::{FoundDevice, FoundVersion};
use super::reader::{File, Reader, integer, list, missing_field, text};
use crate::tree::{Data, Node};

/// Data collected across pages.
#[derive(Default)]
pub(super) struct Parts {
    sets: Vec<Node>,
    /// Artifacts by the number of their module.
    artifacts: BTreeMap<String, Vec<Node>>,
}

pub(super) fn read(reader: &mut Reader<'_>, node: &Node, parts: &mut Parts) -> Result<(), Invalid> {
    let items = match &node.data {
        Data::List(items) => items.as_slice(),
        _ if node.get("content").is_some() => list(node, "content"),
        _ => std::slice::from_ref(node),
    };
    for item in items {
        if let Some(id) = text(item, "controllerId") {
            device(reader, item, id);
        } else if item.get("modules").is_some() {
            parts.sets.push(item.clone());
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
    /// Joins distribution sets with their artifacts.
    pub(super) fn join(self, reader: &mut Reader<'_>) {
        for set in &self.sets {
            let Some(version) = text(set, "version") else { continue };
            let modules = list(set, "modules").iter().filter_map(|module| text(module, "id"));
            let files = modules.flat_map(|id| self.artifacts.get(id).into_iter().flatten());
            let mut artifacts = Vec::new();
            for file in files {
                let hash = |name: &str, bytes| {
                    file.get("hashes").and_then(|all| text(all, name)).and_then(|hash| digest::hex(hash, bytes))
                };
                let digests = Digests { md5: hash("md5", 16), sha1: hash("sha1", 20), sha512: None };
                let (url, size) = (text(file, "providedFilename").unwrap_or_default(), integer(file, "size"));
                reader.file(file, &mut artifacts, File { url, size, sha256: hash("sha256", 32), digests, ..File::default() });
            }
            if artifacts.is_empty() {
                let name = text(set, "name").unwrap_or_default();
                let advice = "give the artifacts of its modules as well, and their base URL with --url";
                reader.warn(set, format_args!("distribution set {name} {version} has no files here and is left out: {advice}"));
                continue;
            }
            let notes = text(set, "description").unwrap_or_default().to_owned();
            reader.found.versions.push(FoundVersion { version: version.to_owned(), notes, artifacts });
        }
    }
}
