//! electron-updater: one channel file per operating system, and on Linux per architecture.

use tidegate_model::Digests;
use tidegate_model::platform::{Platform, parameter};

use super::digest;
use super::reader::{File, Reader};
use crate::error::ManifestError;
use crate::input::{Input, byte_count};
use crate::served::file_name;

pub(super) fn read(reader: &mut Reader<'_>, root: Input<'_>) -> Result<(), ManifestError> {
    let version = root.text("version").ok_or_else(|| root.missing("version", "an electron-updater file"))?;
    let version = reader.version(None, version, root.text("releaseNotes"));
    let mut files: Vec<_> = root.list("files").into_iter().map(|file| (file.text("url").unwrap_or_default(), file)).collect();
    // `path` and `sha512` are the older form. Beside `files`, they repeat one of its entries.
    if files.is_empty() {
        files.extend(root.text("path").map(|path| (path, root)));
    } else if root.parsed("path", |path| files.iter().find(|(url, _)| *url == path)).is_some() {
        root.text("sha512");
    }
    let channel = channel_platform(root.source_name(), files.iter().map(|(url, _)| *url));
    for (url, file) in files {
        let parameters = [
            file.parsed("blockMapSize", byte_count).map(|size| (parameter::BLOCK_MAP_SIZE, size.to_string())),
            root.text("minimumSystemVersion").map(|version| (parameter::OS_MIN, version.to_owned())),
            (file.flag("isAdminRightsRequired") == Some(true)).then(|| (parameter::ADMIN, String::new())),
        ];
        let described = File {
            url,
            sha256: file.parsed("sha2", digest::hex::<32>),
            digests: Digests { sha512: file.parsed("sha512", digest::hex::<64>), ..Digests::default() },
            platform: file_platform(channel, url),
            parameters: parameters.into_iter().flatten().collect(),
            ..File::default()
        };
        reader.file(version, file, described);
    }
    if let Some(share) = root.text("stagingPercentage") {
        reader
            .warn(root, format_args!("stagingPercentage {share} is not imported: give the draft a policy before publishing it"));
    }
    Ok(())
}

/// The platform whose clients read a channel file. Its files decide if its name does not, as on standard input.
fn channel_platform<'u>(path: &str, mut urls: impl Iterator<Item = &'u str>) -> Platform<'static> {
    let named = Platform::of_file_name(path.rsplit(['/', '\\']).next().unwrap_or_default());
    let os = named.os.or_else(|| urls.find_map(|url| Platform::of_file_name(file_name(url)).os)).unwrap_or("windows");
    Platform { os: Some(os), ..named }
}

fn file_platform(channel: Platform<'static>, url: &str) -> Platform<'static> {
    let name = file_name(url);
    let named = Platform::of_file_name(name);
    // Outside Linux the client looks for these markers, and runs an unmarked file on any processor.
    let markers = [("arm64", "aarch64"), ("x64", "x86_64"), ("ia32", "i686")];
    let marked = markers.into_iter().find(|(marker, _)| url.contains(marker)).map(|(_, arch)| arch);
    let arch = match channel.os {
        Some("linux") => named.arch.or(channel.arch).or(Some("x86_64")),
        // Apple silicon falls back to the Intel build.
        Some("macos") => marked.filter(|arch| *arch == "aarch64"),
        _ => marked,
    };
    let installer = if name.to_ascii_lowercase().ends_with(".zip") { Some("zip") } else { named.installer };
    Platform { os: channel.os, arch, installer }
}
