//! Files as the updaters' own tools write them, shortened.

#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_model::Artifact;

use super::*;

fn source(name: &str, text: &str) -> Source {
    Source { name: name.to_owned(), text: text.to_owned() }
}

fn found(updater: &Updater, sources: &[Source], base_url: Option<&str>) -> Found {
    read(updater, sources, base_url).unwrap()
}

fn shown(found: &Found) -> Vec<String> {
    let file = |artifact: &Artifact| {
        format!("{} {} {}", artifact.platform.as_deref().unwrap_or("-"), artifact.size, artifact.url.as_deref().unwrap_or("-"))
    };
    let versions = found.versions.iter();
    versions.flat_map(|version| std::iter::once(version.version.clone()).chain(version.artifacts.iter().map(file))).collect()
}

#[test]
fn the_files_of_electron_updater_become_one_version() {
    let sha512 = "A".repeat(86) + "==";
    let linux = format!(
        "version: 1.2.0\nfiles:\n  - url: App-1.2.0.AppImage\n    sha512: {sha512}\n    size: 7\n    blockMapSize: 1\npath: App-1.2.0.AppImage\n\
         sha512: {sha512}\nreleaseDate: '2026-01-01T00:00:00.000Z'\nstagingPercentage: 10\n"
    );
    let mac = format!(
        "version: 1.2.0\nfiles:\n  - url: App-1.2.0-arm64-mac.zip\n    sha512: {sha512}\n    size: 8\n  - url: App-1.2.0.dmg\n    sha512: {sha512}\n    \
         size: 9\n"
    );
    let files = [source("dist/latest-linux.yml", &linux), source("latest-mac.yml", &mac)];
    let found = found(&Updater::Electron, &files, Some("https://dl.example/app/"));
    assert_eq!(
        shown(&found),
        [
            "1.2.0",
            "linux-x86_64-appimage;block_map_size=1 7 https://dl.example/app/App-1.2.0.AppImage",
            "macos-aarch64-zip 8 https://dl.example/app/App-1.2.0-arm64-mac.zip",
            "macos-any-dmg 9 https://dl.example/app/App-1.2.0.dmg"
        ]
    );
    assert_eq!(found.versions[0].artifacts[0].digests.sha512, Some("0".repeat(128)));
    assert!(
        found.warnings.iter().any(|warning| warning.contains("stagingPercentage 10 is not imported")),
        "{:?}",
        found.warnings
    );
}

#[test]
fn a_file_of_tauri_has_all_platforms() {
    let text = r#"{"version":"v2.0.1","notes":"Better","pub_date":"2026-01-01T00:00:00Z","platforms":{
        "linux-x86_64":{"signature":"c2ln","url":"https://dl.example/a.AppImage"},
        "windows-x86_64":{"signature":"","url":"https://dl.example/a.exe"}}}"#;
    let found = found(&Updater::Tauri, &[source("latest.json", text)], None);
    assert_eq!(shown(&found), ["2.0.1", "linux-x86_64 0 https://dl.example/a.AppImage"]);
    assert_eq!((found.versions[0].notes.as_str(), found.versions[0].artifacts[0].signature.as_deref()), ("Better", Some("c2ln")));
    assert!(found.warnings.iter().any(|warning| warning.contains("(windows-x86_64) is left out: it has no valid signature")));
}

#[test]
fn a_tauri_key_without_an_architecture_does_not_widen_its_file() {
    let text = "{name: v1.0.0, platforms: {linux: &a {url: a, signature: c2ln}, linux-x86_64: *a, \
                win64: {url: b_x64.msi, signature: c2ln}, darwin-universal: {url: c, signature: c2ln}}}";
    let found = found(&Updater::Tauri, &[source("-", text)], Some("https://x"));
    assert_eq!(
        shown(&found),
        ["1.0.0", "linux-x86_64 0 https://x/a", "windows-x86_64 0 https://x/b_x64.msi", "macos 0 https://x/c"]
    );
}

