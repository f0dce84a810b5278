//! Platforms in a feed.
//!
//! Among items of one version, Sparkle and WinSparkle both take the first that they accept. Sparkle accepts `macos` and checks
//! `sparkle:hardwareRequirements`; WinSparkle accepts `windows` and `windows-ARCH`. Both accept an item without `sparkle:os`.

use tidegate_model::platform::Platform;

/// The parameter with a file's own `sparkle:minimumSystemVersion`. Electron's `os_min` is a kernel version instead.
pub const SYSTEM_MIN: &str = "system_min";
/// The parameter with a file's own `sparkle:maximumSystemVersion`.
pub const SYSTEM_MAX: &str = "system_max";
/// The parameter with WinSparkle's `sparkle:installerArguments`.
pub const ARGUMENTS: &str = "arguments";

pub const APPLE_SILICON: &str = "macos-aarch64";

/// The value of `sparkle:os`.
pub fn os_marker(platform: Platform<'_>) -> Option<String> {
    Some(match (platform.os?, platform.arch) {
        ("windows", Some("x86_64")) => "windows-x64".to_owned(),
        (os @ "macos", _) | (os, None | Some("x86_64")) => os.to_owned(),
        (os, Some("aarch64")) => format!("{os}-arm64"),
        (os, Some("i686")) => format!("{os}-x86"),
        (os, Some(arch)) => format!("{os}-{arch}"),
    })
}

/// The platform of a `sparkle:os`. Clients compare the exact text, so aliases such as `osx` have none.
pub fn of_marker(marker: &str) -> Option<Platform<'_>> {
    Some(Platform::parse(marker)).filter(|platform| !platform.is_custom() && os_marker(*platform).as_deref() == Some(marker))
}

/// Whether Sparkle itself considers a file.
pub fn is_for_mac(platform: Platform<'_>) -> bool {
    platform.os.is_none_or(|os| os == "macos")
}

/// Whether its item needs the hardware requirement `arm64`.
pub fn is_apple_silicon(platform: Platform<'_>) -> bool {
    is_for_mac(platform) && platform.arch == Some("aarch64")
}

/// Sorts the items of a version, so that each client meets its best file first.
pub fn order(platform: Platform<'_>) -> (bool, u8) {
    let rank = match (platform.os.unwrap_or("macos"), platform.arch) {
        ("macos", Some("aarch64")) => 0,
        // A feed cannot mark an Intel build, so a universal one is preferred.
        ("macos", None) => 1,
        ("macos", Some(_)) => 2,
        ("windows", Some(_)) => 3,
        (_, None | Some("x86_64")) => 4,
        (_, Some(_)) => 5,
    };
    (platform.os.is_none(), rank)
}
