//! The one rule that decides which files of a bundle suit a device: by [`Platform`], board, revision and running build.

use std::borrow::Cow;

use crate::Artifact;
use crate::platform::Platform;
use crate::version::bare;

/// Parameters of a file's platform that describe an OS image. `|` separates the values of a list.
pub mod parameter {
    /// The boards that it is for.
    pub const BOARD: &str = "board";
    /// Their revisions. It only excludes devices that report one.
    pub const REVISION: &str = "revision";
    /// The builds that an incremental package applies to.
    pub const FROM: &str = "from";
    /// Precedes the name of an attribute that must have one of the values.
    pub const NEEDS: &str = "needs.";
    /// What a device reports as its version once it runs the file, if that differs from the version of the release.
    pub const BUILD: &str = "build";
    /// Android: the time of the build, in seconds.
    pub const BUILT_AT: &str = "built_at";
    /// Android: the API level.
    pub const SDK: &str = "sdk";
    /// Android: the security patch level.
    pub const PATCH_LEVEL: &str = "patch_level";
    /// Android: the offsets for streaming.
    pub const PROPERTY_FILES: &str = "property_files";
    /// Android: the version that users see, such as 23.2.
    pub const OS_VERSION: &str = "os_version";
}

/// The attributes that name a device's board, besides a `platform` that is no operating system.
const BOARD: [&str; 3] = ["board", "device_type", "compatible"];
/// It names the board for some fleets and the marketed product for others, so it rarely excludes a file by itself.
const MODEL: &str = "model";
const REVISION: [&str; 3] = ["revision", "hw_revision", "hwrevision"];
/// The attributes that name the build that a device runs.
const BUILD: [&str; 3] = ["version", "build", "fingerprint"];

/// Every attribute that it reads, besides those of a platform and those that files [need](parameter::NEEDS).
pub fn attributes() -> impl Iterator<Item = &'static str> {
    BOARD.into_iter().chain([MODEL]).chain(REVISION).chain(BUILD)
}

/// A device, given as a lookup of its attributes.
#[derive(Clone, Copy)]
pub struct Hardware<F>(pub F);

impl<'a, F: Fn(&str) -> Option<&'a str>> Hardware<F> {
    /// The names that its board may have, the most specific first.
    pub fn boards(&self) -> impl Iterator<Item = &'a str> {
        self.certain_boards().chain(self.values([MODEL]))
    }

    fn certain_boards(&self) -> impl Iterator<Item = &'a str> {
        let custom = self.values(["platform"]).filter_map(|text| Some(Platform::parse(text)).filter(|it| it.is_custom())?.os);
        self.values(BOARD).chain(custom)
    }

    fn values<const N: usize>(&self, names: [&'static str; N]) -> impl Iterator<Item = &'a str> {
        names.into_iter().filter_map(|name| (self.0)(name)).filter(|value| !value.is_empty())
    }

    /// Its platform.
    pub fn platform(&self) -> Platform<'a> {
        Platform::of_device(&self.0)
    }

    /// Whether it can use a bundle with these files. One without files suits every device.
    pub fn can_install(&self, files: &[Artifact]) -> bool {
        let (platform, mut installable) = (self.platform(), files.iter().filter(|file| file.is_installable()).peekable());
        installable.peek().is_none() || installable.any(|file| self.fit(platform, file, files).is_some())
    }

    /// The files that suit it, the best first, and otherwise in their order. An incremental package is better than a full one.
    pub fn select<'f>(&self, files: &'f [Artifact]) -> Cow<'f, [Artifact]> {
        if files.iter().all(|file| file.platform.is_none()) {
            return Cow::Borrowed(files);
        }
        let platform = self.platform();
        let rank =
            |file: &'f Artifact| Some((std::cmp::Reverse((file.is_incremental(), self.fit(platform, file, files)?)), file));
        let mut fitting: Vec<_> = files.iter().filter_map(rank).collect();
        if fitting.len() == files.len() && fitting.is_sorted_by_key(|(rank, _)| *rank) {
            return Cow::Borrowed(files);
        }
        fitting.sort_by_key(|(rank, _)| *rank);
        fitting.into_iter().map(|(_, file)| file.clone()).collect()
    }

    /// As [`Platform::fit`]. `all` are the files of the bundle.
    fn fit(&self, mut device: Platform<'a>, file: &Artifact, all: &[Artifact]) -> Option<u8> {
        let target = file.target();
        let is_named = |name: &str| self.boards().any(|own| own.eq_ignore_ascii_case(name));
        let names_other = || self.certain_boards().next().is_some();
        if let Some(name) = target.os.filter(|_| target.is_custom()) {
            if let Some(own) = self.boards().find(|own| own.eq_ignore_ascii_case(name)) {
                device.os = Some(own);
            } else if device.os.is_none() && (names_other() || (self.0)(MODEL).is_some() && has_several_boards(all)) {
                return None;
            }
        }
        let (mut score, mut is_certain) = (target.fit(device)?, true);
        for (name, list) in file.parameters() {
            let mut values = list.split('|');
            match name {
                parameter::BOARD if values.any(is_named) => score += 8,
                parameter::BOARD => is_certain = false,
                parameter::REVISION if self.values(REVISION).next().is_some_and(|own| !values.any(|it| it == own)) => {
                    return None;
                }
                parameter::FROM if !values.any(|from| self.values(BUILD).any(|own| bare(own) == bare(from))) => return None,
                _ => {
                    let needed = name.strip_prefix(parameter::NEEDS);
                    if needed.is_some_and(|name| (self.0)(name).is_none_or(|own| !values.any(|it| it == own))) {
                        return None;
                    }
                }
            }
        }
        // A fleet with one board need not report it. Android models always differ.
        let may_guess = || !names_other() && file.parameter(parameter::BUILT_AT).is_none() && !has_several_boards(all);
        (is_certain || may_guess()).then_some(score)
    }
}

