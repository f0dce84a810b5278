//! The closing table of an import: what each platform got from the source, and what it gets now. No I/O.

use std::collections::BTreeMap;

use comfy_table::{Table, presets};
use tidegate_dialects::{tauri, usable};
use tidegate_manifest::Served;
use tidegate_manifest::updaters::FoundVersion;
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Catalog, CohortId, Protocol, RolloutState, Version, VersionScheme};

use super::drafts::Planned;

const NOTHING: &str = "nothing";

/// Cohort, platform, before and now.
pub type Row = [String; 4];

pub fn lines(rows: Vec<Row>) -> Vec<String> {
    if rows.is_empty() {
        return Vec::new();
    }
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(["COHORT", "PLATFORM", "BEFORE", "NOW"]).add_rows(rows);
    table.lines().map(|line| line.trim_end().to_owned()).collect()
}

/// The rows of one version, including platforms from earlier imports. `planned` is absent if it was skipped.
pub fn of_version(protocol: Protocol, cohort: &CohortId, found: &FoundVersion, planned: Option<&Planned>) -> Vec<Row> {
    let files = planned.map_or(&[][..], |planned| &planned.files);
    let mut listed: BTreeMap<String, Vec<&str>> = files.iter().map(|file| (file.target().to_string(), Vec::new())).collect();
    for (platform, name) in &found.listed {
        listed.entry(platform.clone()).or_default().push(name);
    }
    let row = |(platform, names): (String, Vec<&str>)| {
        let now = planned.and_then(|planned| {
            let offer =
                offer(planned.release.version.as_ref()?.as_str(), downloads(protocol, Platform::parse(&platform), files))?;
            Some(if planned.is_draft { format!("{offer} (once published)") } else { offer })
        });
        let before = offer(&found.version, names).unwrap_or_else(|| "not in the input".to_owned());
        [cohort.to_string(), platform, before, now.unwrap_or_else(|| NOTHING.to_owned())]
    };
    listed.into_iter().map(row).collect()
}

/// The rows of a stream or feed: its newest files, beside those of the newest release that is being offered.
pub fn of_stream(protocol: Protocol, served: &[Served], catalog: &Catalog, scheme: VersionScheme) -> Vec<Row> {
    let mut listed: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for Served { cohort, platform, version, file } in served {
        listed.entry((cohort, platform, version)).or_default().push(file);
    }
    let row = |((cohort, platform, version), names): ((&CohortId, &String, &String), _)| {
        let releases = catalog.releases().values().map(|stored| &stored.body);
        let offers = releases.filter(|release| release.cohort == *cohort && !release.disabled && !release.dead_end).filter_map(
            |release| {
                let phase = match release.rollout.state {
                    RolloutState::Completed => "",
                    RolloutState::Active => " (rolling out)",
                    RolloutState::Draft | RolloutState::Paused | RolloutState::RolledBack => return None,
                };
                let (version, bundle) = (release.version.as_ref()?.as_str(), &catalog.bundles().get(&release.bundle)?.body);
                // The row `macos` stands for Macs that cannot run an arm64 build.
                let device = Platform::parse(if platform == "macos" { "macos-x86_64" } else { platform });
                let is_arch = |arch: &String| Platform::parse(arch).fit(device).is_some();
                let runs = bundle.requires.attributes.get("arch").is_none_or(|all| all.iter().any(is_arch));
                let is_offered = runs && bundle.state == tidegate_model::BundleState::Ready;
                let offer = offer(version, downloads(protocol, device, &bundle.artifacts)).filter(|_| is_offered)?;
                Some((Version::parse(scheme, version).ok()?, offer + phase))
            },
        );
        let now = offers.max_by(|(one, _), (other, _)| one.precedence(other).unwrap_or(std::cmp::Ordering::Equal));
        let now = now.map_or_else(|| NOTHING.to_owned(), |(_, offer)| offer);
        [cohort.to_string(), platform.clone(), offer(version, names).unwrap_or_default(), now]
    };
    listed.into_iter().map(row).collect()
}

/// The names of the files that a protocol sends to a platform.
fn downloads(protocol: Protocol, platform: Platform<'_>, files: &[Artifact]) -> Vec<String> {
    let fitting = platform.select(files);
    let mut sent: Vec<_> = usable(&fitting, protocol).collect();
    // A platform with an absent part also fits the files of more specific rows.
    if sent.iter().any(|file| file.target() == platform) {
        sent.retain(|file| file.target() == platform);
    }
    match protocol {
        Protocol::Tauri if platform.installer.is_none() => sent = tauri::default_file(&sent).into_iter().collect(),
        Protocol::Tauri | Protocol::Sparkle => sent.truncate(1),
        Protocol::Omaha if !sent.is_empty() => {
            sent.extend(fitting.iter().filter(|file| !file.is_installable() && protocol.missing(file).is_empty()));
        }
        Protocol::Omaha | Protocol::Electron | Protocol::Ddi | Protocol::Cincinnati | Protocol::Openfeature => {}
    }
    sent.into_iter().map(|file| file.file_name().to_owned()).collect()
}

fn offer<T: std::borrow::Borrow<str> + PartialEq>(version: &str, mut names: Vec<T>) -> Option<String> {
    names.dedup();
    (!names.is_empty()).then(|| format!("{version} {}", names.join(", ")))
}
