//! `import electron|tauri|nebraska|hawkbit`: imports draft releases and device records.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_manifest::print as manifest_print;
use tidegate_manifest::updaters::{self, Found, FoundVersion, Updater};
use tidegate_model::{
    Catalog, Cohort, CohortId, Command, Document, ObjectRef, Product, Scheme, Spec, VersionScheme, VersionText,
};
use tidegate_planning::release::{Target, new_product, version};

use super::comparison::{self, Row};
use super::drafts::{Effect, Planned, Planner};
use super::{devices, entries, product};
use crate::cli::Output;
use crate::cli::import::ImportFiles;
use crate::commands::apply::report;
use crate::commands::release::target;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_text};
use crate::{files, lookup};

/// The format, with its own options.
pub struct Options {
    pub updater: Updater,
    /// The cohort of each Nebraska channel; by default that of the import.
    pub cohorts: Vec<(String, Option<CohortId>)>,
    /// The version of hawkBit targets that name none.
    pub installed_version: Option<VersionText>,
}

impl Options {
    pub fn new(updater: Updater) -> Self {
        Self { updater, cohorts: Vec::new(), installed_version: None }
    }
}

/// Runs one of these imports.
pub async fn import(client: &Client, output: Output, arguments: &ImportFiles, options: &Options) -> Outcome {
    let found = read(arguments, options)?;
    let mut target = target(client, Some(&arguments.product), arguments.cohort.as_deref()).await?;
    let stored = lookup::find::<Product>(client, &ObjectRef::Product(target.product.clone())).await?;
    let (catalog, _) = lookup::catalog(client, &target.product).await?;
    let mut wanted = stored.as_ref().map_or_else(|| new_product(&target), |stored| stored.body.clone());
    if catalog.bundles().is_empty() && needs_dotted_versions(target.scheme, &found) {
        note(format!("product {} gets dotted versions, which the input needs", target.product));
        (target.scheme, wanted.version_scheme) = (Scheme::Dotted, VersionScheme::Dotted);
    }
    let (releases, rows) = plan(Planner::new(&catalog, arguments.new_release), &target, &wanted, &found.versions, options);
    for blocked in releases.iter().filter(|planned| planned.effect == Effect::Blocked) {
        note(format!(
            "warning: {} is published, so its files cannot change; to create a new release with the merged files:",
            blocked.release.id
        ));
        note(format!("  {} --new-release", command_line(arguments, options)));
    }
    if found.devices.is_empty() && releases.iter().all(|planned| planned.effect == Effect::Blocked) {
        let why =
            if releases.is_empty() { "the input has no usable version or device" } else { "published bundles are immutable" };
        return Err(Failure::usage(format!("nothing was imported: {why}")));
    }
    let records = devices::changed_records(client, &target, found.devices).await?;
    product::enable(&mut wanted, &target, options.updater.protocol()).iter().for_each(note);
    let containers: Vec<_> =
        product::document(wanted, stored.as_deref()).into_iter().chain(new_cohorts(&catalog, &target, &releases)).collect();
    let first = (!containers.is_empty()).then(|| vec![Command::Apply(containers)]);
    let entries = entries::pack(first.into_iter().chain(releases.iter().map(|planned| planned.commands.clone())));
    if arguments.dry_run {
        show(&entries.concat(), &records);
    } else if entries.is_empty() && records.is_empty() {
        note("nothing new to import");
    } else {
        let id = request_id(client, &arguments.request)?;
        if !entries.is_empty() {
            report(output, &entries::commit_all(client, &entries, &id).await?, false);
        }
        devices::write_devices(client, &records).await?;
        report_drafts(releases, target.scheme);
    }
    comparison::lines(rows).iter().for_each(note);
    Ok(())
}

fn read(arguments: &ImportFiles, options: &Options) -> Outcome<Found> {
    let mut found = updaters::read(&options.updater, &files::sources(&arguments.files)?, arguments.url.as_deref())?;
    for warning in &found.warnings {
        note(format!("warning: {warning}"));
    }
    for device in found.devices.iter_mut().filter(|device| device.installed_version.is_none()) {
        device.installed_version.clone_from(&options.installed_version);
    }
    Ok(found)
}

