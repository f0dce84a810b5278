//! Plans new bundles and releases.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{
    Bundle, BundleId, Command, DottedVersion, InstallMode, Release, ReleaseId, ReleaseSpec, Requirement, Spec, Transition,
    Urgency, Verb, VersionText,
};

use super::super::entry::Entry;
use super::super::graph::{Node, NodeIndex, Role};
use super::flags::Flags;
use super::{Planner, policy};
use crate::limits;

/// A new release before its edges are known.
struct NewRelease<'a> {
    index: NodeIndex,
    entry: &'a Entry,
    id: ReleaseId,
    bundle: BundleId,
}

/// What the edges of new releases depend on.
struct LinkContext {
    // The one that is published, not adopted.
    draft: Option<NodeIndex>,
    // The latest release until the draft is published.
    interim_latest: Option<NodeIndex>,
    // The predecessors of each node.
    predecessors: Vec<Vec<NodeIndex>>,
}

impl<'a> Planner<'a> {
    /// Bundles and releases for the nodes that are to be linked.
    pub(super) fn new_releases(&mut self, links: &[NodeIndex]) -> Result<(), String> {
        let attempts = self.attempts();
        let mut named: Vec<NewRelease<'a>> = Vec::new();
        // By version, the new releases of dead ends.
        let mut dead_ends: BTreeMap<DottedVersion, ReleaseId> = BTreeMap::new();
        for index in links {
            let Node { version, role, .. } = self.graph.nodes[*index];
            let own = match role {
                Role::Version => self.stream.entry(version),
                // A stop uses the bundle of its dead end.
                Role::Stop => self.stream.entry_below(version),
            };
            let Some(entry) = own else { continue };
            let earlier = attempts.get(&entry.version).map_or(&[][..], Vec::as_slice);
            if earlier.len() >= limits::ATTEMPTS_MAX {
                return Err(format!("{} has {} attempts already", entry.text, earlier.len()));
            }
            let bundle = match earlier.first() {
                Some(release) => release.bundle.clone(),
                None => self.bundle(entry)?,
            };
            let first = earlier.first().map(|release| &release.id);
            let id = match role {
                Role::Version => self.names.attempt(&entry.text, first, earlier.len())?,
                Role::Stop => {
                    let new = dead_ends.get(&entry.version);
                    self.names.stop(first.or(new).map_or(entry.text.as_str(), ReleaseId::as_str))?
                }
            };
            if entry.dead_end.is_some() && role == Role::Version {
                dead_ends.insert(entry.version, id.clone());
            }
            self.graph.nodes[*index].id = Some(id.clone());
            named.push(NewRelease { index: *index, entry, id, bundle });
        }
        let draft = named.iter().find(|new| self.is_to_be_published(new.index, new.entry)).map(|new| new.index);
        let context = LinkContext { draft, interim_latest: self.latest_without(draft, links), predecessors: self.predecessors() };
        for new in named {
            self.new_release(new, &context);
        }
        Ok(())
    }

    /// The latest release until the draft is published.
    fn latest_without(&self, draft: Option<NodeIndex>, links: &[NodeIndex]) -> Option<NodeIndex> {
        let next = |index: NodeIndex| self.graph.nodes[index].next.filter(|next| Some(*next) != draft);
        if let Some(before) = self.latest_before {
            // All successors of the former latest release are new.
            return std::iter::successors(Some(before), |index| next(*index)).last();
        }
        let mut adopted = links.iter().copied().filter(|index| Some(*index) != draft);
        adopted.find(|index| self.graph.nodes[*index].role == Role::Version && next(*index).is_none())
    }

    /// The predecessors of each node.
    fn predecessors(&self) -> Vec<Vec<NodeIndex>> {
        let mut predecessors = vec![Vec::new(); self.graph.nodes.len()];
        for (from, node) in self.graph.nodes.iter().enumerate() {
            if let Some(next) = node.next {
                predecessors[next].push(from);
            }
        }
        predecessors
    }