impl Platform<'_> {
    /// The files that suit a device of this platform, the best first, and otherwise in their order.
    #[must_use]
    pub fn select(self, artifacts: &[Artifact]) -> Cow<'_, [Artifact]> {
        Hardware(|name: &str| self.attribute(name)).select(artifacts)
    }

    /// Whether a device of this platform can use a bundle with these files. One without files suits every device.
    #[must_use]
    pub fn can_install(self, artifacts: &[Artifact]) -> bool {
        Hardware(|name: &str| self.attribute(name)).can_install(artifacts)
    }
}

/// Of the files that suit a device, keeps one package: the incremental one, or the full one if that `has_failed`.
pub fn one_package(files: Cow<'_, [Artifact]>, has_failed: impl FnOnce() -> bool) -> Cow<'_, [Artifact]> {
    let Some(incremental) = files.first().filter(|file| file.is_incremental()) else { return files };
    let is_full = |file: &Artifact| file.is_installable() && !file.is_incremental() && extension(file) == extension(incremental);
    let falls_back = files.iter().any(is_full) && has_failed();
    let is_kept = |file: &&Artifact| {
        if file.is_incremental() { !falls_back && std::ptr::eq(*file, incremental) } else { falls_back || !is_full(file) }
    };
    files.iter().filter(is_kept).cloned().collect()
}

fn extension(file: &Artifact) -> Option<&str> {
    file.name.rsplit_once('.').map(|(_, extension)| extension)
}

/// Whether two installable files are for different boards.
#[must_use]
pub fn has_several_boards(files: &[Artifact]) -> bool {
    let mut named = files.iter().filter(|file| file.is_installable() && file.boards().next().is_some());
    named.next().is_some_and(|first| named.any(|other| !other.boards().eq(first.boards())))
}

impl Artifact {
    /// The boards that it is for; none if it is for all.
    pub fn boards(&self) -> impl Iterator<Item = &str> {
        let custom = || Some(self.target()).filter(|target| target.is_custom())?.os;
        self.parameter(parameter::BOARD).or_else(custom).into_iter().flat_map(|list| list.split('|'))
    }

    /// Whether it applies only on top of certain builds.
    #[must_use]
    pub fn is_incremental(&self) -> bool {
        self.parameters().any(|(name, _)| name == parameter::FROM || name.starts_with(parameter::NEEDS))
    }

    /// Whether it is for the same hardware as another file, whichever build each contains.
    #[must_use]
    pub fn is_for_hardware_of(&self, other: &Self) -> bool {
        let selects = |(name, _): &(&str, &str)| {
            [parameter::BOARD, parameter::REVISION].contains(name) || name.starts_with(parameter::NEEDS)
        };
        self.target() == other.target() && self.parameters().filter(selects).eq(other.parameters().filter(selects))
    }

    /// The devices that it is for, in words.
    #[must_use]
    pub fn audience(&self) -> String {
        let list = |list: &str| list.replace('|', " or ");
        let own = self.parameter(parameter::BOARD).map_or_else(|| self.target().to_string(), list);
        let conditions = self.parameters().filter_map(|(name, values)| match name {
            parameter::REVISION => Some(format!(" revision {}", list(values))),
            parameter::FROM => Some(format!(" on {}", values.split('|').next().unwrap_or_default())),
            _ => name.strip_prefix(parameter::NEEDS).map(|name| format!(" with {name}={}", list(values))),
        });
        std::iter::once(own).chain(conditions).collect()
    }

    /// Sets a parameter of its platform.
    pub fn set_parameter(&mut self, name: &str, value: &str) {
        let mut parts = self.platform.as_deref().unwrap_or("any").split(';');
        let own = format!("{name}={}", value.replace(';', ","));
        let mut written = Vec::from_iter(parts.next());
        written.extend(parts.map(|part| if part.split('=').next().map(str::trim) == Some(name) { own.as_str() } else { part }));
        written.extend(self.parameter(name).is_none().then_some(own.as_str()));
        self.platform = Some(written.join(";"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digests;

    /// Each file is `NAME PLATFORM`.
    fn files(all: &[&str]) -> Vec<Artifact> {
        let file = |(name, platform): (&str, &str)| Artifact {
            name: name.to_owned(),
            size: 1,
            sha256: String::new(),
            base_sha256: None,
            url: None,
            digests: Digests::default(),
            signature: None,
            platform: Some(platform.to_owned()),
        };
        all.iter().filter_map(|line| line.split_once(' ')).map(file).collect()
    }

    fn gets(attributes: &str, all: &[&str], has_failed: bool) -> String {
        let device = Hardware(|name: &str| attributes.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')));
        let all = files(all);
        let chosen = one_package(device.select(&all), || has_failed);
        assert_eq!(device.can_install(&all), !chosen.is_empty());
        Vec::from_iter(chosen.iter().map(|file| file.name.as_str())).join(" ")
    }

    #[test]
    fn board_names_match_exactly() {
        let both = ["32 raspberrypi4", "64 raspberrypi4-64"];
        for (device, expected) in [
            ("platform=raspberrypi4", "32"),
            ("platform=RaspberryPi4-64,arch=aarch64", "64"),
            ("board=raspberrypi4-64,agent.platform=linux-aarch64", "64"),
            ("model=raspberrypi4", "32"),
            ("model=raspberrypi5", ""),
            ("device_type=raspberrypi", ""),
        ] {
            assert_eq!(gets(device, &both, false), expected, "{device}");
        }
        assert_eq!(gets("platform=kiosk,arch=mips", &["a kiosk-mips", "b kiosk-sparc"], false), "a");
    }

    #[test]
    fn a_device_that_names_no_board_gets_an_image_only_if_there_is_no_choice() {
        let (one, other) = ("a any;board=gw100|gw101;revision=1.0", "b any;board=gw200");
        assert_eq!(gets("model=Gateway", &[one], false), "a");
        assert_eq!(gets("model=Gateway", &[one, other], false), "");
        assert_eq!(gets("board=gw200", &[one], false), "");
        assert_eq!(gets("board=gw101,revision=1.0", &[one, other], false), "a");
        assert_eq!(gets("board=gw101,revision=2.0", &[one, other], false), "");
        assert_eq!(gets("model=egret", &["a any;board=heron;built_at=1"], false), "");
    }

    #[test]
    fn the_incremental_package_is_preferred_until_it_fails() {
        let all = ["full.zip any;board=heron", "1.zip any;board=heron;from=b1|acme/heron:14/b1", "2.zip any;needs.checksum=ab"];
        assert_eq!(gets("board=heron,version=b1", &all, false), "1.zip");
        assert_eq!(gets("board=heron,fingerprint=acme/heron:14/b1", &all, false), "1.zip");
        assert_eq!(gets("board=heron,checksum=ab", &all, false), "2.zip");
        assert_eq!(gets("board=heron,version=b0", &all, false), "full.zip");
        assert_eq!(gets("board=heron,version=b1", &all, true), "full.zip");
        assert_eq!(gets("board=heron,version=b1", &all[1..], true), "1.zip");
    }
}
