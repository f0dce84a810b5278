//! Converts a feed to one stream per cohort, and combines their plans.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::platform::Platform;
use tidegate_model::{
    Artifact, Bundle, BundleId, CohortId, Digest, DottedVersion, Invalid, Object, Ppm, Ramp, RampStep, Release, RolloutState,
    Signature, Span, Timestamp, Urgency, Version, VersionText,
};

use super::address;
use super::combined::CombinedPlan;
use super::feed::{self, Feed, File, Item};
use super::target::Target;
use super::xml::Report;
use crate::error::ManifestError;
use crate::limits;
use crate::stream::{self, Defaults, Details, Entry, Known, Order, Plan, Rollout, Stream};
use crate::tree::Mark;
use crate::{Served, Source};

/// Key prefix of a feed's signatures in a bundle; the file name follows.
pub const SIGNATURE_KEY: &str = "sparkle-ed25519:";
/// Likewise for DSA signatures.
pub const DSA_SIGNATURE_KEY: &str = "sparkle-dsa:";

/// Sparkle's groups.
const GROUPS: u32 = 7;

/// Reads the feed and plans all its cohorts at `now`, the default channel's first. `objects` are all products, cohorts, bundles,
/// releases and policies of the cluster.
///
/// # Errors
/// All errors in the feed, or a conflict with the state of a cohort.
pub fn import(source: &Source, target: &Target, objects: &[Object], now: Timestamp) -> Result<Plan, Vec<ManifestError>> {
    let refuse = |invalid| vec![ManifestError::at(&source.name, Mark::default(), invalid)];
    let url = target
        .feed_url
        .as_deref()
        .map(|url| address::resolve(url, None).map_err(|why| refuse(Invalid::new("feed-url", url, why.rule()))));
    let url = url.transpose()?;
    let mut report = Report::new(&source.name, &source.text);
    let mut known = Known::from_objects(objects, &target.product, &target.cohort);
    let mut feed = feed::read(&mut report, &source.name, &source.text, url.as_deref(), known.product)?;
    let cohorts = cohorts(&mut report, &mut feed, target).map_err(refuse)?;
    let all_known: Vec<Known> = cohorts.iter().map(|(cohort, _)| Known::from_objects(objects, &target.product, cohort)).collect();
    let ranks = ranks(&feed, &all_known);
    feed::skip_duplicates(&mut report, &mut feed.items, &ranks);
    let offers = known.releases.iter().any(|release| release.linked && !release.disabled);
    let has_no_items = feed.items.is_empty() || offers && feed.items.iter().all(|item| item.channel.is_some());
    let mut builder = StreamBuilder::new(&feed, ranks, &std::mem::take(&mut known.bundles), now);
    let details: Vec<Details> = feed.items.iter().map(|item| builder.details(item)).collect();

    let mut combined = CombinedPlan::new(target.cohort.clone(), &all_known);
    for ((cohort, channel), mut known) in cohorts.iter().zip(all_known) {
        combined.update_known(&mut known);
        known.insert_unphased = target.insert_unphased;
        let stream = builder.stream(&details, channel.as_deref(), &known, target);
        let planned = stream::plan(&stream, &target.product, cohort, &known);
        combined.add(planned.map_err(|rule| refuse(Invalid::new("", "", rule)))?, channel.as_ref().map(|_| cohort));
    }
    report.warnings.extend(builder.warnings);
    report.warnings.extend(unnamed_followers(objects, target, &cohorts));
    Ok(Plan { has_no_items, served: served(&feed, &cohorts), ..combined.into_plan(report.warnings) })
}

fn served(feed: &Feed, cohorts: &[(CohortId, Option<String>)]) -> Vec<Served> {
    let mut served = Vec::new();
    for ((channel, platform), (version, file)) in &feed.newest {
        for (cohort, _) in cohorts.iter().filter(|(_, own)| own == channel) {
            served.push(Served {
                cohort: cohort.clone(),
                platform: platform.clone(),
                version: version.to_string(),
                file: file.clone(),
            });
        }
    }
    served
}

