//! Builds the commands that make a cohort match a stream.

mod flags;
mod linked;
mod merge;
mod names;
mod policy;
mod staged;

use std::collections::BTreeMap;

use tidegate_model::{
    Bundle, Cohort, CohortId, Command, Document, DottedVersion, Product, ProductId, Release, ReleaseId, ReleaseSpec, Requirement,
    RolloutState, Spec, Transition, Verb, VersionScheme,
};

use self::flags::Flags;
use self::names::Names;
use super::entry::{Details, Entry, Order, Stream};
use super::graph::{Graph, Node, NodeIndex, Purpose, Role, Wanted};
use super::{Commands, Known, Plan};
use crate::scalar::print_instant;

/// Plans an import.
///
/// # Errors
/// The stream conflicts with the state of the cohort.
pub fn plan(stream: &Stream, product: &ProductId, cohort: &CohortId, known: &Known) -> Result<Plan, String> {
    if let Some(scheme) = known.product.filter(|scheme| *scheme != stream.defaults.scheme) {
        let own = stream.defaults.scheme;
        return Err(format!("product {product} has versions of scheme {scheme:?} but the stream has {own:?} ones"));
    }
    let linked: Vec<&Release> = known.releases.iter().filter(|release| release.linked).collect();
    let graph = graph_of(&linked, &stream.order)?;
    let staged = staged::version(stream, &graph, &linked).filter(|_| !known.is_unstaged);
    let remaining = match staged {
        Some(staged) => Some(staged::without_waiting(stream, &graph, staged)),
        None => (!known.is_unstaged && !known.insert_unphased).then(|| staged::without_insertions(stream, &graph)),
    };
    let stream = remaining.as_ref().unwrap_or(stream);
    let wanted = wanted(stream, &graph)?;
    let Some((extended, links)) = graph.extended(&wanted) else {
        return Err(format!("the graph of cohort {cohort} cannot be reordered to match the stream"));
    };
    let mut planner = Planner {
        stream,
        product,
        cohort,
        known,
        linked,
        latest_before: graph.latest(),
        latest: extended.latest(),
        newest_offered: stream.newest_offered(),
        staged,
        before: graph,
        graph: extended,
        names: Names::new(product, cohort, known),
        commands: Commands::default(),
        plan: Plan { warnings: stream.warnings.clone(), ..Plan::default() },
    };
    planner.containers();
    planner.existing()?;
    planner.new_releases(&links)?;
    Ok(planner.into_plan())
}

fn graph_of(linked: &[&Release], order: &Order) -> Result<Graph, String> {
    let indices: BTreeMap<&ReleaseId, NodeIndex> =
        linked.iter().enumerate().map(|(index, release)| (&release.id, index)).collect();
    let node = |release: &&Release| {
        let version = release.version.as_ref().and_then(|text| order.sort_key(text));
        let version = version
            .ok_or_else(|| format!("release {} has no version like the stream's: import into a cohort of its own", release.id))?;
        let is_stop = names::is_stop(release);
        Ok(Node {
            id: Some(release.id.clone()),
            version,
            next: release.next.as_ref().and_then(|next| indices.get(next).copied()),
            role: if is_stop { Role::Stop } else { Role::Version },
            is_limitable: matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused | RolloutState::RolledBack),
        })
    };
    Ok(Graph { nodes: linked.iter().map(node).collect::<Result<_, String>>()? })
}

/// The versions that the graph must contain: offered ones and dead ends.
fn wanted(stream: &Stream, graph: &Graph) -> Result<Vec<Wanted>, String> {
    let newest = stream.newest_offered();
    let stops = names::Stops::new(stream, graph);
    let purpose = |entry: &Entry| -> Result<Purpose, String> {
        if entry.dead_end.is_some() {
            return Ok(Purpose::DeadEnd { stop: stops.version_for(entry)? });
        }
        let is_throttled = newest == Some(entry.version) && entry.throttle().is_some();
        Ok(if is_throttled { Purpose::Throttled } else { Purpose::Offered })
    };
    let entries = stream.entries.iter().filter(|entry| entry.is_offered() || entry.dead_end.is_some());
    entries.map(|entry| Ok(Wanted { version: entry.version, purpose: purpose(entry)? })).collect()
}

struct Planner<'a> {
    stream: &'a Stream,
    product: &'a ProductId,
    cohort: &'a CohortId,
    known: &'a Known,
    // In the order of the nodes of `before`, which are the first ones of `graph`.
    linked: Vec<&'a Release>,
    before: Graph,
    latest_before: Option<NodeIndex>,
    graph: Graph,
    latest: Option<NodeIndex>,
    newest_offered: Option<DottedVersion>,
    // The version that has the cohort's default stages.
    staged: Option<DottedVersion>,
    names: Names<'a>,
    commands: Commands,
    plan: Plan,
}

