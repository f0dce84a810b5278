//! Matches platforms. Each updater has its own names for operating systems and architectures.

/// The canonical name of an operating system.
fn system(name: &str) -> String {
    let name = name.trim().to_ascii_lowercase();
    match name.as_str() {
        "darwin" | "mac" | "osx" => "macos".to_owned(),
        "win" | "win32" | "win64" => "windows".to_owned(),
        _ => name,
    }
}

/// The canonical name of an architecture.
fn processor(name: &str) -> String {
    let name = name.trim().to_ascii_lowercase();
    match name.as_str() {
        "x64" | "amd64" => "x86_64".to_owned(),
        "arm64" => "aarch64".to_owned(),
        "x86" | "i386" | "i586" | "ia32" => "i686".to_owned(),
        "armv7l" | "armhf" | "arm" => "armv7".to_owned(),
        _ => name,
    }
}

/// Whether `name` is an architecture. A board name, for example, need not be one.
pub(crate) fn is_processor(name: &str) -> bool {
    ["x86_64", "aarch64", "i686", "armv7", "riscv64"].contains(&processor(name).as_str())
}

/// Whether a file for `platform`, such as `linux-x86_64` or `macos`, suits the client. Empty values match anything.
pub(crate) fn fits(platform: &str, client_system: &str, client_processor: &str) -> bool {
    let (own_system, own_processor) = platform.split_once('-').unwrap_or((platform, ""));
    let (own_processor, client_processor) = (processor(own_processor), processor(client_processor));
    let is_for_all = own_processor.is_empty() || own_processor == "universal";
    (client_system.is_empty() || system(own_system) == system(client_system))
        && (is_for_all || client_processor.is_empty() || own_processor == client_processor)
}

#[cfg(test)]
mod tests {
    use super::fits;

    #[test]
    fn platform_aliases_match() {
        assert!(
            fits("linux-x86_64", "linux", "x64") && fits("darwin-aarch64", "mac", "arm64") && fits("windows-x64", "win32", "")
        );
        assert!(
            fits("macos", "darwin", "x86_64")
                && fits("darwin-universal", "macos", "aarch64")
                && fits("linux-aarch64", "", "arm64")
        );
        assert!(!fits("linux-x86_64", "windows", "x86_64") && !fits("linux-x86_64", "linux", "aarch64"));
    }
}
