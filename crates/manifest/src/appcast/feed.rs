//! Parses a feed's items as Sparkle does. Invalid items are skipped with a warning.

mod files;
mod item;
mod platforms;
mod reader;
mod survey;
mod texts;
mod types;

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{DottedVersion, InstallMode, Invalid, Urgency, Version, VersionScheme, VersionText};

use self::reader::Reader;
pub use self::types::{Feed, File, Item};
use super::xml::{self, Report};
use crate::error::ManifestError;
use crate::{input, limits};

/// Parses the feed hosted at `url`. Without a `scheme`, uses the one that parses most items, preferring dotted versions.
///
/// # Errors
/// It is not a feed, or all items are invalid.
pub fn read(
    report: &mut Report<'_>,
    source_name: &str,
    text: &str,
    url: Option<&str>,
    scheme: Option<VersionScheme>,
) -> Result<Feed, Vec<ManifestError>> {
    let document = xml::parse(source_name, text)?;
    let root = document.root_element();
    let channel = root.children().find(|node| xml::is_plain(*node, "channel")).filter(|_| xml::is_plain(root, "rss"));
    let Some(channel) = channel else {
        let rule = "must be an rss element with a channel in it";
        return Err(vec![report.error(xml::offset(root), "", Invalid::new("", root.tag_name().name(), rule))]);
    };
    let mut items = Vec::new();
    for (i, node) in channel.children().filter(|node| xml::is_plain(*node, "item")).enumerate() {
        if i == limits::STREAM_RELEASES_MAX {
            let rule = format!("must have at most {} items", limits::STREAM_RELEASES_MAX);
            return Err(vec![report.error(xml::offset(node), "", Invalid::new("channel", "", rule))]);
        }
        items.extend(Reader::new(report, node, url, i).item());
    }
    let scheme = scheme.unwrap_or_else(|| common_scheme(&items));
    items.retain_mut(|item| match item.normalize_versions(scheme) {
        Ok(warnings) => {
            warnings.iter().for_each(|warning| report.warn(item.offset, &format!("{}: {warning}", item.name())));
            true
        }
        Err(invalid) => {
            report.skip(item.offset, &item.name(), invalid);
            false
        }
    });
    if items.is_empty() && !report.skipped.is_empty() {
        return Err(std::mem::take(&mut report.skipped));
    }
    let items = platforms::join(report, items);
    let mut unread = BTreeSet::new();
    survey::collect_unread(channel, &mut unread);
    report.warnings.extend(input::not_imported(unread));
    Ok(Feed { scheme, items, newest: survey::newest(channel, scheme) })
}

impl Item {
    /// The item's name in messages.
    pub fn name(&self) -> String {
        format!("item {}", self.version)
    }

    /// Normalizes all versions to `scheme`. An invalid one is an error if it restricts eligibility, else dropped with a warning.
    fn normalize_versions(&mut self, scheme: VersionScheme) -> Result<Vec<String>, Invalid> {
        let normalize_field = |field: &str, text: &mut VersionText| -> Result<(), Invalid> {
            *text = normalize(scheme, text).map_err(|invalid| invalid.at(field))?;
            Ok(())
        };
        normalize_field("sparkle:version", &mut self.version)?;
        self.from.iter_mut().try_for_each(|version| normalize_field("sparkle:minimumUpdateVersion", version))?;
        match &mut self.install_mode {
            InstallMode::Auto => {}
            InstallMode::Ask { auto_from } => {
                auto_from.iter_mut().try_for_each(|version| normalize_field("sparkle:minimumAutoupdateVersion", version))?;
            }
            InstallMode::Info { versions, below } => {
                let normalized = versions.iter().map(|version| normalize(scheme, version));
                *versions = normalized.collect::<Result<_, _>>().map_err(|invalid| invalid.at("sparkle:informationalUpdate"))?;
                below.iter_mut().try_for_each(|version| normalize_field("sparkle:informationalUpdate", version))?;
            }
        }
        let mut warnings = Vec::new();
        if let Urgency::CriticalBelow(version) = &mut self.urgency
            && let Err(Invalid { field, value, rule }) = normalize_field("sparkle:criticalUpdate", version)
        {
            warnings.push(format!("{field}: {value:?} {rule}: the item is critical for nobody"));
            self.urgency = Urgency::Normal;
        }
        self.files.retain_mut(|file| {
            let normalized = file.delta_from.iter_mut().try_for_each(|version| normalize_field("sparkle:deltaFrom", version));
            let warning = |Invalid { field, value, rule }| format!("{field}: {value:?} {rule}: the delta is left out");
            normalized.map_err(|invalid| warnings.push(warning(invalid))).is_ok()
        });
        Ok(warnings)
    }
}

