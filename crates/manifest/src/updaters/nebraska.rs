//! Nebraska: an application as its API shows it, with the package that each channel points to.

use tidegate_model::{Digests, Invalid};

use super::digest;
use super::reader::{File, Reader, list, missing_field, text};
use crate::tree::Node;

pub(super) fn read(reader: &mut Reader<'_>, node: &Node, wanted: &str) -> Result<(), Invalid> {
    let channels = list(node, "channels");
    if channels.is_empty() {
        return Err(missing_field("channels", "a Nebraska application"));
    }
    let named = channels.iter().filter(|channel| text(channel, "name").is_some_and(|name| name.eq_ignore_ascii_case(wanted)));
    let packages: Vec<&Node> = named.filter_map(|channel| channel.get("package").filter(|package| !package.is_null())).collect();
    if packages.is_empty() {
        let names: Vec<&str> = channels.iter().filter_map(|channel| text(channel, "name")).collect();
        return Err(Invalid::new(
            "channels",
            wanted,
            format!("must be a channel with a package; there are [{}]", names.join(", ")),
        ));
    }
    // One channel for each architecture, all of the same name.
    for package in packages {
        let Some(version) = text(package, "version") else { continue };
        let folder = text(package, "url").unwrap_or_default();
        let file = text(package, "filename").unwrap_or_default();
        let url = if folder.is_empty() || folder.ends_with('/') { format!("{folder}{file}") } else { format!("{folder}/{file}") };
        let digests = Digests { sha1: text(package, "hash").and_then(|hash| digest::hex(hash, 20)), ..Digests::default() };
        let action = package.get("flatcar_action");
        let sha256 = action.and_then(|action| text(action, "sha256")).and_then(|hash| digest::hex(hash, 32));
        let platform = match text(package, "arch") {
            Some("1" | "amd64") => Some("linux-x86_64".to_owned()),
            Some("2" | "aarch64") => Some("linux-aarch64".to_owned()),
            _ => None, // For all.
        };
        let mut artifacts = Vec::new();
        let size = reader.size(package);
        for extra in list(package, "extra_files") {
            reader.warn(extra, format_args!("extra file {} is not imported", text(extra, "name").unwrap_or_default()));
        }
        reader.file(package, &mut artifacts, File { url: &url, size, sha256, digests, platform, signature: None });
        reader.extend_version(version, text(package, "description"), artifacts);
    }
    Ok(())
}
