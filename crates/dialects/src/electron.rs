//! electron-updater: a YAML file that names one version. The client does not report its own version unless the app adds a header,
//! and an app that sets `channel` or `allowDowngrade` installs any version that differs from its own.

use serde_json::Value;
use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::platform::{Platform, parameter};
use tidegate_model::{Artifact, PAYLOADS, Protocol};

use crate::Offer;
use crate::artifact::base64_of_hex;
use crate::usable;

/// The client reports 404 and an empty body as errors. It tests the staging percentage before it compares versions, so this file
/// raises `update-not-available` even if downgrades are allowed.
const NO_UPDATE: &str = "version: \"0.0.0\"\nfiles: []\nstagingPercentage: 0\n";

/// Reads `{product}/{cohort}/latest.yml`, `latest-linux.yml`, `latest-linux-arm64.yml`, `latest-mac.yml` or the same of another
/// channel; `None` if the last part is no such file.
///
/// # Errors
/// A part is over its limit.
pub fn parse_request(
    [product, cohort, file]: [String; 3],
    device: Option<&str>,
    version: Option<&str>,
    arch: Option<&str>,
) -> Option<Result<CheckRequest, BadRequest>> {
    let name = file.strip_suffix(".yml").or_else(|| file.strip_suffix(".yaml")).filter(|name| !name.is_empty())?;
    let (platform, arch) = if let Some((_, arch)) = name.split_once("-linux") {
        // The name has a suffix for every architecture except x86-64.
        ("linux", arch.strip_prefix('-').unwrap_or("x64"))
    } else if name.ends_with("-mac") {
        ("mac", arch.unwrap_or_default())
    } else {
        ("windows", arch.unwrap_or_default())
    };
    let mut attributes = vec![("cohort".to_owned(), cohort), ("platform".to_owned(), platform.to_owned())];
    attributes.extend((!arch.is_empty()).then(|| ("arch".to_owned(), arch.to_owned())));
    Some(
        CheckRequest {
            product,
            device: device.map(str::to_owned),
            version: version.map(str::to_owned),
            attributes,
            ..Default::default()
        }
        .finish(),
    )
}

/// The channel of a file such as `beta-mac.yml`; `None` for `latest`, which is that of an app that sets none.
#[must_use]
pub fn channel(file: &str) -> Option<&str> {
    let name = file.rsplit_once('.').map_or(file, |(name, _)| name);
    let name = name.split_once("-linux").map_or(name.strip_suffix("-mac").unwrap_or(name), |(name, _)| name);
    Some(name).filter(|name| *name != "latest")
}

/// The channel file for an offer, or one that means "no update".
#[must_use]
pub fn response(offer: Option<&Offer<'_>>) -> String {
    let files = offer.map(|offer| listed(offer.artifacts())).unwrap_or_default();
    let Some((offer, first)) = offer.zip(files.first()) else { return NO_UPDATE.to_owned() };
    // A JSON string is a YAML string, and a quoted version is not read as a number.
    let text = |text: &str| Value::from(text).to_string();
    let sha512 = |file: &Artifact| text(&base64_of_hex(file.digests.sha512.as_deref().unwrap_or_default()));
    let mut lines = vec![format!("version: {}", text(&offer.semantic_version())), "files:".to_owned()];
    for file in &files {
        lines.push(format!("  - url: {}\n    sha512: {}", text(&url(file)), sha512(file)));
        lines.extend((file.size > 0).then(|| format!("    size: {}", file.size)));
        let block_map_size = file.parameter(parameter::BLOCK_MAP_SIZE).and_then(|size| size.parse::<u64>().ok());
        lines.extend(block_map_size.map(|size| format!("    blockMapSize: {size}")));
        lines.extend(file.parameter(parameter::ADMIN).map(|_| "    isAdminRightsRequired: true".to_owned()));
    }
    lines.push(format!("path: {}\nsha512: {}", text(&url(first)), sha512(first)));
    lines.extend(first.parameter(parameter::OS_MIN).map(|version| format!("minimumSystemVersion: {}", text(version))));
    lines.extend(offer.published_at().map(|at| format!("releaseDate: {}", text(&at.to_string()))));
    lines.extend((!offer.notes().is_empty()).then(|| format!("releaseNotes: {}", text(offer.notes()))));
    lines.join("\n") + "\n"
}

