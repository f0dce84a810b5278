//! Reads the items of a feed as Sparkle does. One that is not understood is left out with a warning, never let in.

mod files;
mod item;
mod reader;
mod types;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{DottedVersion, InstallMode, Invalid, Urgency, Version, VersionScheme, VersionText};

use self::reader::Reader;
pub use self::types::{Feed, File, Item};
use super::xml::{self, Report};
use crate::error::ManifestError;
use crate::limits;

/// Reads a feed that lies at `url`. `scheme` is that of the product, if it exists; else the one that reads most items, dotted
/// numbers rather than semantic versions.
///
/// # Errors
/// It is no feed, or none of its items is understood: all errors.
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
        report.refuse(xml::place(root), "", Invalid::new("", root.tag_name().name(), rule));
        return Err(std::mem::take(&mut report.errors));
    };
    let mut items = Vec::new();
    for (i, node) in channel.children().filter(|node| xml::is_plain(*node, "item")).enumerate() {
        if i == limits::STREAM_RELEASES_MAX {
            let rule = format!("must have at most {} items", limits::STREAM_RELEASES_MAX);
            report.refuse(xml::place(node), "", Invalid::new("channel", "", rule));
            return Err(std::mem::take(&mut report.errors));
        }
        items.extend(Reader::new(report, node, url, i).item());
    }
    let scheme = scheme.unwrap_or_else(|| common_scheme(&items));
    items.retain_mut(|item| match item.fit_versions(scheme) {
        Ok(warnings) => {
            warnings.iter().for_each(|warning| report.warn(item.place, &format!("{}: {warning}", item.name())));
            true
        }
        Err(invalid) => {
            report.leave_out(item.place, &item.name(), invalid);
            false
        }
    });
    if items.is_empty() && !report.left_out.is_empty() {
        return Err(std::mem::take(&mut report.left_out));
    }
    Ok(Feed { scheme, items })
}

impl Item {
    /// What errors call it.
    pub fn name(&self) -> String {
        format!("item {}", self.version)
    }

    /// Writes the versions that it names as the scheme asks for. One that says who is kept out costs the item if it cannot be;
    /// what only lets more in or saves a download is dropped, in words.
    fn fit_versions(&mut self, scheme: VersionScheme) -> Result<Vec<String>, Invalid> {
        let fit = |field: &str, text: &mut VersionText| -> Result<(), Invalid> {
            *text = fitting(scheme, text).map_err(|invalid| invalid.at(field))?;
            Ok(())
        };
        fit("sparkle:version", &mut self.version)?;
        self.from.iter_mut().try_for_each(|version| fit("sparkle:minimumUpdateVersion", version))?;
        match &mut self.install_mode {
            InstallMode::Auto => {}
            InstallMode::Ask { auto_from } => {
                auto_from.iter_mut().try_for_each(|version| fit("sparkle:minimumAutoupdateVersion", version))?;
            }
            InstallMode::Info { versions, below } => {
                let fitted = versions.iter().map(|version| fitting(scheme, version));
                *versions = fitted.collect::<Result<_, _>>().map_err(|invalid| invalid.at("sparkle:informationalUpdate"))?;
                below.iter_mut().try_for_each(|version| fit("sparkle:informationalUpdate", version))?;
            }
        }
        let mut warnings = Vec::new();
        if let Urgency::CriticalBelow(version) = &mut self.urgency
            && let Err(Invalid { field, value, rule }) = fit("sparkle:criticalUpdate", version)
        {
            warnings.push(format!("{field}: {value:?} {rule}: the item is critical for nobody"));
            self.urgency = Urgency::Normal;
        }
        self.files.retain_mut(|file| {
            let fitted = file.delta_from.iter_mut().try_for_each(|version| fit("sparkle:deltaFrom", version));
            let warning = |Invalid { field, value, rule }| format!("{field}: {value:?} {rule}: the delta is left out");
            fitted.map_err(|invalid| warnings.push(warning(invalid))).is_ok()
        });
        Ok(warnings)
    }
}

/// The version as the scheme writes it. Sparkle fills up missing numbers, so that for a product with semantic versions `2.0`
/// is `2.0.0`, and the devices that say `2.0` of themselves mean that too.
fn fitting(scheme: VersionScheme, version: &VersionText) -> Result<VersionText, Invalid> {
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

/// A scheme is for ever, so that one odd item must not choose it for all others.
fn common_scheme(items: &[Item]) -> VersionScheme {
    let count = |scheme| items.iter().filter(|item| Version::parse(scheme, item.version.as_str()).is_ok()).count();
    if count(VersionScheme::SemVer) > count(VersionScheme::Dotted) { VersionScheme::SemVer } else { VersionScheme::Dotted }
}

/// Leaves out what stands twice. Of two items with one version (`2` and `2.0` are one) Sparkle takes the first; one version in
/// two channels must be the same build, and that of the default channel counts. `ranks` orders versions.
pub fn leave_out_twins(report: &mut Report<'_>, items: &mut Vec<Item>, ranks: &BTreeMap<VersionText, DottedVersion>) {
    let mut seen: BTreeMap<(Option<String>, DottedVersion), VersionText> = BTreeMap::new();
    let mut builds: BTreeMap<VersionText, Vec<String>> = BTreeMap::new();
    let mut kept = BTreeSet::new();
    let mut order: Vec<usize> = (0..items.len()).collect();
    order.sort_by_key(|i| items[*i].channel.is_some());
    for i in order {
        let item = &items[i];
        let Some(rank) = ranks.get(&item.version) else { continue };
        let place = (item.channel.clone(), *rank);
        let refuse = |rule: String| Invalid::new("sparkle:version", item.version.as_str(), rule);
        let urls: Vec<String> = item.files.iter().map(|file| file.url.clone()).collect();
        let invalid = match (seen.get(&place), builds.get(&item.version)) {
            (Some(first), _) if *first == item.version => {
                Some(refuse("must stand in a channel only once: the first item counts".to_owned()))
            }
            (Some(first), _) => Some(refuse(format!("must differ from {first}, which is the same version"))),
            (None, Some(build)) if *build != urls => {
                Some(refuse("must be the same build in each channel: its enclosures differ".to_owned()))
            }
            (None, _) => None,
        };
        match invalid {
            Some(invalid) => report.leave_out(item.place, &item.name(), invalid),
            None => {
                seen.insert(place, item.version.clone());
                builds.entry(item.version.clone()).or_insert(urls);
                kept.insert(i);
            }
        }
    }
    let mut i = 0;
    items.retain(|_| {
        i += 1;
        kept.contains(&(i - 1))
    });
}
