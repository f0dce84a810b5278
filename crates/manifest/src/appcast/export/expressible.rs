//! Which conditions of a release an appcast can express.

use tidegate_model::{Artifact, Bundle, DottedVersion, InstallMode, Release, Requirement, VersionText};

use super::super::notes::{Notes, Part};
use super::super::{address, platform};

/// Checks that an item can state every condition that the client must apply.
///
/// # Errors
/// The condition that it cannot state.
pub fn check(release: &Release, bundle: &Bundle, version: &VersionText) -> Result<(), String> {
    let is_informational = match &release.install_mode {
        InstallMode::Info { versions, below } => versions.is_empty() && below.is_none(),
        InstallMode::Auto | InstallMode::Ask { .. } => false,
    };
    if super::files::listed(bundle, &bundle.artifacts).is_empty() && !is_informational {
        return Err("its bundle has no file with a URL".to_owned());
    }
    let has_link = || Notes::read(&release.notes).first(Part::Link).is_some_and(|link| address::resolve(link, None).is_ok());
    if matches!(release.install_mode, InstallMode::Info { .. }) && !has_link() {
        return Err("it is informational, for which a feed needs a link (a line \"Link: ...\" in its notes)".to_owned());
    }
    if release.install_mode == (InstallMode::Ask { auto_from: None }) {
        return Err("it always asks the user, and a feed can only name versions that update automatically".to_owned());
    }
    for requirement in [&bundle.requires, &release.requirement] {
        let is_arm = |(name, values): (&String, &std::collections::BTreeSet<String>)| {
            name == "arch" && values.len() == 1 && values.contains("arm64")
        };
        if !requirement.frameworks.is_empty() || !requirement.attributes.iter().all(is_arm) {
            return Err("it requires hardware or frameworks that a feed cannot express".to_owned());
        }
    }
    if release.version_requirement.is_some() && from(release, version).is_none() {
        let requirement = release.version_requirement.as_deref().unwrap_or_default();
        if requirement != format!("<{version}") {
            return Err(format!("a feed cannot express its version requirement {requirement}"));
        }
    }
    Ok(())
}

/// Extracts FROM from the version requirement `>=FROM, <OWN`.
pub fn from<'r>(release: &'r Release, version: &VersionText) -> Option<&'r str> {
    let requirement = release.version_requirement.as_deref()?.strip_prefix(">=")?;
    requirement.strip_suffix(&format!(", <{version}"))
}

/// The combined OS requirement of file, bundle and release, and whether they require arm64.
pub fn requirement(release: &Release, bundle: &Bundle, file: Option<&Artifact>) -> (Requirement, bool) {
    let (of_bundle, own) = (&bundle.requires, &release.requirement);
    let of_file = |name| DottedVersion::parse(file?.parameter(name)?).ok();
    let os_min = of_bundle.os_min.max(own.os_min).max(of_file(platform::SYSTEM_MIN));
    let os_max = [of_bundle.os_max, own.os_max, of_file(platform::SYSTEM_MAX)].into_iter().flatten().min();
    let is_arm = !of_bundle.attributes.is_empty()
        || !own.attributes.is_empty()
        || file.is_some_and(|file| platform::is_apple_silicon(file.target()));
    (Requirement { os_min, os_max, ..Requirement::default() }, is_arm)
}
