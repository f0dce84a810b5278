//! Merges the details of a feed item into a stored release. Whatever a feed cannot express keeps its stored value.

use tidegate_model::{Bundle, InstallMode, Release, Requirement};

use super::super::entry::Details;

/// The only hardware condition of a feed.
const FEED_HARDWARE: (&str, &str) = ("arch", "arm64");

/// The details to write. Their requirement is the release's own: empty if the bundle already has it.
pub fn details(item: &Details, release: &Release, bundle: Option<&Bundle>) -> Details {
    let mut merged = item.clone();
    if bundle.is_some_and(|bundle| bundle.requires == item.requirement) {
        merged.requirement = Requirement::default();
    }
    merged.requirement.frameworks.clone_from(&release.requirement.frameworks);
    for (name, values) in &release.requirement.attributes {
        if name != FEED_HARDWARE.0 || !values.iter().eq([FEED_HARDWARE.1]) {
            merged.requirement.attributes.entry(name.clone()).or_insert_with(|| values.clone());
        }
    }
    if item.install_mode == InstallMode::Auto && release.install_mode == (InstallMode::Ask { auto_from: None }) {
        merged.install_mode = release.install_mode.clone();
    }
    merged.published_at = item.published_at.or(release.published_at);
    merged.version_requirement = merged.version_requirement.or_else(|| without_minimum_version(release));
    merged.signatures = bundle.map(|bundle| bundle.signatures.clone()).unwrap_or_default();
    // A file name, and so a key, can occur twice in one item.
    if !item.signatures.iter().all(|signature| merged.signatures.contains(signature)) {
        merged.signatures.retain(|stored| item.signatures.iter().all(|signature| signature.key != stored.key));
        merged.signatures.extend(item.signatures.iter().cloned());
    }
    merged
}

/// The stored version requirement, unless it has the form that a feed writes for a minimum version: `>=FROM, <OWN`.
fn without_minimum_version(release: &Release) -> Option<String> {
    let below_own = release.version.as_ref().map(|version| format!("<{version}"));
    let is_from_feed = |stored: &String| {
        stored.split_once(", ").is_some_and(|(from, rest)| from.starts_with(">=") && Some(rest) == below_own.as_deref())
    };
    release.version_requirement.clone().filter(|stored| !is_from_feed(stored)).or(below_own)
}
