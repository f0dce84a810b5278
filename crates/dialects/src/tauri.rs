//! The updaters of Tauri and cargo-packager. The path has all parameters; the response is 204 or a JSON object.

use serde_json::json;
use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Protocol};

use crate::Offer;
use crate::usable;

/// Parses `{product}/{target}/{arch}/{current_version}`. The device key comes from an optional header.
///
/// # Errors
/// A part is over its limit.
pub fn parse_request([product, target, arch, version]: [String; 4], device: Option<&str>) -> Result<CheckRequest, BadRequest> {
    let attributes = vec![("arch".to_owned(), arch), ("platform".to_owned(), target)];
    CheckRequest { product, device: device.map(str::to_owned), version: Some(version), attributes, ..Default::default() }.finish()
}

/// The response body; `None` means 204.
///
/// The request does not say how the app was installed. So if files differ in their installer, the response has the form of a static
/// file, in which the client looks for `TARGET-ARCH-INSTALLER` and then for `TARGET-ARCH`.
#[must_use]
pub fn response(request: &CheckRequest, offer: &Offer<'_>) -> Option<String> {
    let [target, arch] = ["platform", "arch"].map(|name| request.attribute(name).unwrap_or_default());
    let device = Platform::parse(target);
    // An app with a custom target may run on any system.
    let is_certain = |file: &&Artifact| !device.is_custom() || file.target().is_custom() || file.target().os.is_none();
    let files: Vec<_> = usable(offer.artifacts(), Protocol::Tauri).filter(is_certain).collect();
    let default = if device.installer.is_some() { files.first().copied() } else { default_file(&files) };
    // cargo-packager requires a format that it knows in every entry, but installs only the default. Tauri ignores it.
    let format = format(default.or(files.first().copied())?.url.as_deref().unwrap_or_default());
    let entry = |file: &Artifact| json!({"url": file.url, "signature": file.signature, "format": format});
    let mut response = default.map_or_else(|| json!({}), entry);
    response["version"] = offer.semantic_version().into();
    response["notes"] = offer.notes().into();
    response["pub_date"] = offer.published_at().map(|at| at.to_string()).into();
    // In reverse, so that the best file of an installer wins.
    for (installer, file) in files.iter().rev().filter_map(|file| Some((file.target().installer?, file))) {
        response["platforms"][format!("{target}-{arch}-{installer}")] = entry(file);
    }
    if let Some((platforms, default)) = response.get_mut("platforms").zip(default) {
        platforms[format!("{target}-{arch}")] = entry(default);
        // The key of an app that sets its target itself.
        platforms[target] = entry(default);
    }
    Some(response.to_string())
}

/// The file for an app whose installer is unknown or has no file, of those that fit its platform. It is never a package, which an
/// AppImage would write over itself.
#[must_use]
pub fn default_file<'a>(files: &[&'a Artifact]) -> Option<&'a Artifact> {
    let rank = |file: &Artifact| match file.target().installer {
        None if file.platform.is_none() => Some(3),
        None => Some(0),
        Some("appimage" | "nsis" | "app") => Some(1),
        Some("msi") => Some(2),
        Some(_) => None,
    };
    files.iter().filter_map(|file| Some((rank(file)?, *file))).min_by_key(|(rank, _)| *rank).map(|(_, file)| file)
}

/// cargo-packager's name for the file format.
fn format(url: &str) -> &'static str {
    let name = url.split(['?', '#']).next().unwrap_or_default().to_ascii_lowercase();
    let name = name.trim_end_matches(".tar.gz").trim_end_matches(".zip");
    match name.rsplit('.').next().unwrap_or_default() {
        "appimage" => "appimage",
        "exe" | "nsis" => "nsis",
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
    use crate::artifact::testing::{artifact, built_for, offer};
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
    fn each_installer_has_its_key_and_a_package_is_never_the_default() {
        let files = [built_for("a.deb", "linux-x64-deb"), built_for("a.AppImage", "linux-x64-appimage")];
        let body = |target: &str, files: &[Artifact]| -> Option<serde_json::Value> {
            let request = parse_request(segments(&format!("app/{target}/x86_64/1.0.0")).unwrap(), None).unwrap();
            serde_json::from_str(&response(&request, &offer(files))?).ok()
        };
        let both = body("linux", &files).unwrap();
        assert_eq!(both["platforms"]["linux-x86_64-deb"]["url"], "https://dl.example/a.deb");
        assert_eq!([&both["url"], &both["platforms"]["linux-x86_64"]["url"]], ["https://dl.example/a.AppImage"; 2]);
        let package = body("linux", &files[..1]).unwrap();
        assert!(package["url"].is_null() && package["platforms"]["linux-x86_64"].is_null(), "{package}");
        assert_eq!(body("kiosk", &files), None);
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
