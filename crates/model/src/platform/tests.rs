//! Names of platforms, and the selection of files.

use super::*;
use crate::Digests;

fn file(platform: &str) -> Artifact {
    Artifact {
        name: platform.to_owned(),
        size: 1,
        sha256: String::new(),
        base_sha256: None,
        url: None,
        digests: Digests::default(),
        signature: None,
        platform: Some(platform.to_owned()).filter(|platform| platform != "-"),
    }
}

fn device(attributes: &str) -> Platform<'_> {
    Platform::of_device(|name| attributes.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')))
}

#[test]
fn aliases_have_one_canonical_form() {
    for (written, expected) in [
        ("Darwin-ARM64", "macos-aarch64"),
        ("darwin-universal", "macos"),
        ("linux/amd64", "linux-x86_64"),
        ("linux-x86-64-AppImage;block_map_size=3", "linux-x86_64-appimage"),
        ("win32-wix", "windows-any-msi"),
        ("arm64", "any-aarch64"),
        ("x86_64-unknown-linux-gnu", "linux-x86_64"),
        ("rpi4", "rpi4"),
        ("any-mips", "any-mips"),
        ("ünïcödé", "ünïcödé"),
        ("", "any"),
    ] {
        assert_eq!(Platform::parse(written).to_string(), expected);
        assert_eq!(Platform::parse(written), Platform::parse(expected));
    }
}

#[test]
fn file_names_of_build_tools_are_understood() {
    for (name, expected) in [
        ("Notes-2.0.0-arm64.AppImage", "linux-aarch64-appimage"),
        ("notes_2.0.0_amd64.AppImage.tar.gz", "linux-x86_64-appimage"),
        ("notes-2.0.0-1.x86_64.rpm", "linux-x86_64-rpm"),
        ("Notes_2.0.0_x86_en-US.msi.zip", "windows-i686-msi"),
        ("Notes Setup 2.0.0.exe.blockmap", "windows-any-nsis"),
        ("Notes-2.0.0-arm64-mac.zip", "macos-aarch64"),
        ("Notes.app.tar.gz", "macos-any-app"),
        ("app.tar.gz", "any"),
        ("alarm-winter.bin", "any"),
    ] {
        assert_eq!(Platform::of_file_name(name).to_string(), expected, "{name}");
    }
}

#[test]
fn a_device_gets_the_files_that_fit_it_the_best_first() {
    let files = ["-", "macos", "linux-arm64", "linux-x64-deb", "linux-x64-appimage", "darwin-arm64", "rpi4"].map(file);
    for (attributes, expected) in [
        ("", "- macos linux-arm64 linux-x64-deb linux-x64-appimage darwin-arm64 rpi4"),
        ("platform=mac arch=aarch64", "darwin-arm64 macos -"),
        ("platform=linux-amd64", "linux-x64-deb linux-x64-appimage -"),
        ("agent.platform=linux-x86_64 installer=AppImage", "linux-x64-appimage -"),
        ("agent.platform=linux-x86_64 arch=arm64", "linux-arm64 -"),
        ("platform=linux arch=mips", "-"),
        ("platform=RPi4 arch=armhf", "rpi4 - macos"),
    ] {
        let selected = device(attributes).select(&files);
        assert_eq!(selected.iter().map(|file| &*file.name).collect::<Vec<_>>().join(" "), expected, "{attributes}");
    }
}

#[test]
fn only_an_installable_file_makes_a_bundle_fit() {
    let files = ["linux-x64", "linux-arm64;extra"].map(file);
    for (attributes, fits) in
        [("platform=CoreOS arch=amd64", true), ("platform=CoreOS arch=arm64", false), ("board=eve-signed arch=eve", true)]
    {
        assert_eq!(device(attributes).can_install(&files), fits, "{attributes}");
    }
    assert!(device("arch=arm64").can_install(&[]));
}

#[test]
fn parameters_are_read_back() {
    let parameters = [(parameter::OS_MIN, "10.0.19041".to_owned()), (parameter::ADMIN, String::new())];
    let file = Artifact { platform: Platform::parse("win").with_parameters(&parameters), ..file("-") };
    assert_eq!(["os_min", "admin", "extra"].map(|name| file.parameter(name)), [Some("10.0.19041"), Some(""), None]);
    assert_eq!(Platform::default().with_parameters(&[]), None);
}
