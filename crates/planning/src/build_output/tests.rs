//! Files as electron-builder, Tauri and Sparkle write them.

use tidegate_manifest::tree;

use super::*;

#[test]
fn a_channel_file_gives_each_file_its_platform() {
    let platforms = |name: &str, yaml: &str| {
        let documents = tree::read(name, yaml, &mut tree::Budget::default()).0;
        Some(electron_channel(name, &documents[0])?.1.into_iter().filter_map(|file| file.platform).collect::<Vec<_>>().join(" "))
    };
    let linux = "{version: 2.0.0, files: [{url: a.AppImage, blockMapSize: 9}, {url: a.deb}]}";
    for (name, yaml, expected) in [
        ("latest-linux.yml", linux, Some("linux-x86_64-appimage;block_map_size=9 linux-x86_64-deb")),
        ("beta-linux-arm64.yml", linux, Some("linux-aarch64-appimage;block_map_size=9 linux-aarch64-deb")),
        ("latest-mac.yml", "{version: 2.0.0, files: [{url: a-mac.zip}, {url: a-arm64.dmg}]}", Some("macos macos-aarch64-dmg")),
        (
            "latest.yml",
            "{version: 2.0.0, minimumSystemVersion: 10.0.1, files: [{url: a.exe}]}",
            Some("windows-any-nsis;os_min=10.0.1"),
        ),
        ("builder-effective-config.yaml", "{files: [dist]}", None),
    ] {
        assert_eq!(platforms(name, yaml).as_deref(), expected, "{name}");
    }
}

#[test]
fn the_architecture_of_a_mac_archive_is_never_guessed() {
    let images = ["/a/bundle/dmg/N_2.0.0_x64.dmg".to_owned()];
    for (path, expected) in [
        ("/a/bundle/macos/N.app.tar.gz", Some("macos-x86_64-app")),
        ("/aarch64-apple-darwin/release/bundle/macos/N.app.tar.gz", Some("macos-aarch64-app")),
        ("/universal-apple-darwin/release/bundle/macos/N.app.tar.gz", Some("macos-any-app")),
        ("/a/bundle/nsis/N_2.0.0_arm64-setup.exe", Some("windows-aarch64-nsis")),
        ("/b/bundle/macos/N.app.tar.gz", None),
    ] {
        assert_eq!(tauri_platform(path, &images).ok().map(|platform| platform.to_string()).as_deref(), expected, "{path}");
    }
}

#[test]
fn files_of_earlier_builds_are_recognized() {
    let names = ["n_2.0.0_amd64.deb", "n-2.0.0-1.x86_64.rpm", "N.app.tar.gz", "n_12.0.0_amd64.deb", "N-1.9.0.AppImage"];
    assert_eq!(names.map(|name| is_of_other_version(name, "2.0.0-rc.1")), [false, false, false, true, true]);
}

#[test]
fn signatures_are_read_as_their_tools_write_them() {
    let (raw, minisign) = ([200; 64], "untrusted comment: a\nAAAA\ntrusted comment: b\nBBBB\n");
    let (sparkle, tauri) = (STANDARD.encode(raw), STANDARD.encode(minisign));
    let printed = format!("sparkle:edSignature=\"{sparkle}\" length=\"3\"\n");
    for content in [&raw, sparkle.as_bytes(), printed.as_bytes()] {
        assert_eq!(signature(content), Ok((sparkle.clone(), Protocol::Sparkle)));
    }
    for content in [minisign.replace('\n', "\r\n"), format!("\u{feff}{tauri}\r\n")] {
        assert_eq!(signature(content.as_bytes()), Ok((tauri.clone(), Protocol::Tauri)));
    }
    for wrong in ["", "-----BEGIN PGP SIGNATURE-----", "untrusted comment: rsign encrypted secret key\nAAAA\n"] {
        assert!(signature(wrong.as_bytes()).is_err(), "{wrong}");
    }
}
