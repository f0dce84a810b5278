//! electron-updater: one file per platform, identified by the file name.

use tidegate_model::{Digests, Invalid};

use super::digest;
use super::reader::{File, Reader, list, missing_field, text};
use crate::tree::Node;

pub(super) fn read(reader: &mut Reader<'_>, node: &Node) -> Result<(), Invalid> {
    let version = text(node, "version").ok_or_else(|| missing_field("version", "an electron-updater file"))?;
    let name = reader.name.rsplit(['/', '\\']).next().unwrap_or_default().to_ascii_lowercase();
    let stem = name.rsplit_once('.').map_or(name.as_str(), |(stem, _)| stem);
    let system = if stem.contains("-linux") {
        "linux"
    } else if stem.ends_with("-mac") {
        "macos"
    } else {
        "windows"
    };
    let mut artifacts = Vec::new();
    for file in list(node, "files") {
        let Some(url) = text(file, "url") else { continue };
        let lower = url.to_ascii_lowercase();
        // On macOS the updater installs only ZIP archives; disk images are for manual download.
        if system == "macos" && !lower.ends_with(".zip") {
            continue;
        }
        let is_arm = stem.ends_with("-arm64") || lower.contains("arm64");
        let processor = if is_arm { "aarch64" } else { "x86_64" };
        let sha512 = text(file, "sha512").and_then(|hash| digest::hex(hash, 64));
        if sha512.is_none() {
            reader.warn(file, format_args!("{url}: sha512 must be a SHA-512 in base64: the file is left out"));
            continue;
        }
        let digests = Digests { sha512, ..Digests::default() };
        let size = reader.size(file);
        reader.file(
            file,
            &mut artifacts,
            File { url, size, digests, platform: Some(format!("{system}-{processor}")), ..File::default() },
        );
    }
    if let Some(share) = text(node, "stagingPercentage") {
        reader.warn(node, format_args!("stagingPercentage {share} is not imported: set it with --stages, or in a policy"));
    }
    if let Some(minimum) = text(node, "minimumSystemVersion") {
        reader.warn(node, format_args!("minimumSystemVersion {minimum} is not imported: older systems are offered this version"));
    }
    reader.extend_version(version, text(node, "releaseNotes"), artifacts);
    Ok(())
}