impl<'a> Planner<'a> {
    fn containers(&mut self) {
        if self.known.product.is_none() {
            let product = Product {
                version_scheme: self.stream.defaults.scheme,
                allow_unregistered: true,
                default_cohort: Some(self.cohort.clone()),
                client_phased: self.stream.defaults.client_phased,
                ..Product::new(self.product.clone())
            };
            let scheme = match product.version_scheme {
                VersionScheme::Dotted => "dotted",
                VersionScheme::SemVer => "semantic",
                VersionScheme::Integer => "whole-number",
            };
            let phasing = if product.client_phased { ", accepts the groups that devices report" } else { "" };
            self.plan
                .summary
                .push(format!("new product {}: {scheme} versions, open to unregistered devices{phasing}", self.product));
            self.apply(Spec::Product(product));
        }
        if !self.known.has_cohort {
            let cohort = Cohort {
                follows: self.stream.defaults.follows.clone(),
                ..Cohort::new(self.cohort.clone(), self.product.clone())
            };
            let follows = cohort.follows.as_ref().map_or_else(String::new, |other| format!(", follows {other}"));
            self.plan.summary.push(format!("new cohort {}{follows}", self.cohort));
            self.apply(Spec::Cohort(cohort));
        }
    }

    /// Updates existing releases.
    fn existing(&mut self) -> Result<(), String> {
        let representatives = self.graph.representatives();
        let latest_before = self.latest_before;
        let latest_stays = latest_before == self.latest;
        let versions = self.before.representatives();
        for (index, release) in self.linked.clone().into_iter().enumerate() {
            let node = &self.graph.nodes[index];
            let is_representative = representatives.get(&node.version) == Some(&index) && node.role == Role::Version;
            let entry = self.stream.entry(node.version);
            let is_throttled_latest =
                is_representative && latest_stays && latest_before == Some(index) && self.is_newest_throttled(entry);
            let flags = match node.role {
                Role::Stop => Flags::of_stop(self.is_stop_of_dead_end(node, &versions)),
                Role::Version if is_representative => Flags::of_entry(self.stream, entry, is_throttled_latest),
                Role::Version => Flags::of_earlier_attempt(entry),
            };
            let flags = flags.merged(self.stream, release);
            self.reconcile_state(release, index, &flags, latest_stays)?;
            self.reconcile_fields(release, &flags, entry, is_throttled_latest);
        }
        Ok(())
    }

    /// Whether the entry is limited, by the stream's ramp or by the cohort's default stages.
    fn is_newest_throttled(&self, entry: Option<&Entry>) -> bool {
        let has_ramp = |entry: &Entry| entry.throttle().is_some() && self.newest_offered == Some(entry.version);
        entry.is_some_and(|entry| entry.is_offered() && (has_ramp(entry) || self.staged == Some(entry.version)))
    }

    /// True if the version that a stop belongs to, the greatest one below, is a dead end now.
    fn is_stop_of_dead_end(&self, stop: &Node, versions: &BTreeMap<DottedVersion, NodeIndex>) -> bool {
        let own = versions.range(..stop.version).next_back().and_then(|(version, _)| self.stream.entry(*version));
        own.is_some_and(|entry| entry.dead_end.is_some())
    }

    /// Completes an ACTIVE release that is fully rolled out or no longer the latest.
    fn reconcile_state(&mut self, release: &Release, index: NodeIndex, flags: &Flags, latest_stays: bool) -> Result<(), String> {
        let is_latest = self.latest_before == Some(index);
        // A disabled latest release stays ACTIVE, so that its ramp can continue if its entry returns.
        let reason = match (flags.is_full, is_latest && latest_stays) {
            (true, _) => Some("the stream offers it to everybody"),
            (false, true) => None,
            (false, false) => Some("another release follows it in the stream"),
        };
        match release.rollout.state {
            RolloutState::Active => {
                if let Some(reason) = reason {
                    self.plan.summary.push(format!("complete {}: {reason}", release.id));
                    self.commands.completions.push(Command::Transition(Transition {
                        reason: Some(reason.to_owned()),
                        ..Transition::new(release.id.clone(), Verb::Complete)
                    }));
                }
            }
            RolloutState::Paused if is_latest && !latest_stays => {
                return Err(format!(
                    "release {} was paused manually and another one must follow it: resume or withdraw it first",
                    release.id
                ));
            }
            RolloutState::Paused if flags.is_offered => self.warn(release, "was paused manually and stays so"),
            RolloutState::RolledBack if flags.is_offered => self.warn(release, "was withdrawn manually and stays so"),
            RolloutState::Draft | RolloutState::Paused | RolloutState::RolledBack | RolloutState::Completed => {}
        }
        Ok(())
    }