/// Maps channels to cohorts. Skips items whose channel is not a valid, unused cohort id.
fn cohorts(report: &mut Report<'_>, feed: &mut Feed, target: &Target) -> Result<Vec<(CohortId, Option<String>)>, Invalid> {
    let mut cohorts = vec![(target.cohort.clone(), None)];
    for (channel, cohort) in &target.channels {
        if cohorts.iter().any(|(other, _)| other == cohort) {
            let rule = format!("must have a cohort of its own: {cohort} is taken");
            return Err(Invalid::new("channel", channel, rule));
        }
        cohorts.push((cohort.clone(), Some(channel.clone())));
    }
    let is_listed = |channel: &str| target.channels.iter().any(|(listed, _)| listed == channel);
    let named: BTreeSet<String> = feed.items.iter().filter_map(|item| item.channel.clone()).collect();
    let mut refused: BTreeMap<String, Invalid> = BTreeMap::new();
    for channel in named.into_iter().filter(|channel| !is_listed(channel)) {
        match CohortId::new(&channel) {
            Ok(cohort) if cohorts.iter().any(|(other, _)| *other == cohort) => {
                let rule = format!("must have a cohort of its own: {cohort} is taken (--channel {channel}=COHORT names another)");
                refused.insert(channel.clone(), Invalid::new("sparkle:channel", &channel, rule));
            }
            Ok(cohort) => cohorts.push((cohort, Some(channel))),
            Err(invalid) => drop(refused.insert(channel, invalid.at("sparkle:channel"))),
        }
    }
    cohorts[1..].sort_by(|(_, a), (_, b)| a.cmp(b));
    if cohorts.len() - 1 > limits::APPCAST_CHANNELS_MAX {
        let rule = format!("must be at most {}", limits::APPCAST_CHANNELS_MAX);
        return Err(Invalid::new("channels", (cohorts.len() - 1).to_string(), rule));
    }
    feed.items.retain(|item| match item.channel.as_ref().and_then(|channel| refused.get(channel)) {
        Some(invalid) => {
            report.skip(item.offset, &item.name(), invalid.clone());
            false
        }
        None => true,
    });
    Ok(cohorts)
}

/// Warns of following cohorts that are not in the feed. They may never have been channels, so they stay unchanged.
fn unnamed_followers(objects: &[Object], target: &Target, cohorts: &[(CohortId, Option<String>)]) -> Vec<String> {
    let follower = |object: &Object| match object {
        Object::Cohort(stored)
            if stored.body.product == target.product && stored.body.follows.as_ref() == Some(&target.cohort) =>
        {
            Some(stored.body.id.clone())
        }
        _ => None, // Only cohorts follow.
    };
    let unnamed = objects.iter().filter_map(follower).filter(|id| cohorts.iter().all(|(cohort, _)| cohort != id));
    unnamed.map(|id| format!("cohort {id} follows {} but is not a channel of the feed: it is unchanged", target.cohort)).collect()
}

/// Ranks all versions of the feed and the cohorts. Equal versions have the same rank.
fn ranks(feed: &Feed, known: &[Known]) -> BTreeMap<VersionText, DottedVersion> {
    let of_releases = known.iter().flat_map(|known| &known.releases).filter_map(|release| release.version.as_ref());
    let texts: BTreeSet<&VersionText> = feed.items.iter().map(|item| &item.version).chain(of_releases).collect();
    let read = |text: &VersionText| Version::parse(feed.scheme, text.as_str()).ok().map(|version| (version, text.clone()));
    let mut versions: Vec<(Version, VersionText)> = texts.into_iter().filter_map(read).collect();
    let order = |a: &Version, b: &Version| a.precedence(b).unwrap_or(Ordering::Equal);
    versions.sort_by(|(a, _), (b, _)| order(a, b));
    let mut ranks = BTreeMap::new();
    let mut rank = 0_u64;
    for (i, (version, text)) in versions.iter().enumerate() {
        if i == 0 || order(&versions[i - 1].0, version) != Ordering::Equal {
            rank += 1;
        }
        ranks.insert(text.clone(), DottedVersion::parse(&rank.to_string()).expect("a number is a dotted version"));
    }
    ranks
}

