//! Writes the appcast XML, in the element order of Sparkle's `generate_appcast`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use tidegate_eligibility::Phasing;
use tidegate_model::{Artifact, Bundle, CohortId, InstallMode, ProductId, Release, Urgency, VersionText};

use super::super::cohorts::placeholder_sha256;
use super::super::notes::{self, Notes, Part};
use super::super::xml::{SPARKLE, TIDEGATE};
use super::super::{date, platform};
use super::{expressible, files};

/// One release of an appcast. It is written as an item for each platform.
pub(super) struct Item<'s> {
    pub(super) version: &'s VersionText,
    pub(super) channel: Option<&'s CohortId>,
    pub(super) release: &'s Release,
    pub(super) bundle: &'s Bundle,
    pub(super) artifacts: Cow<'s, [Artifact]>,
    pub(super) phasing: Option<Phasing>,
    /// The base version of each delta, by the delta's name.
    pub(super) bases: BTreeMap<&'s str, &'s VersionText>,
}

/// Writes a feed.
pub(super) fn feed(product: &ProductId, items: &[Item<'_>]) -> String {
    let mut xml = XmlWriter::default();
    xml.text += "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n";
    xml.open("rss", &[("version", "2.0"), ("xmlns:sparkle", SPARKLE), ("xmlns:tidegate", TIDEGATE)]);
    xml.open("channel", &[]);
    xml.leaf("title", product.as_str());
    for item in items {
        let files = files::listed(item.bundle, &item.artifacts);
        for file in files.iter().copied().map(Some).chain(files.is_empty().then_some(None)) {
            xml.open("item", &[]);
            self::item(&mut xml, item, file);
            xml.close("item");
        }
    }
    xml.close("channel");
    xml.close("rss");
    xml.text
}

fn item(xml: &mut XmlWriter, item: &Item<'_>, full: Option<&Artifact>) {
    let notes = Notes::read(&item.release.notes);
    if notes.first(Part::Title).is_none() {
        xml.leaf("title", item.version.as_str());
    }
    xml.lines(&notes, Part::Title, "title");
    let date = item.phasing.map(|phasing| phasing.start).or(item.release.published_at).and_then(date::print);
    xml.some("pubDate", date.as_deref());
    xml.lines(&notes, Part::Link, "link");
    xml.leaf("sparkle:version", item.version.as_str());
    xml.lines(&notes, Part::ShortVersion, "sparkle:shortVersionString");
    let is_for_others = item.artifacts.iter().any(|artifact| artifact.platform.is_some());
    if is_for_others && notes.first(Part::ShortVersion).is_none() {
        // Clients on non-Apple systems read only this element.
        xml.leaf("sparkle:shortVersionString", item.version.as_str());
    }
    xml.some("sparkle:channel", item.channel.map(CohortId::as_str));
    let (requirement, is_arm) = expressible::requirement(item.release, item.bundle, full);
    xml.some("sparkle:minimumSystemVersion", requirement.os_min.map(|os| os.to_string()).as_deref());
    xml.some("sparkle:maximumSystemVersion", requirement.os_max.map(|os| os.to_string()).as_deref());
    xml.some("sparkle:hardwareRequirements", is_arm.then_some("arm64"));
    xml.some("sparkle:minimumUpdateVersion", expressible::from(item.release, item.version));
    xml.some(
        "sparkle:phasedRolloutInterval",
        item.phasing.map(|phasing| (phasing.interval.as_millis() / 1_000).to_string()).as_deref(),
    );
    match &item.release.urgency {
        Urgency::Normal => {}
        Urgency::Critical => xml.empty("sparkle:criticalUpdate", &[]),
        Urgency::CriticalBelow(version) => xml.empty("sparkle:criticalUpdate", &[("sparkle:version", version.as_str())]),
    }
    install_mode(xml, &item.release.install_mode, full.is_some());
    xml.lines(&notes, Part::ReleaseNotes, "sparkle:releaseNotesLink");
    xml.lines(&notes, Part::FullReleaseNotes, "sparkle:fullReleaseNotesLink");
    descriptions(xml, &notes);
    let Some(full) = full else { return };
    enclosure(xml, item, full, notes.first(Part::InstallationType).filter(|_| platform::is_for_mac(full.target())));
    let is_own =
        |delta: &&Artifact| item.bases.contains_key(delta.name.as_str()) && files::is_delta_of(delta, full, &item.artifacts);
    let deltas: Vec<&Artifact> = item.artifacts.iter().filter(is_own).collect();
    if !deltas.is_empty() {
        xml.open("sparkle:deltas", &[]);
        deltas.into_iter().for_each(|delta| enclosure(xml, item, delta, None));
        xml.close("sparkle:deltas");
    }
}

fn descriptions(xml: &mut XmlWriter, notes: &Notes) {
    let format = notes.first(Part::DescriptionFormat);
    let own = notes.description.as_deref().map(|text| (notes.first(Part::DescriptionLanguage), text.to_owned()));
    let others = notes.all(Part::Description).map(|line| (line.language.as_deref(), notes::unescape(&line.value)));
    for (language, text) in own.into_iter().chain(others) {
        let language = language.map(|language| ("xml:lang", language));
        let attributes: Vec<_> = language.into_iter().chain(format.map(|format| ("sparkle:format", format))).collect();
        xml.element("description", &attributes, &text);
    }
}

/// An item without a file is implicitly informational.
fn install_mode(xml: &mut XmlWriter, mode: &InstallMode, has_file: bool) {
    match mode {
        InstallMode::Auto | InstallMode::Ask { auto_from: None } => {}
        InstallMode::Ask { auto_from: Some(version) } => xml.leaf("sparkle:minimumAutoupdateVersion", version.as_str()),
        InstallMode::Info { versions, below } if versions.is_empty() && below.is_none() => {
            if has_file {
                xml.empty("sparkle:informationalUpdate", &[]);
            }
        }
        InstallMode::Info { versions, below } => {
            xml.open("sparkle:informationalUpdate", &[]);
            versions.iter().for_each(|version| xml.leaf("sparkle:version", version.as_str()));
            xml.some("sparkle:belowVersion", below.as_ref().map(VersionText::as_str));
            xml.close("sparkle:informationalUpdate");
        }
    }
}

fn enclosure(xml: &mut XmlWriter, item: &Item<'_>, artifact: &Artifact, installation_type: Option<&str>) {
    let Some(url) = &artifact.url else { return };
    let (signature, system) = (files::ed_signature(item.bundle, artifact), platform::os_marker(artifact.target()));
    let length = artifact.size.to_string();
    let mut attributes = vec![("url", url.as_str()), ("length", &length), ("type", "application/octet-stream")];
    attributes.extend(installation_type.map(|how| ("sparkle:installationType", how)));
    attributes.extend(item.bases.get(artifact.name.as_str()).map(|from| ("sparkle:deltaFrom", from.as_str())));
    attributes.extend(signature.map(|signature| ("sparkle:edSignature", signature)));
    attributes.extend(files::dsa_signature(item.bundle, artifact).map(|signature| ("sparkle:dsaSignature", signature)));
    attributes.extend(system.as_deref().map(|system| ("sparkle:os", system)));
    attributes.extend(artifact.parameter(platform::ARGUMENTS).map(|arguments| ("sparkle:installerArguments", arguments)));
    if artifact.sha256 != placeholder_sha256(url, artifact.size, signature) {
        attributes.push(("tidegate:sha256", &artifact.sha256));
    }
    xml.empty("enclosure", &attributes);
}

#[derive(Default)]
struct XmlWriter {
    text: String,
    depth: usize,
}

impl XmlWriter {
    fn open(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.tag(name, attributes, ">\n");
        self.depth += 1;
    }

    fn close(&mut self, name: &str) {
        self.depth -= 1;
        self.indent();
        self.put(format_args!("</{name}>\n"));
    }

    fn empty(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.tag(name, attributes, "/>\n");
    }

    fn leaf(&mut self, name: &str, text: &str) {
        self.element(name, &[], text);
    }

    fn element(&mut self, name: &str, attributes: &[(&str, &str)], text: &str) {
        self.tag(name, attributes, ">");
        let text = escape(text);
        self.put(format_args!("{text}</{name}>\n"));
    }

    /// All lines of a part, each in its language.
    fn lines(&mut self, notes: &Notes, part: Part, name: &str) {
        for line in notes.all(part) {
            let language = line.language.as_deref().map(|language| ("xml:lang", language));
            self.element(name, language.as_slice(), &line.value);
        }
    }

    fn some(&mut self, name: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.leaf(name, text);
        }
    }

    fn tag(&mut self, name: &str, attributes: &[(&str, &str)], end: &str) {
        self.indent();
        self.put(format_args!("<{name}"));
        for (name, value) in attributes {
            let value = escape(value);
            self.put(format_args!(" {name}=\"{value}\""));
        }
        self.text += end;
    }

    fn indent(&mut self) {
        self.text.extend(std::iter::repeat_n("  ", self.depth));
    }

    fn put(&mut self, parts: std::fmt::Arguments<'_>) {
        self.text.write_fmt(parts).expect("writing to a string cannot fail");
    }
}

/// Escapes text and attribute values. Drops characters that XML cannot represent.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\r' => escaped += "&#13;",
            '\n' | '\t' => escaped.push(c),
            '\u{0}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => {}
            _ => escaped.push(c),
        }
    }
    escaped
}