/// The files that the client chooses among, of those that fit its platform. It takes the first of its extension unless another has
/// its architecture in the URL, so files that only some architectures can run come last.
#[must_use]
pub fn listed(fitting: &[Artifact]) -> Vec<&Artifact> {
    let mut files: Vec<_> = usable(fitting, Protocol::Electron).collect();
    files.sort_by_key(|file| (file.platform.is_none(), arch_marker(file.target()).is_some()));
    files
}

/// What the client looks for in a URL, on systems where one channel file serves all architectures.
fn arch_marker(target: Platform<'_>) -> Option<&'static str> {
    match target.arch.filter(|_| target.os != Some("linux"))? {
        "aarch64" => Some("arm64"),
        "i686" => Some("ia32"),
        _ => None,
    }
}

/// A hosted file whose name lacks its architecture gets it as a directory, which downloads ignore.
fn url(file: &Artifact) -> String {
    let (url, directory) = (file.url.as_deref().unwrap_or_default(), format!("{PAYLOADS}{}/", file.sha256));
    match arch_marker(file.target()).filter(|marker| !file.file_name().contains(marker)) {
        Some(marker) => url.replacen(&directory, &format!("{directory}{marker}/"), 1),
        None => url.to_owned(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::artifact::testing::{self, offer};
    use crate::segments;

    #[test]
    fn the_file_name_selects_the_platform() {
        for (file, platform, arch) in [
            ("latest.yml", "windows", None),
            ("beta-linux.yml", "linux", Some("x64")),
            ("latest-linux-arm64.yml", "linux", Some("arm64")),
            ("latest-mac.yml", "mac", None),
        ] {
            let request = parse_request(segments(&format!("app/stable/{file}")).unwrap(), None, None, None).unwrap().unwrap();
            assert_eq!((request.attribute("platform"), request.attribute("arch")), (Some(platform), arch), "{file}");
            assert_eq!(request.attribute("cohort"), Some("stable"));
        }
        assert!(parse_request(segments("app/stable/app.exe").unwrap(), None, None, None).is_none());
    }

    #[test]
    fn all_files_are_listed_so_that_the_client_picks_its_own() {
        let mut arm = testing::built_for("a.exe", "windows-arm64;block_map_size=7;admin");
        arm.url = Some(format!("https://u.example{PAYLOADS}{}/a.exe", arm.sha256));
        let files = [arm, testing::built_for("b.exe.blockmap", "win"), testing::built_for("b.exe", "win-x64;os_min=10.0.1")];
        let file = response(Some(&offer(&files)));
        let urls: Vec<_> = file.lines().filter(|line| line.contains("- url")).collect();
        assert!(matches!(urls[..], [intel, arm] if intel.ends_with("/b.exe\"") && arm.ends_with("/arm64/a.exe\"")), "{file}");
        assert!(file.contains("    blockMapSize: 7\n    isAdminRightsRequired: true\npath:"), "{file}");
        assert!(file.contains("\nminimumSystemVersion: \"10.0.1\"\n"), "{file}");
    }

    #[test]
    fn the_channel_file_quotes_all_strings() {
        let sha512 = base64_of_hex(&"00ff".repeat(32));
        let expected = format!(
            "version: \"2.0.0\"\nfiles:\n  - url: \"https://dl.example/2.0.0/app.AppImage\"\n    sha512: \"{sha512}\"\n    size: 3\n\
             path: \"https://dl.example/2.0.0/app.AppImage\"\nsha512: \"{sha512}\"\nreleaseDate: \"2026-01-01T00:00:00Z\"\n\
             releaseNotes: \"Better.\\n\\\"Faster\\\"\"\n"
        );
        assert_eq!(response(Some(&offer(&[testing::artifact()]))), expected);
        assert_eq!(response(Some(&offer(&[]))), NO_UPDATE, "there is no file to download");
    }
}