    /// Applies the flags, and for the throttled latest its ramp, where they differ.
    fn reconcile_fields(&mut self, release: &Release, flags: &Flags, entry: Option<&Entry>, is_throttled_latest: bool) {
        let mut spec = ReleaseSpec::of(release);
        let mut changes = flags.write(release, &mut spec);
        if flags.is_offered && flags::is_disabled_manually(release) {
            self.warn(release, "was disabled manually and stays so");
        }
        if let Some(warning) = flags.warning.as_ref().filter(|_| !changes.is_empty()) {
            self.warn(release, warning);
        }
        if let Some(details) = entry.and_then(|entry| entry.details.as_ref()) {
            // The date of the document would move the origin of a default ramp.
            let is_staged = entry.is_some_and(|entry| self.staged == Some(entry.version));
            let details = Details { published_at: details.published_at.filter(|_| !is_staged), ..details.clone() };
            self.reconcile_details(release, &details, &mut spec, &mut changes);
        }
        if is_throttled_latest && let Some((origin, ramp)) = entry.and_then(Entry::throttle) {
            if release.published_at != Some(origin) {
                spec.published_at = Some(origin);
                changes.retain(|change| !change.starts_with("published"));
                changes.push(format!("starts at {}", print_instant(origin)));
            }
            let is_ours = matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused);
            match policy::with_ramp(self.known.policies.get(&release.id), &release.id, ramp) {
                Ok(Some(policy)) if is_ours => {
                    self.plan.summary.push(format!("{}: {}", release.id, policy::describe(ramp)));
                    self.apply(Spec::Policy(policy));
                }
                Ok(_) => {}
                Err(warning) => self.warn(release, &warning),
            }
        }
        if !changes.is_empty() {
            self.plan.summary.push(format!("{}: {}", release.id, changes.join(", ")));
            self.apply(Spec::Release(Box::new(spec)));
        }
    }

    /// Updates a release's details. Bundles are immutable, so a changed requirement is set on the release.
    fn reconcile_details(&mut self, release: &Release, item: &Details, spec: &mut ReleaseSpec, changes: &mut Vec<String>) {
        let bundle = self.known.bundles.get(&release.bundle);
        let details = merge::details(item, release, bundle);
        let fields = [
            ("urgency", spec.urgency != details.urgency),
            ("install mode", spec.install_mode != details.install_mode),
            ("requirement", spec.requirement != details.requirement),
            ("version requirement", spec.version_requirement != details.version_requirement),
        ];
        changes.extend(fields.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name.to_owned()));
        spec.version_requirement = details.version_requirement;
        if let Some(at) = details.published_at.filter(|at| spec.published_at != Some(*at)) {
            changes.push(format!("published at {}", print_instant(at)));
        }
        spec.urgency = details.urgency;
        spec.install_mode = details.install_mode;
        spec.requirement = details.requirement;
        spec.published_at = details.published_at;
        let Some(bundle) = bundle else { return };
        if is_looser(&item.requirement, &bundle.requires) {
            self.warn(release, &format!("bundle {} is immutable and has stricter requirements than the stream", bundle.id));
        }
        if bundle.artifacts != details.artifacts {
            let advice = "to release other files, give them a new version and import again";
            self.warn(release, &format!("bundle {} is immutable and keeps the files it was imported with; {advice}", bundle.id));
        } else if bundle.signatures != details.signatures {
            self.plan.summary.push(format!("bundle {}: signatures", bundle.id));
            self.apply(Spec::Bundle(Bundle { signatures: details.signatures, ..bundle.clone() }));
        }
    }

    fn apply(&mut self, spec: Spec) {
        self.commands.documents.push(Document { spec, expected_version: None });
    }

    fn warn(&mut self, release: &Release, text: &str) {
        self.plan.warnings.push(format!("{}: {text}", release.id));
    }

    fn into_plan(mut self) -> Plan {
        // The display order: containers, bundles, releases, policies.
        self.commands.documents.sort_by_key(|document| document.spec.kind());
        Plan { commands: self.commands.into_vec(), ..self.plan }
    }
}

/// True if `wanted` admits a device that `stored` excludes.
fn is_looser(wanted: &Requirement, stored: &Requirement) -> bool {
    let is_lower = stored.os_min.is_some_and(|stored| wanted.os_min.is_none_or(|wanted| wanted < stored));
    let is_higher = stored.os_max.is_some_and(|stored| wanted.os_max.is_none_or(|wanted| wanted > stored));
    is_lower || is_higher || stored.attributes.iter().any(|asked| wanted.attributes.get(asked.0) != Some(asked.1))
}

/// True for a release that an import has disabled, and may enable again.
pub fn is_disabled_by_import(release: &Release) -> bool {
    release.disabled && !flags::is_disabled_manually(release)
}
