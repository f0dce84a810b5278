//! The updaters of Tauri and cargo-packager. The path has all parameters; the response is 204 or a JSON object.

use serde_json::json;
use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::Protocol;

use crate::Offer;
use crate::select_artifact;

/// Parses `{product}/{target}/{arch}/{current_version}`. The device key comes from an optional header.
///
/// # Errors
/// A part is over its limit.
pub fn parse_request([product, target, arch, version]: [String; 4], device: Option<&str>) -> Result<CheckRequest, BadRequest> {
    let attributes = vec![("arch".to_owned(), arch), ("platform".to_owned(), target)];
    CheckRequest { product, device: device.map(str::to_owned), version: Some(version), attributes, ..Default::default() }.finish()
}

/// The response body; `None` means 204.
#[must_use]
pub fn response(request: &CheckRequest, offer: &Offer<'_>) -> Option<String> {
    let attribute = |name: &str| request.attribute(name).unwrap_or_default();
    let artifact = select_artifact(offer.artifacts(), Protocol::Tauri, attribute("platform"), attribute("arch"))?;
    let response = json!({
        "version": offer.version(),
        "notes": offer.notes(),
        "pub_date": offer.published_at().map(|at| at.to_string()),
        "url": artifact.url,
        "signature": artifact.signature,
        // Required by cargo-packager, ignored by Tauri.
        "format": format(artifact.url.as_deref().unwrap_or_default()),
    });
    Some(response.to_string())
}

/// cargo-packager's name for the file format.
fn format(url: &str) -> &'static str {
    let name = url.split(['?', '#']).next().unwrap_or_default().to_ascii_lowercase();
    let name = name.trim_end_matches(".tar.gz").trim_end_matches(".zip");
    match name.rsplit('.').next().unwrap_or_default() {
        "appimage" => "appimage",
        "exe" => "nsis",
        "msi" => "wix",
        "deb" => "deb",
        "dmg" => "dmg",
        _ => "app", // A bundle for macOS, mostly in an archive.
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::artifact::testing::{artifact, offer};
    use crate::segments;

    #[test]
    fn the_path_becomes_a_check_request() {
        let request = parse_request(segments("app/linux/x86_64/v1.0.0").unwrap(), Some("d1")).unwrap();
        assert_eq!(
            (request.product.as_str(), request.version.as_deref(), request.device.as_deref()),
            ("app", Some("v1.0.0"), Some("d1"))
        );
        assert_eq!((request.attribute("platform"), request.attribute("arch")), (Some("linux"), Some("x86_64")));
    }

    #[test]
    fn an_update_has_all_that_both_clients_read() {
        let response: serde_json::Value =
            serde_json::from_str(&response(&CheckRequest::default(), &offer(&[artifact()])).unwrap()).unwrap();
        let expected = json!({"version": "2.0.0", "notes": "Better.\n\"Faster\"", "pub_date": "2026-01-01T00:00:00Z",
            "url": "https://dl.example/2.0.0/app.AppImage", "signature": "dW50cnVzdGVk", "format": "appimage"});
        assert_eq!(response, expected);
    }

    #[test]
    fn each_platform_gets_its_own_file() {
        let file = |platform: &str| tidegate_model::Artifact {
            platform: Some(platform.to_owned()),
            url: Some(format!("https://dl.example/{platform}")),
            ..artifact()
        };
        let files = [artifact(), file("linux-x86_64"), file("darwin-aarch64")];
        let url = |path: &str, files: &[tidegate_model::Artifact]| {
            let request = parse_request(segments(path).unwrap(), None).unwrap();
            let response: serde_json::Value = serde_json::from_str(&response(&request, &offer(files))?).unwrap();
            Some(response["url"].as_str().unwrap().to_owned())
        };
        assert_eq!(url("app/darwin/aarch64/1.0.0", &files).as_deref(), Some("https://dl.example/darwin-aarch64"));
        assert_eq!(url("app/windows/x86_64/1.0.0", &files), artifact().url, "there is one for all");
        assert_eq!(url("app/windows/x86_64/1.0.0", &files[1..]), None);
    }

    #[test]
    fn without_a_signature_there_is_nothing_to_offer() {
        let unsigned = tidegate_model::Artifact { signature: None, ..artifact() };
        assert_eq!(response(&CheckRequest::default(), &offer(&[unsigned])), None);
        for (url, kind) in [("https://x/a.exe?x=.deb", "nsis"), ("a.msi.zip", "wix"), ("a.app.tar.gz", "app"), ("a.deb", "deb")] {
            assert_eq!(format(url), kind, "{url}");
        }
    }
}
