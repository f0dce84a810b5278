//! Describes a feed as it is written, including the parts that cannot be imported.

use std::collections::{BTreeMap, BTreeSet};

use roxmltree::Node;
use tidegate_model::platform::Platform;
use tidegate_model::{VersionScheme, VersionText};

use super::super::order::compare_versions;
use super::super::platform::{self, APPLE_SILICON};
use super::super::xml::{self, SPARKLE, TIDEGATE, XML};
use crate::served::file_name;

/// The version and file name of the newest item, by channel and platform.
pub type Newest = BTreeMap<(Option<String>, String), (VersionText, String)>;

pub fn newest(channel: Node<'_, '_>, scheme: VersionScheme) -> Newest {
    let mut newest = Newest::new();
    for item in channel.children().filter(|node| xml::is_plain(*node, "item")) {
        let text = |name| item.children().find(|node| xml::is_sparkle(*node, name)).map(xml::text);
        for file in item.children().filter(|node| xml::is_plain(*node, "enclosure")) {
            let version = file.attribute((SPARKLE, "version")).map(str::to_owned).or_else(|| text("version"));
            let Some(version) = version.and_then(|version| VersionText::new(version.trim()).ok()) else { continue };
            let named = Platform::parse(file.attribute((SPARKLE, "os")).unwrap_or("macos"));
            let is_arm = platform::is_for_mac(named) && text("hardwareRequirements").is_some_and(|text| !text.is_empty());
            let key = (text("channel"), if is_arm { APPLE_SILICON.to_owned() } else { named.to_string() });
            if newest.get(&key).is_none_or(|(known, _)| compare_versions(scheme, known, &version).is_lt()) {
                newest.insert(key, (version, file_name(file.attribute("url").unwrap_or_default()).to_owned()));
            }
        }
    }
    newest
}

/// Collects every element and attribute below `node` that the import has no place for.
pub fn collect_unread(node: Node<'_, '_>, paths: &mut BTreeSet<String>) {
    let name_of = |node: Node<'_, '_>| qualified(node, node.tag_name().namespace(), node.tag_name().name());
    let parent = name_of(node);
    let is_imported = |name: &str| imported(&parent).split(' ').any(|known| known == name);
    let attributes = node.attributes().map(|attribute| format!("@{}", qualified(node, attribute.namespace(), attribute.name())));
    paths.extend(attributes.filter(|name| !is_imported(name)).map(|name| format!("{parent}/{name}")));
    for child in node.children().filter(Node::is_element) {
        match name_of(child) {
            // No imported element can contain itself, which bounds the depth.
            name if is_imported(&name) => collect_unread(child, paths),
            name => paths.extend([format!("{parent}/{name}")]),
        }
    }
}

/// The children and attributes of an element that are imported, or that the export generates.
fn imported(element: &str) -> &'static str {
    match element {
        "channel" => "item title",
        "item" => {
            "title link description pubDate enclosure sparkle:version sparkle:shortVersionString sparkle:channel \
             sparkle:phasedRolloutInterval sparkle:criticalUpdate sparkle:tags sparkle:minimumAutoupdateVersion \
             sparkle:informationalUpdate sparkle:minimumSystemVersion sparkle:maximumSystemVersion sparkle:minimumUpdateVersion \
             sparkle:hardwareRequirements sparkle:releaseNotesLink sparkle:fullReleaseNotesLink sparkle:deltas sparkle:dsaSignature"
        }
        "enclosure" => {
            "@url @length @type @tidegate:sha256 @sparkle:version @sparkle:shortVersionString @sparkle:os @sparkle:deltaFrom \
             @sparkle:edSignature @sparkle:dsaSignature @sparkle:installationType @sparkle:installerArguments"
        }
        "description" => "@xml:lang @sparkle:format",
        "title" | "sparkle:releaseNotesLink" | "sparkle:fullReleaseNotesLink" => "@xml:lang",
        "sparkle:deltas" => "enclosure",
        "sparkle:tags" => "sparkle:criticalUpdate",
        "sparkle:criticalUpdate" => "@sparkle:version @version",
        "sparkle:informationalUpdate" => "sparkle:version sparkle:belowVersion",
        _ => "",
    }
}

fn qualified(node: Node<'_, '_>, namespace: Option<&str>, name: &str) -> String {
    let prefix = match namespace {
        None => return name.to_owned(),
        Some(SPARKLE) => "sparkle",
        Some(TIDEGATE) => "tidegate",
        Some(XML) => "xml",
        Some(other) => node.lookup_prefix(other).filter(|prefix| !["sparkle", "tidegate"].contains(prefix)).unwrap_or(other),
    };
    format!("{prefix}:{name}")
}