/// Plans each version, and skips those that cannot be imported.
fn plan(
    mut planner: Planner<'_>,
    target: &Target,
    product: &Product,
    versions: &[FoundVersion],
    options: &Options,
) -> (Vec<Planned>, Vec<Row>) {
    let (mut releases, mut rows) = (Vec::new(), Vec::new());
    for found in versions {
        let mapped = options.cohorts.iter().find(|(channel, _)| found.channel.as_ref() == Some(channel));
        let cohort = mapped.and_then(|(_, cohort)| cohort.clone()).unwrap_or_else(|| target.cohort.clone());
        if let Some((channel, None)) = mapped.filter(|(channel, _)| !channel.eq_ignore_ascii_case(cohort.as_str())) {
            note(format!("warning: channel {channel} goes into cohort {cohort}; --channel {channel}=COHORT names another"));
        }
        let target = Target { is_default_cohort: product.default_cohort.as_ref() == Some(&cohort), cohort, ..target.clone() };
        let planned =
            planner.plan(&target, found).inspect_err(|why| note(format!("warning: skipped {}: {why}", found.version))).ok();
        rows.extend(comparison::of_version(options.updater.protocol(), &target.cohort, found, planned.as_ref()));
        releases.extend(planned);
    }
    for warning in planner.warnings {
        note(format!("warning: {warning}"));
    }
    (releases, rows)
}

/// Whether dotted numbers accept more of the versions, such as `1.0.0.17`.
fn needs_dotted_versions(scheme: Scheme, found: &Found) -> bool {
    let installed = found.devices.iter().filter_map(|device| Some(device.installed_version.as_ref()?.as_str()));
    let all: BTreeSet<&str> = found.versions.iter().map(|found| found.version.as_str()).chain(installed).collect();
    let accepted = |scheme| all.iter().filter(|text| version(scheme, text).is_ok()).count();
    accepted(Scheme::Dotted) > accepted(scheme)
}

fn new_cohorts(catalog: &Catalog, target: &Target, releases: &[Planned]) -> Vec<Document> {
    let used: BTreeSet<_> =
        releases.iter().map(|planned| &planned.release.cohort).chain(target.is_new.then_some(&target.cohort)).collect();
    let missing = used.into_iter().filter(|&id| !catalog.cohorts().contains_key(&(target.product.clone(), id.clone()))).cloned();
    missing.map(|id| Document { spec: Spec::Cohort(Cohort::new(id, target.product.clone())), expected_version: None }).collect()
}

/// This import as a shell command, without the connection flags, which may hold a token.
fn command_line(arguments: &ImportFiles, options: &Options) -> String {
    let quoted = |word: &str| {
        let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=@".contains(c));
        if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
    };
    let format = match options.updater {
        Updater::Electron => "electron",
        Updater::Tauri => "tauri",
        Updater::Nebraska { .. } => "nebraska",
        Updater::Hawkbit => "hawkbit",
    };
    let channels = options.cohorts.iter().map(|(channel, cohort)| {
        ("channel", Some(cohort.as_ref().map_or_else(|| channel.clone(), |cohort| format!("{channel}={cohort}"))))
    });
    let flags =
        [("product", Some(arguments.product.clone())), ("cohort", arguments.cohort.clone()), ("url", arguments.url.clone())];
    let flags = flags.into_iter().chain(channels).filter_map(|(name, value)| Some(format!("--{name} {}", quoted(&value?))));
    let words: Vec<_> = arguments.files.iter().map(|path| quoted(&path.to_string_lossy())).chain(flags).collect();
    format!("tidegate import {format} {}", words.join(" "))
}

fn show(commands: &[Command], records: &[Document]) {
    let applied = commands.iter().filter_map(|command| match command {
        Command::Apply(documents) => Some(documents),
        _ => None, // A manifest cannot express the deletion of a draft.
    });
    let manifests: Vec<_> = applied.flatten().chain(records).map(manifest_print::document).collect();
    print_text(&manifest_print::to_yaml(&manifests));
    let is_merge = commands.iter().any(|command| matches!(command, Command::Delete(_)));
    let condition = if is_merge { " once the drafts that it replaces are deleted" } else { "" };
    note(format!("nothing was changed; `tidegate apply -f` accepts this manifest{condition}"));
}

/// Lists the drafts oldest first, which is the order to publish them in.
fn report_drafts(mut releases: Vec<Planned>, scheme: Scheme) {
    let parse = |planned: &Planned| scheme.version(planned.release.version.as_ref()?.as_str());
    releases.sort_by(|a, b| parse(a).zip(parse(b)).and_then(|(a, b)| a.precedence(&b)).unwrap_or(std::cmp::Ordering::Equal));
    for Planned { effect, release, .. } in releases {
        let (id, action) = match effect {
            Effect::Created => (release.id, "created a draft"),
            Effect::Merged => (release.id, "merged into the draft"),
            Effect::Unchanged | Effect::Blocked => continue,
        };
        note(format!("{action}; to publish it: tidegate rollout publish {id}"));
        if release.required {
            note(format!("{id} is a required step: publish and complete it before any later version, or devices skip it"));
        }
    }
}