#[test]
fn a_channel_of_nebraska_points_to_its_package() {
    let package = r#"{"version":"4081.2.0","url":"https://dl.example/4081.2.0","filename":"update.gz","size":"408000000","arch":1.0,
        "hash":"qZk+NkcGgWq6PiVxeFDCbJzQ2J0=","flatcar_action":{"event":"postinstall","sha256":"ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0="}}"#;
    let text =
        format!(r#"{{"id":"e96281a6","channels":[{{"name":"beta","package":null}},{{"name":"Stable","package":{package}}}]}}"#);
    let found = found(&Updater::Nebraska { channels: vec!["stable".into()] }, &[source("app.json", &text)], None);
    assert_eq!(shown(&found), ["4081.2.0", "linux-x86_64 408000000 https://dl.example/4081.2.0/update.gz"]);
    let artifact = &found.versions[0].artifacts[0];
    assert_eq!(artifact.sha256, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    assert_eq!(artifact.digests.sha1.as_deref(), Some("a9993e364706816aba3e25717850c26c9cd0d89d"));
    let missing = read(&Updater::Nebraska { channels: vec!["beta".into()] }, &[source("app.json", &text)], None);
    assert!(
        missing.unwrap_err()[0].to_string().contains("\"beta\" must be a channel with a package (--channel); there are [Stable]")
    );
}

#[test]
fn pages_of_hawkbit_are_put_together() {
    let targets =
        r#"{"content":[{"controllerId":"d1","name":"d1","securityToken":"abc"},{"controllerId":"d2"}],"total":2,"size":2}"#;
    let sets = r#"{"content":[{"id":3,"name":"fw","version":"1.4","modules":[{"id":12,"name":"os","type":"application","version":"1.4"}]},
        {"id":4,"name":"old","version":"1.0","modules":[{"id":9}]}]}"#;
    let files = r#"[{"id":5,"providedFilename":"fw 1.4.swu","size":7,"hashes":{"sha1":"a9993e364706816aba3e25717850c26c9cd0d89d",
        "md5":"900150983cd24fb0d6963f7d28e17f72","sha256":"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"},
        "_links":{"self":{"href":"https://hawkbit.example/rest/v1/softwaremodules/12/artifacts/5"}}}]"#;
    let pages = [source("targets.json", targets), source("sets.json", sets), source("files.json", files)];
    let found = found(&Updater::Hawkbit, &pages, Some("https://dl.example/"));
    assert_eq!(shown(&found), ["1.4", "any;part=bApp;module=os;module_version=1.4 7 https://dl.example/fw%201.4.swu"]);
    let tokens: Vec<_> = found.devices.iter().map(|device| (device.key.as_str(), device.token_sha256.as_deref())).collect();
    assert_eq!(tokens, [("d1", Some("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")), ("d2", None)]);
    assert!(
        found
            .warnings
            .iter()
            .any(|warning| warning.contains("old 1.0 is left out: the input lacks the artifacts of software module 9"))
    );
}

#[track_caller]
fn assert_warns(found: &Found, parts: &[&str]) {
    for part in parts {
        assert!(found.warnings.iter().any(|warning| warning.contains(part)), "{part:?} is not in {:?}", found.warnings);
    }
}