    /// The releases that a version has, earliest first.
    fn attempts(&self) -> BTreeMap<DottedVersion, Vec<&'a Release>> {
        let mut attempts: BTreeMap<_, Vec<&Release>> = BTreeMap::new();
        let nodes = self.before.nodes.iter().zip(&self.linked).filter(|(node, _)| node.role == Role::Version);
        nodes.for_each(|(node, release)| attempts.entry(node.version).or_default().push(release));
        attempts
    }

    /// The bundle of a version; a new one is created.
    fn bundle(&mut self, entry: &Entry) -> Result<BundleId, String> {
        let version = &entry.text;
        let (id, is_new) = self.names.bundle(version)?;
        let details = entry.details.as_ref();
        if is_new {
            let artifacts = details.map(|details| &details.artifacts).or(self.stream.payloads.get(version));
            self.apply(Spec::Bundle(Bundle {
                version: Some(version.clone()),
                artifacts: artifacts.cloned().unwrap_or_default(),
                requires: details.map(|details| details.requirement.clone()).unwrap_or_default(),
                signatures: details.map(|details| details.signatures.clone()).unwrap_or_default(),
                ..Bundle::new(id.clone(), self.product.clone())
            }));
        }
        Ok(id)
    }

    /// True for the new node that is limited: it is published as a draft, all others are adopted.
    fn is_to_be_published(&self, index: NodeIndex, entry: &Entry) -> bool {
        self.graph.nodes[index].role == Role::Version && self.is_newest_throttled(Some(entry))
    }

    fn new_release(&mut self, new: NewRelease<'_>, context: &LinkContext) {
        let NewRelease { index, entry, id, bundle } = new;
        let is_draft = context.draft == Some(index);
        let (flags, version, version_requirement) = match self.graph.nodes[index].role {
            Role::Stop => {
                let version = VersionText::new(&self.graph.nodes[index].version.to_string()).expect("digits and dots");
                (Flags::of_stop(true), version, format!("={}", entry.text))
            }
            Role::Version => {
                let own = entry.details.as_ref().and_then(|details| details.version_requirement.clone());
                let requirement = own.unwrap_or_else(|| format!("<{}", entry.text));
                (Flags::of_entry(self.stream, Some(entry), is_draft), entry.text.clone(), requirement)
            }
        };
        let throttle = entry.throttle().filter(|_| is_draft);
        let details = entry.details.as_ref();
        // As the origin of a default ramp, the date would skip a part of it.
        let date = details.and_then(|details| details.published_at).filter(|_| !is_draft);
        let known_bundle = self.known.bundles.get(&bundle);
        let requirement = match (details, known_bundle) {
            (Some(details), Some(known)) if known.requires != details.requirement => details.requirement.clone(),
            _ => Requirement::default(), // The bundle has the requirement.
        };
        let (previous, next) = self.edges(index, context);
        let spec = ReleaseSpec {
            version: Some(version),
            version_requirement: Some(version_requirement),
            required: flags.required,
            disabled: flags.is_disabled.then_some(true),
            dead_end: flags.dead_end,
            requirement,
            urgency: details.map_or(Urgency::Normal, |details| details.urgency.clone()),
            install_mode: details.map_or(InstallMode::Auto, |details| details.install_mode.clone()),
            published_at: throttle.map(|(origin, _)| origin).or(date),
            notes: flags.notes.clone(),
            previous,
            next,
            adopt: !is_draft,
            ..ReleaseSpec::new(id.clone(), self.product.clone(), self.cohort.clone(), bundle)
        };
        self.plan.warnings.extend(flags.warning.as_ref().map(|warning| format!("{id}: {warning}")));
        let stages = if is_draft && throttle.is_none() { ", in the default stages of its cohort" } else { "" };
        self.plan.summary.push(format!("new release {id}: {}{stages}", flags.describe(throttle.map(|(_, ramp)| ramp))));
        self.apply(Spec::Release(Box::new(spec)));
        if let Some((_, ramp)) = throttle {
            self.apply(Spec::Policy(policy::of_ramp(&id, ramp, &self.stream.defaults)));
        }
        if is_draft {
            let publish = Transition::new(id, Verb::Publish { supersede: false, insert_unphased: false });
            self.commands.publications.push(Command::Transition(publish));
        }
    }

    /// The edges in a new release's spec: its successor, and the existing predecessors whose edges change. Until the draft is
    /// published, edges that will lead to it lead to the interim latest release.
    fn edges(&self, index: NodeIndex, context: &LinkContext) -> (BTreeSet<ReleaseId>, Option<ReleaseId>) {
        let id_of = |index: NodeIndex| self.graph.nodes[index].id.clone();
        let is_draft = context.draft == Some(index);
        let changes = |from: &NodeIndex| match self.before.nodes.get(*from) {
            Some(old) => old.next != Some(index),
            None => is_draft,
        };
        let previous = context.predecessors[index].iter().copied().filter(changes).filter_map(id_of).collect();
        let next = match self.graph.nodes[index].next {
            next if next == context.draft => context.interim_latest.filter(|latest| *latest != index),
            next => next,
        };
        (previous, next.filter(|_| !is_draft).and_then(id_of))
    }
}
