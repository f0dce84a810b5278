//! Joins the items that publish one version for several platforms, because a version is one release.

use std::collections::BTreeMap;

use tidegate_model::limits::SIGNATURES_MAX;
use tidegate_model::platform::Platform;
use tidegate_model::{Invalid, Urgency};

use super::super::platform::{self, APPLE_SILICON, SYSTEM_MAX, SYSTEM_MIN};
use super::super::xml::Report;
use super::{File, Item};

const DOUBLY_SIGNED_FILES_MAX: usize = SIGNATURES_MAX / 2;

/// Items that repeat a platform stay separate, and are reported as duplicates later.
pub fn join(report: &mut Report<'_>, mut items: Vec<Item>) -> Vec<Item> {
    // In a feed for Macs alone, `macos` distinguishes nothing.
    if items.iter().flat_map(|item| &item.files).all(is_for_mac) {
        items.iter_mut().flat_map(|item| &mut item.files).for_each(|file| file.platform = Platform::default().to_string());
    } else if items.iter().flat_map(|item| &item.files).any(is_for_mac) {
        report.warnings.push("the feed is for several systems: clients of /v1/check must send the attribute platform".to_owned());
    }
    let (mut joined, mut firsts): (Vec<Item>, _) = (Vec::new(), BTreeMap::new());
    for item in items {
        let index = *firsts.entry((item.channel.clone(), item.version.clone())).or_insert(joined.len());
        match joined.get_mut(index).filter(|first| are_for_different_clients(first, &item)) {
            None => joined.push(item),
            Some(first) if has_same_rollout(first, &item) => absorb(report, first, item),
            Some(_) => {
                let rule = "must have the same phasing, urgency and update conditions on all platforms";
                report.skip(item.offset, &item.name(), Invalid::new("sparkle:version", item.version.as_str(), rule));
            }
        }
    }
    joined.iter_mut().for_each(|item| fit_into_bundle(report, item));
    joined
}

fn is_for_mac(file: &File) -> bool {
    platform::is_for_mac(Platform::parse(&file.platform))
}

/// A file's platform, including the hardware requirement of its item.
fn platform_of<'f>(item: &Item, file: &'f File) -> &'f str {
    if is_for_mac(file) && !item.requirement.attributes.is_empty() { APPLE_SILICON } else { &file.platform }
}

fn are_for_different_clients(one: &Item, other: &Item) -> bool {
    let is_new = |file| one.files.iter().all(|known| platform_of(one, known) != platform_of(other, file));
    !one.files.is_empty() && !other.files.is_empty() && other.files.iter().all(is_new)
}

fn has_same_rollout(one: &Item, other: &Item) -> bool {
    let phase = |item: &Item| item.interval.zip(item.date).filter(|_| item.urgency != Urgency::Critical);
    (phase(one), &one.urgency, &one.install_mode, &one.from) == (phase(other), &other.urgency, &other.install_mode, &other.from)
}

fn absorb(report: &mut Report<'_>, first: &mut Item, mut other: Item) {
    // The notes hold Sparkle's installer settings, so those of a Mac item are kept.
    if !first.files.iter().any(is_for_mac) && other.files.iter().any(is_for_mac) {
        std::mem::swap(first, &mut other);
    }
    if (&first.notes, first.date) != (&other.notes, other.date) {
        let text = "its title, notes, links and date are not imported: those of the version's other item apply";
        report.warn(other.offset, &format!("{}: {text}", other.name()));
    }
    if first.requirement != other.requirement {
        move_requirement_to_files(first);
        move_requirement_to_files(&mut other);
    }
    first.files.append(&mut other.files);
}

fn move_requirement_to_files(item: &mut Item) {
    let bounds = [(SYSTEM_MIN, item.requirement.os_min), (SYSTEM_MAX, item.requirement.os_max)];
    for mut file in std::mem::take(&mut item.files) {
        file.platform = platform_of(item, &file).to_owned();
        file.parameters.extend(bounds.iter().filter_map(|(name, version)| Some((*name, (*version)?.to_string()))));
        item.files.push(file);
    }
    item.requirement = Default::default();
}

/// Limits the files, dropping deltas first, and makes their names unique.
fn fit_into_bundle(report: &mut Report<'_>, item: &mut Item) {
    item.files.sort_by_key(|file| file.delta_from.is_some());
    let has_both = item.files.iter().any(|file| file.signature.is_some() && file.dsa_signature.is_some());
    let max = if has_both { DOUBLY_SIGNED_FILES_MAX } else { tidegate_model::limits::ARTIFACTS_MAX };
    if item.files.len() > max {
        report.warn(item.offset, &format!("{}: has more than {max} enclosures: the rest is left out", item.name()));
        item.files.truncate(max);
    }
    for index in 1..item.files.len() {
        if item.files[..index].iter().any(|earlier| earlier.name == item.files[index].name) {
            item.files[index].name.insert_str(0, &format!("{}/", index + 1));
        }
    }
}
