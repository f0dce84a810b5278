//! Parses one item. An invalid element is ignored with a warning; if that would admit more devices, the item is skipped.

use std::collections::{BTreeMap, BTreeSet};

use roxmltree::Node;
use tidegate_model::{DottedVersion, InstallMode, Requirement, Span, Timestamp, Urgency, VersionText};

use super::super::address::{self, UrlError};
use super::super::xml::{self, SPARKLE};
use super::super::{date, interval, platform};
use super::reader::{Reader, shorten};
use super::{Item, texts};

impl<'r, 'a, 'n> Reader<'r, 'a, 'n> {
    /// Parses the item; `None` if it is invalid or no client accepts it.
    pub fn item(mut self) -> Option<Item> {
        let mut enclosures: Vec<_> = self.node.children().filter(|node| xml::is_plain(*node, "enclosure")).collect();
        let is_informational = enclosures.is_empty();
        enclosures.retain(|enclosure| self.has_client(*enclosure));
        let item = (is_informational || !enclosures.is_empty()).then(|| self.read(&enclosures)).flatten();
        let Some((at, first)) = self.errors.first().cloned() else { return item };
        self.report.skip(at, &self.name, first);
        None
    }

    fn read(&mut self, enclosures: &[Node<'n, 'n>]) -> Option<Item> {
        let enclosure = enclosures.first().copied();
        let version = self.own_version(enclosure)?;
        self.name = format!("item {version}");
        let urgency = self.urgency();
        let (date, interval) = self.phase(urgency == Urgency::Critical);
        let link = self.link(enclosure);
        let install_mode = self.install_mode(enclosure, link.is_some());
        Some(Item {
            offset: xml::offset(self.node),
            channel: self.channel(),
            date,
            interval,
            urgency,
            install_mode,
            requirement: self.requirement(),
            from: self.version_of("minimumUpdateVersion"),
            files: self.files(enclosures),
            notes: texts::notes(self, &version, enclosure, link.as_deref()),
            version,
        })
    }

    /// Clients accept only their exact `sparkle:os`, and no delta without a full file.
    fn has_client(&mut self, enclosure: Node<'n, 'n>) -> bool {
        let name = enclosure.attribute((SPARKLE, "version")).map(str::to_owned).or(self.sparkle("version").map(xml::text));
        let name = name.map_or_else(|| self.name.clone(), |version| format!("item {version}"));
        let why = match enclosure.attribute((SPARKLE, "os")).filter(|os| platform::of_marker(os).is_none()) {
            Some(os) => format!("sparkle:os {os:?} is unknown to Sparkle and WinSparkle: the enclosure is left out"),
            None if enclosure.has_attribute((SPARKLE, "deltaFrom")) => "is a delta alone: the item is left out".to_owned(),
            None => return true,
        };
        self.report.warn(xml::offset(self.node), &format!("{name}: {why}"));
        false
    }

    /// The enclosure's version takes precedence over the item's. Without either, Sparkle uses the suffix of the file name.
    fn own_version(&mut self, enclosure: Option<Node<'n, 'n>>) -> Option<VersionText> {
        let of_item = self.sparkle("version").map(|node| (node, xml::text(node)));
        let of_enclosure = enclosure.and_then(|node| Some((node, node.attribute((SPARKLE, "version"))?.trim().to_owned())));
        if let (Some((_, item)), Some((node, enclosure))) = (&of_item, &of_enclosure)
            && item != enclosure
        {
            self.warn(
                *node,
                &format!("sparkle:version is {item:?} in the item and {enclosure:?} on its enclosure, which takes precedence"),
            );
        }
        if let Some((node, text)) = of_enclosure.or(of_item) {
            return self.version(node, "sparkle:version", &text);
        }
        let of_name = |node: Node<'n, 'n>| {
            let (_, end) = node.attribute("url")?.rsplit_once('_')?;
            Some((node, end.rsplit_once('.').map_or(end, |(version, _)| version).to_owned()))
        };
        let Some((node, text)) = enclosure.and_then(of_name) else {
            self.refuse(self.node, "sparkle:version", "", "is required to order the items");
            return None;
        };
        self.warn(node, &format!("sparkle:version is missing and taken from the name of the file: {text:?}"));
        self.version(node, "sparkle:version", &text)
    }