struct StreamBuilder<'f> {
    feed: &'f Feed,
    ranks: BTreeMap<VersionText, DottedVersion>,
    // Hash of each version's full file, from the feed or an earlier import.
    bases: BTreeMap<VersionText, String>,
    now: Timestamp,
    warnings: Vec<String>,
}

impl<'f> StreamBuilder<'f> {
    fn new(
        feed: &'f Feed,
        ranks: BTreeMap<VersionText, DottedVersion>,
        bundles: &BTreeMap<BundleId, Bundle>,
        now: Timestamp,
    ) -> Self {
        let mut bases = BTreeMap::new();
        for item in &feed.items {
            if let Some(file) = item.files.first().filter(|file| file.delta_from.is_none()) {
                bases.entry(item.version.clone()).or_insert_with(|| sha256(file));
            }
        }
        for bundle in bundles.values() {
            let full = bundle.artifacts.iter().find(|artifact| artifact.base_sha256.is_none());
            if let Some((version, full)) = bundle.version.as_ref().zip(full) {
                bases.entry(version.clone()).or_insert_with(|| full.sha256.clone());
            }
        }
        Self { feed, ranks, bases, now, warnings: Vec::new() }
    }

    fn details(&mut self, item: &Item) -> Details {
        let mut artifacts = Vec::new();
        for file in &item.files {
            let base_sha256 = match file.delta_from.as_ref().map(|from| (from, self.bases.get(from).cloned())) {
                None => None,
                Some((_, Some(base))) => Some(base),
                Some((from, None)) => {
                    let (version, name) = (&item.version, &file.name);
                    self.warn(format!("{version}: delta {name} is left out: it is against {from}, which is unknown"));
                    continue;
                }
            };
            artifacts.push(Artifact {
                name: file.name.clone(),
                size: file.length,
                sha256: sha256(file),
                base_sha256,
                url: Some(file.url.clone()),
                digests: Default::default(),
                signature: None,
                platform: Platform::parse(&file.platform).with_parameters(&file.parameters),
            });
        }
        if item.files.iter().any(|file| file.sha256.is_none()) {
            self.warn_of_placeholder(&item.version);
        }
        let is_kept = |file: &&File| artifacts.iter().any(|artifact| artifact.name == file.name);
        let signatures = item.files.iter().filter(is_kept).flat_map(|file| {
            [(SIGNATURE_KEY, &file.signature), (DSA_SIGNATURE_KEY, &file.dsa_signature)].into_iter().filter_map(
                |(prefix, text)| Some(Signature { key: format!("{prefix}{}", file.name), signature: Some(text.clone()?) }),
            )
        });
        let own = item.version.as_str();
        Details {
            urgency: item.urgency.clone(),
            install_mode: item.install_mode.clone(),
            requirement: item.requirement.clone(),
            signatures: signatures.collect(),
            artifacts,
            published_at: item.date,
            notes: item.notes.clone(),
            version_requirement: item.from.as_ref().map(|from| format!(">={from}, <{own}")),
        }
    }

    fn warn(&mut self, text: String) {
        if self.warnings.len() < limits::ERRORS_MAX {
            self.warnings.push(text);
        }
    }

    fn warn_of_placeholder(&mut self, version: &VersionText) {
        const TEXT: &str = "the feed names no SHA-256 of its files (tidegate:sha256): a hash of their metadata is used as a placeholder, \
                            and devices that compare it with a download will refuse it; beginning with";
        if !self.warnings.iter().any(|warning| warning.starts_with(TEXT)) {
            self.warn(format!("{TEXT} {version}"));
        }
    }