#[test]
fn platforms_may_share_a_file_and_an_input_may_be_repeated() {
    let file = r#"{"signature":"c2ln","url":"a.tar.gz"}"#;
    let notes = "€".repeat(2_000);
    let text =
        format!(r#"{{"version":"2.0.0","notes":"{notes}","platforms":{{"darwin-aarch64":{file},"darwin-x86_64":{file}}}}}"#);
    let sources = [source("latest.json", &text), source("copy.json", &text)];
    for base in ["https://dl.example/app", "https://dl.example/app/", "https://dl.example/app/latest.json"] {
        let found = found(&Updater::Tauri, &sources, Some(base));
        let url = "https://dl.example/app/a.tar.gz";
        assert_eq!(shown(&found), ["2.0.0".to_owned(), format!("macos-aarch64 0 {url}"), format!("macos-x86_64 0 {url}")]);
        let names: Vec<&str> = found.versions[0].artifacts.iter().map(|artifact| artifact.name.as_str()).collect();
        assert_eq!(names, ["a.tar.gz", "macos-x86_64/a.tar.gz"]);
        assert_eq!(found.versions[0].notes, "€".repeat(1_365));
        assert_warns(&found, &["truncated from 6000 to 4095 bytes"]);
    }
    assert_warns(&found(&Updater::Tauri, &sources, None), &["needs a base URL (--url)"]);
}

#[test]
fn what_hawkbit_devices_install_is_imported_or_named() {
    let sets = r#"{"total":60,"content":[
        {"id":1,"version":"1","requiredMigrationStep":true,"modules":[{"id":1}]}, {"id":2,"version":"2","modules":[{"id":2}]},
        {"id":3,"version":"3","valid":false,"modules":[{"id":1}]}, {"id":4,"version":"4","modules":[{"id":1},{"id":7}]},
        {"id":5,"version":"2","modules":[{"id":1}]}]}"#;
    let file = |module: u8, size: &str| {
        let (sha1, links) =
            (module.to_string().repeat(40), format!(r#"{{"self":{{"href":"/softwaremodules/{module}/artifacts/1"}}}}"#));
        source(
            "file.json",
            &format!(
                r#"{{"providedFilename":"a.swu","size":{size},"hashes":{{"sha1":"{sha1}","sha256":"{sha1:0<64}"}},"_links":{links}}}"#
            ),
        )
    };
    let targets = source("targets.json", r#"{"total":1234,"content":[{"controllerId":"d1"}]}"#);
    let sources = [targets.clone(), targets, source("sets.json", sets), file(1, "1002.0"), file(2, "\"2 kB\"")];
    let found = found(&Updater::Hawkbit, &sources, Some("https://dl.example"));
    assert_eq!(shown(&found), ["1", "- 1002 https://dl.example/a.swu", "2", "- 0 https://dl.example/2/a.swu"]);
    assert!(found.versions[0].is_required && !found.versions[1].is_required);
    assert_warns(&found, &["1 of hawkBit's 1234 targets", "5 of hawkBit's 60 distribution sets", "size \"2 kB\"", "to 2/a.swu"]);
    assert_warns(&found, &["sets.json:3: distribution set  3 is left out: it was invalidated", "module 7", "an earlier set"]);
}

#[test]
fn electron_settings_are_kept_and_all_other_fields_are_named() {
    let sha512 = "A".repeat(86) + "==";
    let windows = format!(
        "version: 1.2.0\nminimumSystemVersion: 10.0.19041\nreleaseNotes: [{{note: a}}]\nvendor: {{a: 1}}\nempty: []\nfiles:\n\
         - {{url: a-ia32.exe, sha512: {sha512}, isAdminRightsRequired: true, mirror: b}}\n- {{url: b.exe, sha512: x, other: 1}}\n"
    );
    let legacy = format!("version: 1.2.0\npath: a.deb\nsha512: {sha512}\n");
    let sources =
        [source("latest.yml", &windows), source("latest-linux-arm.yml", &legacy), source("-", &legacy), source("b.yml", "a: 1")];
    let found = found(&Updater::Electron, &sources, Some("https://x"));
    let expected = [
        "1.2.0",
        "windows-i686-nsis;os_min=10.0.19041;admin 0 https://x/a-ia32.exe",
        "linux-armv7-deb 0 https://x/a.deb",
        "linux-x86_64-deb 0 https://x/a.deb",
    ];
    assert_eq!(shown(&found), expected);
    assert_warns(&found, &["latest.yml:8: file b.exe", "b.yml:1:1: version: is missing"]);
    assert_eq!(found.warnings.last().unwrap(), "latest.yml: fields that are not imported: files.mirror, releaseNotes, vendor");
}

#[test]
fn concatenated_pages_are_read_and_a_bad_item_costs_only_itself() {
    let pages = r#"{"content":[{"controllerId":"d1","installedDS":{"version":"1.4"}}],"total":2}{"content":[
        {"a":1},{"controllerId":"d2","updateStatus":"in_sync"}],"total":2}
        {"content":[{"contr"#;
    let found = found(&Updater::Hawkbit, &[source("all.json", pages)], None);
    let [first, second] = &found.devices[..] else { panic!("{found:?}") };
    assert_eq!((first.installed_version.as_ref().unwrap().as_str(), second.has_installed), ("1.4", true));
    assert_warns(&found, &["all.json:2:9: controllerId: is missing", "all.json:3:"]);
    assert_eq!(found.warnings.len(), 2, "{found:?}");
}

#[test]
fn a_merge_replaces_only_the_files_of_imported_platforms() {
    let files = |keys: &[(&str, &str)]| {
        let entries: Vec<_> = keys.iter().map(|(key, url)| format!("{key}: {{url: {url}, signature: c2ln}}")).collect();
        let text = format!("{{version: 1.0.0, platforms: {{{}}}}}", entries.join(", "));
        found(&Updater::Tauri, &[source("-", &text)], Some("https://x")).versions.remove(0).artifacts
    };
    let stored = files(&[("linux-x86_64", "a"), ("windows-x86_64", "old")]);
    let imported = files(&[("linux-aarch64", "a"), ("windows-x86_64", "new")]);
    let merged = merge(&stored, &imported).unwrap();
    assert_eq!(merged.iter().map(|file| &file.name).collect::<Vec<_>>(), ["a", "linux-aarch64/a", "new"]);
    assert_eq!(merge(&merged, &imported).unwrap(), merged);
}

#[test]
fn another_file_is_refused_by_name() {
    let refused = |updater: &Updater, text: &str| read(updater, &[source("x.json", text)], None).unwrap_err()[0].to_string();
    assert_eq!(refused(&Updater::Tauri, "{}"), "x.json:1:1: version: is missing: expected a Tauri update file");
    assert!(refused(&Updater::Electron, "[]").ends_with("expected an electron-updater file"));
    assert!(refused(&Updater::Hawkbit, "{\"a\":1}").ends_with("expected a hawkBit target, distribution set or artifact"));
    assert!(refused(&Updater::Tauri, "{").starts_with("x.json:"));
    assert_eq!(refused(&Updater::Tauri, ""), "x.json: is empty");
}

proptest::proptest! {
    #[test]
    fn nothing_that_is_read_makes_it_fail(text in "[\\[\\]{}:, a-z\"0-9\n-]{0,200}") {
        for updater in [Updater::Electron, Updater::Tauri, Updater::Hawkbit, Updater::Nebraska { channels: vec!["a".into()] }] {
            let _read = read(&updater, &[source("latest.yml", &text)], None).is_ok();
        }
    }
}
