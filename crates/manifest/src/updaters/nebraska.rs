//! Nebraska: an application as its API shows it. It has a channel for each name and architecture, which points to a package.

use std::collections::BTreeSet;

use tidegate_model::platform::{Platform, parameter};
use tidegate_model::{Digests, Invalid};

use super::digest;
use super::reader::{File, Reader};
use crate::error::ManifestError;
use crate::input::Input;

/// Nebraska's value for no limit on the updates of a period.
const UNLIMITED: u64 = 900_000;

pub(super) fn read(reader: &mut Reader<'_>, root: Input<'_>, wanted: &[String]) -> Result<(), ManifestError> {
    if root.get("channels").is_none() && root.get("packages").is_some() {
        floors(reader, root, wanted);
        return Ok(());
    }
    let channels = root.get("channels").ok_or_else(|| root.missing("channels", "a Nebraska application"))?;
    let (mut taken, mut others) = (BTreeSet::new(), BTreeSet::new());
    let mut ids = BTreeSet::new();
    for channel in channels.items() {
        let name = channel.text("name").unwrap_or_default();
        match (wanted.iter().find(|wanted| wanted.eq_ignore_ascii_case(name)), channel.get("package")) {
            (Some(name), Some(input)) => {
                taken.insert(name);
                ids.extend(channel.text("id"));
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
    root.list("groups").into_iter().for_each(|input| group(reader, input, &ids));
    Ok(())
}

/// Machines name their group as their track, which selects the cohort of that name or else the default one. Names what they lose.
fn group(reader: &mut Reader<'_>, group: Input<'_>, imported: &BTreeSet<&str>) {
    let name = group.text("track").or(group.text("name")).unwrap_or_default();
    let channel = group.get("channel").and_then(|channel| channel.text("name")).unwrap_or_default();
    let is_imported = group.text("channel_id").is_some_and(|id| imported.contains(id));
    let limit = group.parsed("policy_max_updates_per_period", |text| text.parse::<u64>().ok()).filter(|limit| *limit < UNLIMITED);
    let is_on = |field| group.flag(field) == Some(true);
    let rules = [
        (channel.is_empty() && !is_imported).then(|| "it has no channel (add a cohort of its name without releases)".to_owned()),
        (!channel.is_empty() && (!is_imported || !channel.eq_ignore_ascii_case(name)))
            .then(|| format!("it follows channel {channel} (import that with --channel {channel}={name})")),
        (group.flag("policy_updates_enabled") == Some(false)).then(|| "its updates are disabled (add a freeze hold)".to_owned()),
        is_on("policy_office_hours").then(|| "it updates in office hours (add a window hold)".to_owned()),
        is_on("policy_safe_mode").then(|| "it has safe mode (add a policy with a gate)".to_owned()),
        limit.map(|limit| {
            format!(
                "it allows {limit} updates per {} (set max_unavailable)",
                group.text("policy_period_interval").unwrap_or("period")
            )
        }),
    ];
    group.consume();
    let rules = Vec::from_iter(rules.into_iter().flatten()).join("; ");
    if !rules.is_empty() {
        reader.warn(group, format_args!("the machines of group {name} get the releases of the default cohort, unless one has that name. Not imported: {rules}"));
    }
}

/// The response of `/api/channels/ID/floors`, which does not name its channel.
fn floors(reader: &mut Reader<'_>, root: Input<'_>, wanted: &[String]) {
    for floor in root.list("packages") {
        let version = floor.text("version").unwrap_or_default();
        match wanted {
            _ if floor.flag("is_floor") != Some(true) => reader.skip(floor, format_args!("package {version}"), "it is no floor"),
            [name] => {
                package(reader, name, floor, floor);
                let index = reader.version(Some(name), version, None);
                reader.found.versions[index.0].is_required = true;
            }
            _ => reader.skip(floor, format_args!("floor {version}"), "machines would skip it; import one --channel at a time"),
        }
    }
    root.consume();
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