    /// The version in a Sparkle element; an empty element is no constraint.
    fn version_of(&mut self, name: &str) -> Option<VersionText> {
        let (node, text) = self.non_empty(name)?;
        self.version(node, &format!("sparkle:{name}"), &text)
    }

    /// A Sparkle element and its text, unless the text is empty.
    fn non_empty(&self, name: &str) -> Option<(Node<'n, 'n>, String)> {
        let node = self.sparkle(name)?;
        Some((node, xml::text(node))).filter(|(_, text)| !text.is_empty())
    }

    fn channel(&mut self) -> Option<String> {
        let node = self.sparkle("channel")?;
        let name = xml::text(node);
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if name.is_empty() || !name.chars().all(is_legal) {
            // Sparkle would show it to everybody.
            self.refuse(node, "sparkle:channel", &name, "must be one or more of A-Z a-z 0-9 . _ -");
        }
        Some(name)
    }

    /// The date and phasing interval. An invalid date skips a phased, non-critical item, which Sparkle would offer to all
    /// devices.
    fn phase(&mut self, is_critical: bool) -> (Option<Timestamp>, Option<Span>) {
        let phased = self.sparkle("phasedRolloutInterval");
        let Some(node) = self.plain("pubDate") else {
            if let Some(phased) = phased {
                self.warn(phased, "sparkle:phasedRolloutInterval without a pubDate: everybody gets it at once");
            }
            return (None, None);
        };
        let text = xml::text(node);
        let is_needed = phased.is_some() && !is_critical;
        let date = date::read(&text).filter(|date| date.is_exact || is_needed);
        match date {
            None if is_needed => {
                self.refuse(node, "pubDate", &text, "must be a date such as Mon, 05 Oct 2015 19:20:11 +0000: the item is phased");
            }
            None => self.warn(node, &format!("pubDate: {:?} is incomplete or invalid, and is ignored", shorten(&text))),
            Some(date) if !date.is_exact => {
                let text =
                    format!("pubDate: {:?} lacks a time or a known time zone: the latest possible time is used", shorten(&text));
                self.warn(node, &text);
            }
            Some(_) => {}
        }
        let interval = phased.and_then(|phased| {
            let text = xml::text(phased);
            let interval = interval::read(&text);
            match interval {
                None if is_needed => {
                    self.refuse(
                        phased,
                        "sparkle:phasedRolloutInterval",
                        &text,
                        "must be a whole number of seconds, such as 86400",
                    );
                }
                None => self.warn(phased, &format!("sparkle:phasedRolloutInterval: {:?} is ignored", shorten(&text))),
                Some(_) => {}
            }
            interval
        });
        let date = date.map(|date| date.at);
        (date, interval.filter(|_| date.is_some()))
    }

    fn urgency(&mut self) -> Urgency {
        let in_tags = |tags: Node<'n, 'n>| tags.children().find(|node| xml::is_sparkle(*node, "criticalUpdate"));
        let own = self.sparkle("criticalUpdate");
        let Some(node) = own.or_else(|| self.sparkle("tags").and_then(in_tags)) else { return Urgency::Normal };
        let content = shorten(&xml::text(node));
        if !content.is_empty() && !content.eq_ignore_ascii_case("true") {
            let effect = "the item is critical until the element is removed";
            self.warn(node, &format!("sparkle:criticalUpdate: {content:?} is ignored, as Sparkle ignores it: {effect}"));
        }
        if own.is_none() {
            return Urgency::Critical;
        }
        let Some(text) = node.attribute((SPARKLE, "version")).map(str::trim) else {
            if node.has_attribute("version") {
                let text = "version on sparkle:criticalUpdate is ignored, as Sparkle ignores it: the item is critical for everybody \
                            (sparkle:version limits that)";
                self.warn(node, text);
            }
            return Urgency::Critical;
        };
        match VersionText::new(text) {
            Ok(version) => Urgency::CriticalBelow(version),
            // No device is below an invalid version.
            Err(_) => {
                self.warn(
                    node,
                    &format!("sparkle:criticalUpdate: {:?} is not a version: the item is critical for nobody", shorten(text)),
                );
                Urgency::Normal
            }
        }
    }

