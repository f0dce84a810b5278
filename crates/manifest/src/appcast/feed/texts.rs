//! Collects an item's display texts and installer settings.

use roxmltree::Node;
use tidegate_model::VersionText;

use super::super::address;
use super::super::notes::{Notes, Part};
use super::super::xml::{self, SPARKLE};
use super::reader::{Reader, shorten};

/// The values that Sparkle accepts.
const INSTALLATION_TYPES: [&str; 3] = ["application", "package", "interactive-package"];

/// The notes of an item. `link` is absolute.
pub fn notes<'n>(
    reader: &mut Reader<'_, '_, 'n>,
    version: &VersionText,
    enclosure: Option<Node<'n, 'n>>,
    link: Option<&str>,
) -> String {
    let mut notes = Notes::default();
    let item = reader.node;
    for node in item.children().filter(|node| xml::is_plain(*node, "title")) {
        let title = xml::text(node);
        if title != version.as_str() {
            notes.add(Part::Title, xml::language(node), &title);
        }
    }
    let of_enclosure = enclosure.and_then(|node| node.attribute((SPARKLE, "shortVersionString"))).map(str::to_owned);
    let short = reader.sparkle("shortVersionString").map(xml::text).filter(|text| !text.is_empty()).or(of_enclosure);
    if let Some(short) = short.filter(|short| short != version.as_str()) {
        notes.add(Part::ShortVersion, None, &short);
    }
    link.into_iter().for_each(|link| notes.add(Part::Link, None, link));
    for (part, name) in [(Part::ReleaseNotes, "releaseNotesLink"), (Part::FullReleaseNotes, "fullReleaseNotesLink")] {
        for node in item.children().filter(|node| xml::is_sparkle(*node, name)) {
            let text = xml::text(node);
            match address::resolve(&text, reader.feed_url) {
                Ok(address) => notes.add(part, xml::language(node), &address),
                Err(_) if text.is_empty() => {}
                Err(why) => reader.warn(node, &format!("sparkle:{name}: {:?} {}: it is left out", shorten(&text), why.rule())),
            }
        }
    }
    if let Some(how) = enclosure.and_then(|node| node.attribute((SPARKLE, "installationType"))) {
        if !INSTALLATION_TYPES.contains(&how) {
            let rule = format!("must be one of {}", INSTALLATION_TYPES.join(", "));
            reader.refuse(item, "enclosure.sparkle:installationType", how, rule);
        }
        notes.add(Part::InstallationType, None, how);
    }
    descriptions(reader, &mut notes);
    let (text, dropped) = notes.write();
    for part in dropped {
        reader.warn(item, &format!("{part} is too long for notes and left out"));
    }
    text
}

fn descriptions(reader: &mut Reader<'_, '_, '_>, notes: &mut Notes) {
    let elements = reader.node.children().filter(|node| xml::is_plain(*node, "description")).map(|node| (node, xml::text(node)));
    for (node, text) in elements.filter(|(_, text)| !text.is_empty()).collect::<Vec<_>>() {
        let format = node.attribute((SPARKLE, "format")).unwrap_or_default();
        if notes.description.is_some() {
            if notes.first(Part::DescriptionFormat).unwrap_or_default() != format {
                reader.warn(node, "sparkle:format must be the same for each language: that of the first description is used");
            }
            notes.add(Part::Description, xml::language(node), &text);
            continue;
        }
        notes.add(Part::DescriptionLanguage, None, xml::language(node).unwrap_or_default());
        notes.add(Part::DescriptionFormat, None, format);
        notes.description = Some(text);
    }
}
