//! SWUpdate images: a cpio archive that begins with `sw-description`, in libconfig or JSON.

mod libconfig;

use std::io::{Read, Seek};

use serde_json::Value;

use crate::{Error, Format, Image, input, strings};

const HEADER_BYTES: u64 = 110;
/// A group with one of these says what to install.
const CONTENT: [&str; 8] = ["images", "files", "scripts", "partitions", "bootenv", "uboot", "vars", "ref"];
const REVISIONS: &str = "hardware-compatibility";

pub(crate) fn read(mut file: impl Read + Seek) -> Result<Image, Error> {
    input::require_end(&mut file, |end| input::contains(end, b"TRAILER!!!"))?;
    let (header, malformed) = (input::at(&mut file, 0, HEADER_BYTES)?, || Error::Malformed("archive"));
    let field = |at: usize| std::str::from_utf8(&header[at..at + 8]).ok().and_then(|digits| u64::from_str_radix(digits, 16).ok());
    let (size, name_bytes) = field(54).zip(field(94)).ok_or_else(malformed)?;
    if !input::at(&mut file, HEADER_BYTES, name_bytes)?.ends_with(b"sw-description\0") {
        return Err(malformed());
    }
    let bytes = input::at(&mut file, (HEADER_BYTES + name_bytes).next_multiple_of(4), size)?;
    let text = input::text(&bytes);
    if !text.contains("software") {
        return Err(Error::Opaque);
    }
    let root = if text.trim_start().starts_with('{') { serde_json::from_str(&text).ok() } else { libconfig::parse(&text) };
    root.as_ref().and_then(|root| root.get("software")).map(describe).ok_or(Error::Malformed("sw-description"))
}

/// SWUpdate looks for content in `BOARD.SELECTION.MODE`, `SELECTION.MODE`, `BOARD` and the root. So the depth of its content, and not its
/// name, tells a board from a selection.
fn describe(software: &Value) -> Image {
    let is_board = |group: &Value| has_content(group, 2) || has_content(group, 0);
    let is_for_all = has_content(software, 0) || groups(software).any(|(_, group)| has_content(group, 1) && !is_board(group));
    let boards = Vec::from_iter(groups(software).filter(|(_, group)| !is_for_all && is_board(group)));
    let own = |group: &Value| revisions(group).or_else(|| revisions(software));
    let has_own = groups(software).any(|(_, group)| group.get(REVISIONS).is_some());
    let lists: Option<Vec<_>> = if is_for_all {
        revisions(software).filter(|_| !has_own).map(|list| vec![list])
    } else {
        boards.iter().map(|(_, it)| own(it)).collect()
    };
    // The device evaluates a regular expression itself.
    let mut all =
        lists.map(|lists| lists.concat()).filter(|all| all.iter().all(|it| !it.starts_with("#RE:"))).unwrap_or_default();
    all.sort();
    all.dedup();
    let boards = boards.into_iter().map(|(name, _)| name.clone()).collect();
    Image { version: strings(&software["version"]).pop(), boards, revisions: all, ..Image::new(Format::SwUpdate) }
}

fn groups(group: &Value) -> impl Iterator<Item = (&String, &Value)> {
    group
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, value)| value.is_object() && !CONTENT.contains(&name.as_str()) && *name != "version")
}

/// Whether a group this far below has content.
fn has_content(group: &Value, depth: usize) -> bool {
    match depth.checked_sub(1) {
        None => CONTENT.iter().any(|name| group.get(name).is_some()),
        Some(below) => groups(group).any(|(_, group)| has_content(group, below)),
    }
}

fn revisions(group: &Value) -> Option<Vec<String>> {
    Some(strings(&group[REVISIONS])).filter(|list| !list.is_empty())
}