    /// The absolute link, which informational items require.
    fn link(&mut self, enclosure: Option<Node<'n, 'n>>) -> Option<String> {
        let node = self.plain("link")?;
        let text = xml::text(node);
        match address::resolve(&text, self.feed_url) {
            Ok(link) => Some(link),
            Err(_) if text.is_empty() => None,
            Err(why @ UrlError::Relative) if enclosure.is_none() || self.sparkle("informationalUpdate").is_some() => {
                self.refuse(node, "link", &text, why.rule());
                None
            }
            Err(why) => {
                self.warn(node, &format!("link: {:?} {}: it is left out", shorten(&text), why.rule()));
                None
            }
        }
    }

    fn install_mode(&mut self, enclosure: Option<Node<'n, 'n>>, has_link: bool) -> InstallMode {
        let auto_from = self.version_of("minimumAutoupdateVersion");
        let informational = self.sparkle("informationalUpdate");
        if enclosure.is_none() && !has_link {
            self.refuse(self.node, "enclosure", "", "is required unless the item has a link");
        }
        let is_information = enclosure.is_none() || informational.is_some() && has_link;
        if !is_information {
            if let Some(node) = informational {
                self.warn(node, "sparkle:informationalUpdate is ignored, as Sparkle ignores it: the item has no link");
            }
            return auto_from.map_or(InstallMode::Auto, |version| InstallMode::Ask { auto_from: Some(version) });
        }
        if auto_from.is_some() {
            self.warn(self.node, "sparkle:minimumAutoupdateVersion is ignored: the item is informational");
        }
        let (mut versions, mut below) = (BTreeSet::new(), None);
        let named = informational.filter(|_| enclosure.is_some()).into_iter().flat_map(|node| node.children());
        for named in named.filter(Node::is_element) {
            if xml::is_sparkle(named, "version") {
                versions.extend(self.version(named, "sparkle:informationalUpdate", &xml::text(named)));
            } else if xml::is_sparkle(named, "belowVersion") {
                if below.is_some() {
                    self.refuse(named, "sparkle:informationalUpdate", "", "must have one sparkle:belowVersion");
                }
                below = self.version(named, "sparkle:informationalUpdate", &xml::text(named));
            }
        }
        InstallMode::Info { versions, below }
    }

    fn requirement(&mut self) -> Requirement {
        let os_min = self.os("minimumSystemVersion");
        let os_max = self.os("maximumSystemVersion");
        if let Some((min, max)) = os_min.zip(os_max).filter(|(min, max)| min > max) {
            self.refuse(
                self.node,
                "sparkle:minimumSystemVersion",
                &min.to_string(),
                format!("must not exceed the maximum {max}"),
            );
        }
        let mut attributes = BTreeMap::new();
        if let Some((node, text)) = self.non_empty("hardwareRequirements") {
            for required in text.split(|c: char| c == ',' || c.is_whitespace()).filter(|required| !required.is_empty()) {
                if required.eq_ignore_ascii_case("arm64") {
                    attributes.insert("arch".to_owned(), BTreeSet::from(["arm64".to_owned()]));
                } else {
                    self.refuse(node, "sparkle:hardwareRequirements", required, "must be arm64");
                }
            }
        }
        Requirement { attributes, os_min, os_max, frameworks: Vec::new() }
    }

    fn os(&mut self, name: &str) -> Option<DottedVersion> {
        let (node, text) = self.non_empty(name)?;
        DottedVersion::parse(&text).map_err(|invalid| self.refuse(node, &format!("sparkle:{name}"), &text, invalid.rule)).ok()
    }
}
