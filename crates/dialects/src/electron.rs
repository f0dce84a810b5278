//! electron-updater: a YAML file that names one version. The client does not report its own version unless the app adds a header,
//! and an app that sets `channel` or `allowDowngrade` installs any version that differs from its own.

use serde_json::Value;
use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::{Artifact, Protocol};

use crate::Offer;
use crate::artifact::base64_of_hex;
use crate::select_artifact;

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
) -> Option<Result<CheckRequest, BadRequest>> {
    let name = file.strip_suffix(".yml").or_else(|| file.strip_suffix(".yaml")).filter(|name| !name.is_empty())?;
    let (platform, arch) = if let Some((_, arch)) = name.split_once("-linux") {
        ("linux", arch.trim_start_matches('-'))
    } else if name.ends_with("-mac") {
        ("mac", "")
    } else {
        ("windows", "")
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

/// The channel file for an offer, or one that means "no update".
#[must_use]
pub fn response(request: &CheckRequest, offer: Option<&Offer<'_>>) -> String {
    let Some((offer, artifact)) = offer.and_then(|offer| Some((offer, artifact(request, offer.artifacts())?))) else {
        return NO_UPDATE.to_owned();
    };
    // A JSON string is a YAML string, and a quoted version is not read as a number.
    let text = |text: &str| Value::from(text).to_string();
    let date = offer.published_at().map(|at| format!("releaseDate: {}\n", text(&at.to_string()))).unwrap_or_default();
    let notes = if offer.notes().is_empty() { String::new() } else { format!("releaseNotes: {}\n", text(offer.notes())) };
    let version = text(offer.version());
    let url = text(artifact.url.as_deref().unwrap_or_default());
    let sha512 = text(&base64_of_hex(artifact.digests.sha512.as_deref().unwrap_or_default()));
    let size = artifact.size;
    format!(
        "version: {version}\nfiles:\n  - url: {url}\n    sha512: {sha512}\n    size: {size}\npath: {url}\nsha512: {sha512}\n{date}{notes}"
    )
}

/// The file for this client's platform.
#[must_use]
pub fn artifact<'a>(request: &CheckRequest, artifacts: &'a [Artifact]) -> Option<&'a Artifact> {
    let attribute = |name: &str| request.attribute(name).unwrap_or_default();
    // On Linux, the name of the channel file has a suffix for every architecture except x86-64.
    let arch = match (attribute("platform"), attribute("arch")) {
        ("linux", "") => "x86_64",
        (_, arch) => arch,
    };
    select_artifact(artifacts, Protocol::Electron, attribute("platform"), arch)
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
            ("beta-linux.yml", "linux", None),
            ("latest-linux-arm64.yml", "linux", Some("arm64")),
            ("latest-mac.yml", "mac", None),
        ] {
            let request = parse_request(segments(&format!("app/stable/{file}")).unwrap(), None, None).unwrap().unwrap();
            assert_eq!((request.attribute("platform"), request.attribute("arch")), (Some(platform), arch), "{file}");
            assert_eq!(request.attribute("cohort"), Some("stable"));
        }
        assert!(parse_request(segments("app/stable/app.exe").unwrap(), None, None).is_none());
    }

    #[test]
    fn linux_without_a_suffix_is_x86_64() {
        let files =
            ["linux-aarch64", "linux-x86_64"].map(|own| Artifact { platform: Some(own.to_owned()), ..testing::artifact() });
        let request = |file: &str| parse_request(segments(&format!("app/stable/{file}")).unwrap(), None, None).unwrap().unwrap();
        assert_eq!(artifact(&request("latest-linux.yml"), &files), Some(&files[1]));
        assert_eq!(artifact(&request("latest-linux.yml"), &files[..1]), None);
        assert_eq!(artifact(&request("latest-linux-arm64.yml"), &files), Some(&files[0]));
    }

    #[test]
    fn the_channel_file_quotes_all_strings() {
        let sha512 = base64_of_hex(&"00ff".repeat(32));
        let expected = format!(
            "version: \"2.0.0\"\nfiles:\n  - url: \"https://dl.example/2.0.0/app.AppImage\"\n    sha512: \"{sha512}\"\n    size: 3\n\
             path: \"https://dl.example/2.0.0/app.AppImage\"\nsha512: \"{sha512}\"\nreleaseDate: \"2026-01-01T00:00:00Z\"\n\
             releaseNotes: \"Better.\\n\\\"Faster\\\"\"\n"
        );
        assert_eq!(response(&CheckRequest::default(), Some(&offer(&[testing::artifact()]))), expected);
        assert_eq!(response(&CheckRequest::default(), Some(&offer(&[]))), NO_UPDATE, "there is no file to download");
    }
}
