//! The platforms of files and devices.
//!
//! A file's platform is written `OS-ARCH-INSTALLER`, and any part may be left out. Parameters for its updater follow as in a media
//! type: `linux-x86_64-appimage;block_map_size=1024`. Names that are not listed here are compared as text, ignoring case.
//! Several such names without an operating system are the name of one board, such as `raspberrypi4-64`.

mod names;
#[cfg(test)]
mod tests;

use std::fmt;

use self::names::{ARCHITECTURES, INSTALLERS, SYSTEMS, WILDCARDS, canonical};
use crate::Artifact;

/// The attribute in which the agent reports the platform that it was built for. Explicit attributes take precedence.
pub const AGENT_ATTRIBUTE: &str = "agent.platform";

/// Parameters of a file's platform.
pub mod parameter {
    /// Electron: the size of the block map at the end of the file.
    pub const BLOCK_MAP_SIZE: &str = "block_map_size";
    /// Electron: the lowest kernel version, which the client enforces.
    pub const OS_MIN: &str = "os_min";
    /// Electron: the installer needs administrator rights.
    pub const ADMIN: &str = "admin";
    /// Omaha: the file accompanies the update, and is not an update itself.
    pub const EXTRA: &str = "extra";
    /// hawkBit: the type of the file's software module.
    pub const PART: &str = "part";
    /// hawkBit: the name of the file's software module.
    pub const MODULE: &str = "module";
    /// hawkBit: the version of the file's software module.
    pub const MODULE_VERSION: &str = "module_version";
}

/// What a file is built for, or what a device is. An absent part matches everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Platform<'a> {
    /// Operating system, such as `linux`, `macos` or `windows`.
    pub os: Option<&'a str>,
    /// Architecture, such as `x86_64` or `aarch64`.
    pub arch: Option<&'a str>,
    /// Kind of installer, such as `appimage`, `deb`, `nsis` or `msi`.
    pub installer: Option<&'a str>,
}

impl<'a> Platform<'a> {
    /// Reads a platform, and resolves aliases. Known names may come in any order; others fill the free parts from the left.
    #[must_use]
    pub fn parse(text: &'a str) -> Self {
        let text = text.split(';').next().unwrap_or_default();
        let words = || names::words(text, &['-', '/']);
        let tables = [SYSTEMS, ARCHITECTURES, INSTALLERS];
        let mut parts = tables.map(|table| words().find_map(|word| canonical(table, word)));
        let mut others = words().filter(|word| tables.iter().all(|table| canonical(table, word).is_none()));
        if parts[0].is_none() && others.clone().take_while(|word| !is_wildcard(word)).nth(1).is_some() {
            return Self { os: Some(text.trim()), ..Self::default() };
        }
        parts.iter_mut().filter(|part| part.is_none()).for_each(|part| *part = others.next());
        let [os, arch, installer] = parts.map(|part| part.filter(|name| !is_wildcard(name)));
        Self { os, arch, installer }
    }

    /// The platform of a device, from its attributes `platform`, `arch` and `installer`.
    pub fn of_device(attribute: impl Fn(&str) -> Option<&'a str>) -> Self {
        let part = |name, table| {
            let value = attribute(name).map(str::trim).filter(|value| !value.is_empty() && !is_wildcard(value))?;
            Some(canonical(table, value).unwrap_or(value))
        };
        // Omaha derives `arch` from the name of the board, which need not contain an architecture.
        let is_board = |arch: &str| {
            canonical(ARCHITECTURES, arch).is_none() && attribute("board").is_some_and(|board| board.starts_with(arch))
        };
        let arch = part("arch", ARCHITECTURES).filter(|arch| !is_board(arch));
        let [named, built] = ["platform", AGENT_ATTRIBUTE].map(|name| attribute(name).map(Self::parse).unwrap_or_default());
        Self { os: None, arch, installer: part("installer", INSTALLERS) }.or(named).or(built)
    }

