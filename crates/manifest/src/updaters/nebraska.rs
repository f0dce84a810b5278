//! Nebraska: an application as its API shows it. It has a channel for each name and architecture, which points to a package.

use std::collections::BTreeSet;

use tidegate_model::platform::{Platform, parameter};
use tidegate_model::{Digests, Invalid};

use super::digest;
use super::reader::{File, Reader};
use crate::error::ManifestError;
use crate::input::Input;

pub(super) fn read(reader: &mut Reader<'_>, root: Input<'_>, wanted: &[String]) -> Result<(), ManifestError> {
    let channels = root.get("channels").ok_or_else(|| root.missing("channels", "a Nebraska application"))?;
    let (mut taken, mut others) = (BTreeSet::new(), BTreeSet::new());
    for channel in channels.items() {
        let name = channel.text("name").unwrap_or_default();
        match (wanted.iter().find(|wanted| wanted.eq_ignore_ascii_case(name)), channel.get("package")) {
            (Some(name), Some(input)) => {
                taken.insert(name);
                package(reader, name, channel, input);
            }
            (_, package) => {
                others.extend(package.map(|_| name));
                channel.consume();
            }
        }
    }
    let others = Vec::from_iter(others).join(", ");
    if taken.is_empty() {
        let rule = format!("must be a channel with a package (--channel); there are [{others}]");
        return Err(root.refuse(Invalid::new("channels", wanted.join(", "), rule)));
    }
    for name in wanted.iter().filter(|name| !taken.contains(name)) {
        reader.warn(root, format_args!("there is no channel {name} with a package"));
    }
    if !others.is_empty() {
        reader.warn(root, format_args!("channels that are not imported: {others} (add --channel CHANNEL=COHORT)"));
    }
    Ok(())
}

fn package(reader: &mut Reader<'_>, name: &str, channel: Input<'_>, package: Input<'_>) {
    let item = format!("a package of channel {name}");
    let Some(version) = package.text("version") else { return reader.skip(package, item, "it has no version") };
    let arch = [package, channel]
        .map(|input| Some(input.text("arch")?.trim_end_matches(".0")))
        .into_iter()
        .flatten()
        .find(|arch| !["0", "all"].contains(arch));
    let platform = Platform::parse(match arch {
        None => "any",
        Some("1" | "amd64") => "linux-x86_64",
        Some("2" | "aarch64" | "arm64") => "linux-aarch64",
        Some("3" | "x86") => "linux-i686",
        Some(other) => return reader.skip(package, item, format_args!("arch {other:?} is unknown")),
    });
    let version = reader.version(Some(name), version, package.text("description"));
    let folder = package.text("url").unwrap_or_default();
    let mut add = |input: Input<'_>, name: Option<&str>, sha256, parameters| {
        let slash = if folder.is_empty() || folder.ends_with('/') || name.is_none() { "" } else { "/" };
        let url = format!("{folder}{slash}{}", name.unwrap_or_default());
        let digests = Digests { sha1: input.parsed("hash", digest::hex::<20>), ..Digests::default() };
        reader.file(version, input, File { url: &url, sha256, digests, platform, parameters, ..File::default() })
    };
    let sha256 = package.get("flatcar_action").and_then(|action| action.parsed("sha256", digest::hex::<32>));
    if add(package, package.text("filename"), sha256, Vec::new()) {
        for extra in package.list("extra_files") {
            add(extra, extra.text("name"), extra.parsed("hash256", digest::hex::<32>), vec![(parameter::EXTRA, String::new())]);
        }
    }
}