    /// A cohort's stream: its channel's items, plus default-channel items that are fully rolled out or already in the cohort.
    fn stream(&mut self, details: &[Details], channel: Option<&str>, known: &Known, target: &Target) -> Stream {
        let mut entries: BTreeMap<DottedVersion, Entry> = BTreeMap::new();
        // The last attempt at each version.
        let rank_of = |release: &Release| release.version.as_ref().and_then(|text| self.ranks.get(text)).copied();
        let linked = known.releases.iter().filter(|release| release.linked);
        let linked: BTreeMap<DottedVersion, &Release> = linked.filter_map(|release| Some((rank_of(release)?, release))).collect();
        for (item, details) in self.feed.items.iter().zip(details) {
            let is_own = item.channel.as_deref() == channel;
            let Some(version) = self.ranks.get(&item.version).copied() else { continue };
            if !is_own && (channel.is_none() || item.channel.is_some()) {
                continue;
            }
            let release = linked.get(&version);
            let mut entry = self.entry(item, details.clone(), version);
            let is_rolled_out = entry.is_full_at(self.now) || item.urgency == Urgency::Critical;
            if !is_own && (entries.contains_key(&version) || !is_rolled_out && release.is_none()) {
                continue;
            }
            let has_completed = release.is_some_and(|release| {
                release.rollout.state == RolloutState::Completed && !stream::is_disabled_by_import(release)
            });
            if entry.throttle().is_some() && (has_completed || !is_own && is_rolled_out) {
                entry.rollout = Some(Rollout::Full);
                if is_own && item.urgency != Urgency::Critical {
                    self.warn(format!("{}: is already fully rolled out and stays so, although the feed phases it", item.version));
                }
            }
            entries.insert(version, entry);
        }
        Stream {
            written_at: Some(self.now),
            entries: entries.into_values().collect(),
            warnings: Vec::new(),
            payloads: BTreeMap::new(),
            order: Order::Ranked(self.ranks.clone()),
            has_barriers: false,
            defaults: Defaults {
                scheme: self.feed.scheme,
                client_phased: true,
                follows: channel.map(|_| target.cohort.clone()),
                auto_complete: true,
                interactive_bypasses_phase: true,
            },
        }
    }

    fn entry(&self, item: &Item, details: Details, version: DottedVersion) -> Entry {
        let ramp = |interval: Span| match interval {
            // 0% before the date, 100% from then on.
            Span::ZERO => Ramp::Steps(vec![RampStep { offset: Span::ZERO, share: Ppm::EVERYBODY }]),
            interval => Ramp::Groups { groups: GROUPS, interval },
        };
        let throttled =
            item.date.zip(item.interval).map(|(origin, interval)| Rollout::Throttled { origin, ramp: ramp(interval) });
        let text = item.version.clone();
        let mut entry = Entry { text, version, barrier: None, dead_end: None, rollout: throttled, details: Some(details) };
        if entry.rollout.is_none() {
            entry.rollout = Some(Rollout::Unstated);
        } else if entry.is_full_at(self.now) {
            entry.rollout = Some(Rollout::Full);
        }
        entry
    }
}

/// The SHA-256 from the feed, or a placeholder.
fn sha256(file: &File) -> String {
    file.sha256.clone().unwrap_or_else(|| placeholder_sha256(&file.url, file.length, file.signature.as_deref()))
}

/// A hash of a file's metadata, which identifies it when its SHA-256 is unknown.
pub fn placeholder_sha256(url: &str, length: u64, signature: Option<&str>) -> String {
    let metadata = match signature {
        // The signature identifies the content, whatever the URL.
        Some(signature) => format!("{length}\n{signature}"),
        None => format!("{length}\n\n{url}"),
    };
    Digest::of("appcast enclosure", metadata.as_bytes()).to_string()
}