    /// What the name of a file, such as `App-1.2.0-arm64.AppImage`, says about its platform.
    #[must_use]
    pub fn of_file_name(name: &str) -> Platform<'static> {
        let name = name.to_ascii_lowercase();
        let words = || names::words(&name, &['-', '_', '.', ' ', '/']);
        let last = |table| words().filter_map(|word| canonical(table, word)).last();
        let (os, installer) = names::of_extension(&name).unzip();
        Platform { os: os.or_else(|| last(SYSTEMS)), arch: last(ARCHITECTURES), installer }
    }

    /// Fills the absent parts from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self { os: self.os.or(other.os), arch: self.arch.or(other.arch), installer: self.installer.or(other.installer) }
    }

    /// Whether no part is named.
    #[must_use]
    pub fn is_any(self) -> bool {
        self == Self::default()
    }

    /// Whether it names an operating system that is not a known one, such as a board or a cloud.
    #[must_use]
    pub fn is_custom(self) -> bool {
        self.os.is_some_and(|os| canonical(SYSTEMS, os).is_none())
    }

    /// How well a file for this platform suits a device: higher is better, and `None` means not at all.
    #[must_use]
    pub fn fit(self, device: Platform<'_>) -> Option<u8> {
        // Updaters also report a distribution or a cloud as their platform, which says nothing against `linux`.
        let os = device.os.filter(|_| self.is_custom() || !device.is_custom());
        // The name of a board can also be an unknown system followed by an unknown architecture.
        let is_joined = |(own, (os, arch)): (&str, (&str, &str))| {
            own.split_once('-').is_some_and(|own| own.0.eq_ignore_ascii_case(os) && own.1.eq_ignore_ascii_case(arch))
        };
        let os = if self.os.zip(os.zip(device.arch)).is_some_and(is_joined) { self.os } else { os };
        let parts = [(self.os, os), (self.arch, device.arch), (self.installer, device.installer)];
        parts.into_iter().try_fold(0, |score, (own, wanted)| match own.zip(wanted) {
            Some((own, wanted)) => own.eq_ignore_ascii_case(wanted).then_some(2 * score + 1),
            None => Some(2 * score),
        })
    }

    /// The inverse of [`Self::of_device`].
    pub(crate) fn attribute(self, name: &str) -> Option<&'a str> {
        match name {
            "platform" => self.os,
            "arch" => self.arch,
            "installer" => self.installer,
            _ => None,
        }
    }

    /// The value of [`Artifact::platform`] for this platform and these parameters. A flag has an empty value.
    #[must_use]
    pub fn with_parameters(self, parameters: &[(&str, String)]) -> Option<String> {
        let written = parameters.iter().map(|(name, value)| match value.replace(';', ",") {
            value if value.is_empty() => format!(";{name}"),
            value => format!(";{name}={value}"),
        });
        (!self.is_any() || !parameters.is_empty()).then(|| std::iter::once(self.to_string()).chain(written).collect())
    }
}

fn is_wildcard(name: &str) -> bool {
    WILDCARDS.iter().any(|wildcard| name.eq_ignore_ascii_case(wildcard))
}

impl fmt::Display for Platform<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [self.os, self.arch, self.installer];
        let count = parts.iter().rposition(Option::is_some).unwrap_or(0) + 1;
        f.write_str(&parts.map(|part| part.unwrap_or("any"))[..count].join("-"))
    }
}

impl Artifact {
    /// The platform that it is built for.
    #[must_use]
    pub fn target(&self) -> Platform<'_> {
        self.platform.as_deref().map(Platform::parse).unwrap_or_default()
    }

    /// A [`parameter`] of its platform; empty for a flag.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    /// All of them.
    pub fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.platform.as_deref().unwrap_or_default().split(';').skip(1);
        pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).map(|(name, value)| (name.trim(), value.trim()))
    }

    /// Its name without directories, which keep files of the same name apart within a bundle.
    #[must_use]
    pub fn file_name(&self) -> &str {
        self.name.rsplit('/').next().unwrap_or_default()
    }

    /// Whether it is the Electron block map of another file.
    #[must_use]
    pub fn is_block_map(&self) -> bool {
        self.name.ends_with(".blockmap")
    }

    /// Whether it is an update by itself: not a delta, a block map or an extra file.
    #[must_use]
    pub fn is_installable(&self) -> bool {
        self.base_sha256.is_none() && !self.is_block_map() && self.parameter(parameter::EXTRA).is_none()
    }
}