/// Normalizes a version. Like Sparkle, pads missing components: under SemVer, `2.0` is `2.0.0`.
fn normalize(scheme: VersionScheme, version: &VersionText) -> Result<VersionText, Invalid> {
    let invalid = match Version::parse(scheme, version.as_str()) {
        Ok(_) => return Ok(version.clone()),
        Err(invalid) => invalid,
    };
    if scheme != VersionScheme::SemVer {
        return Err(invalid);
    }
    let text = version.as_str();
    let (numbers, rest) = text.split_at(text.find(['-', '+']).unwrap_or(text.len()));
    let full = DottedVersion::read(numbers).filter(|numbers| numbers.parts()[3..].iter().all(|part| *part == 0));
    let full = full.map(|numbers| format!("{}.{}.{}{rest}", numbers.parts()[0], numbers.parts()[1], numbers.parts()[2]));
    full.filter(|full| Version::parse(scheme, full).is_ok()).and_then(|full| VersionText::new(&full).ok()).ok_or(invalid)
}

/// The scheme is immutable, so the majority decides rather than one odd item.
fn common_scheme(items: &[Item]) -> VersionScheme {
    let count = |scheme| items.iter().filter(|item| Version::parse(scheme, item.version.as_str()).is_ok()).count();
    if count(VersionScheme::SemVer) > count(VersionScheme::Dotted) { VersionScheme::SemVer } else { VersionScheme::Dotted }
}

/// Skips duplicate versions (`2` equals `2.0`); as in Sparkle, the first wins. Across channels a version must be the same build,
/// and the default channel wins.
pub fn skip_duplicates(report: &mut Report<'_>, items: &mut Vec<Item>, ranks: &BTreeMap<VersionText, DottedVersion>) {
    let mut seen: BTreeMap<(Option<String>, DottedVersion), VersionText> = BTreeMap::new();
    let mut builds: BTreeMap<VersionText, Vec<String>> = BTreeMap::new();
    let mut kept = BTreeSet::new();
    let mut order: Vec<usize> = (0..items.len()).collect();
    order.sort_by_key(|i| items[*i].channel.is_some());
    for i in order {
        let item = &items[i];
        let Some(rank) = ranks.get(&item.version) else { continue };
        let key = (item.channel.clone(), *rank);
        let refuse = |rule: String| Invalid::new("sparkle:version", item.version.as_str(), rule);
        let urls: Vec<String> = item.files.iter().map(|file| file.url.clone()).collect();
        let invalid = match (seen.get(&key), builds.get(&item.version)) {
            (Some(first), _) if *first == item.version => {
                Some(refuse("must occur only once in a channel: the first item is used".to_owned()))
            }
            (Some(first), _) => Some(refuse(format!("must differ from {first}, which is the same version"))),
            (None, Some(build)) if *build != urls => {
                Some(refuse("must be the same build in each channel: its enclosures differ".to_owned()))
            }
            (None, _) => None,
        };
        match invalid {
            Some(invalid) => report.skip(item.offset, &item.name(), invalid),
            None => {
                seen.insert(key, item.version.clone());
                builds.entry(item.version.clone()).or_insert(urls);
                kept.insert(i);
            }
        }
    }
    let mut indices = 0..;
    items.retain(|_| indices.next().is_some_and(|i| kept.contains(&i)));
}
