//! The names that updaters and build tools use for the parts of a platform. The first of each row is the canonical one.

type Table = &'static [&'static [&'static str]];

pub(super) const SYSTEMS: Table = &[
    &["linux"],
    &["macos", "darwin", "mac", "osx", "macosx"],
    &["windows", "win", "win32", "win64"],
    &["android"],
    &["ios"],
    &["freebsd"],
];

pub(super) const ARCHITECTURES: Table = &[
    &["x86_64", "x86-64", "x64", "amd64"],
    &["aarch64", "arm64", "armv8"],
    &["i686", "x86", "i386", "i586", "ia32"],
    &["armv7", "armv7l", "armv7hl", "armhf", "arm"],
    &["riscv64"],
    &["ppc64le", "ppc64el", "powerpc64le"],
    &["s390x"],
    &["loongarch64", "loong64"],
];

pub(super) const INSTALLERS: Table =
    &[&["appimage"], &["deb"], &["rpm"], &["pacman"], &["nsis", "exe"], &["msi", "wix"], &["app"], &["dmg"], &["pkg"], &["zip"]];

/// Tauri reports `unknown` as the installer of an app that was not bundled.
pub(super) const WILDCARDS: [&str; 5] = ["any", "all", "universal", "noarch", "unknown"];

pub(super) fn canonical(table: Table, name: &str) -> Option<&'static str> {
    table.iter().find(|row| row.iter().any(|alias| alias.eq_ignore_ascii_case(name))).map(|row| row[0])
}

/// Splits at ASCII separators, except within `x86_64` and `x86-64`.
pub(super) fn words<'a>(mut text: &'a str, separators: &'static [char]) -> impl Iterator<Item = &'a str> + Clone {
    std::iter::from_fn(move || {
        text = text.trim_start_matches(|letter: char| letter.is_whitespace() || separators.contains(&letter));
        let kept = text.get(..6).filter(|start| canonical(&ARCHITECTURES[..1], start).is_some()).map_or(0, str::len);
        let word;
        (word, text) = text.split_at(text[kept..].find(separators).map_or(text.len(), |at| kept + at));
        Some(word.trim_end()).filter(|word| !word.is_empty())
    })
}

/// The operating system and installer that the extension of a lowercase name implies, also inside an archive.
pub(super) fn of_extension(name: &str) -> Option<(&'static str, &'static str)> {
    let name = [".blockmap", ".tar.gz", ".zip"].into_iter().fold(name, |name, suffix| name.trim_end_matches(suffix));
    let installer = canonical(INSTALLERS, name.rsplit_once('.')?.1)?;
    let os = match installer {
        "nsis" | "msi" => "windows",
        "app" | "dmg" | "pkg" => "macos",
        _ => "linux",
    };
    Some((os, installer))
}
