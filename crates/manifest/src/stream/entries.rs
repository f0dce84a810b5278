//! Splits a large plan into log entries. Every prefix leaves the cohorts valid and offers no more than the complete plan, so an
//! interrupted import is safe and resumable. The order:
//!
//! 1. products, cohorts and bundles, which devices do not see yet;
//! 2. changes that restrict existing releases;
//! 3. atomically: completions, new barriers, new dead ends and the new latest, so that no device bypasses them. So are changes that
//!    both restrict and open a release, such as a dead end that becomes a barrier;
//! 4. the other new releases, linked among those already present;
//! 5. changes that open existing releases, and the publication.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Command, Document, Object, Release, ReleaseId, ReleaseSpec, Spec};

use super::Commands;
use super::graph::{NodeIndex, first_target};

/// The limits of one log entry.
pub struct Bounds<'a> {
    /// Bytes of its documents.
    pub bytes: usize,
    /// Its documents.
    pub documents: usize,
    /// Bytes of a document.
    pub size_of: &'a dyn Fn(&Document) -> usize,
}

/// Groups a plan's commands into log entries. `objects` are the inputs of the plan.
///
/// # Errors
/// The atomic part exceeds one entry.
pub fn entries(commands: Vec<Command>, objects: &[Object], bounds: &Bounds<'_>) -> Result<Vec<Vec<Command>>, String> {
    let documents = || commands.iter().flat_map(documents_of);
    if documents().count() <= bounds.documents && documents().map(bounds.size_of).sum::<usize>() <= bounds.bytes {
        return Ok(vec![commands]);
    }
    let stored = objects.iter().filter_map(|object| match object {
        Object::Release(release) => Some((&release.body.id, &release.body)),
        _ => None, // Only releases have graph edges.
    });
    let stored: BTreeMap<&ReleaseId, &Release> = stored.collect();
    let mut plan = Commands::default();
    plan.add(commands);
    let phases = Phases::of(plan.documents, &plan.completions, &stored);
    let mut edges = Edges::new(&stored, phases.first.iter().chain(&phases.others));

    let mut entries: Vec<Vec<Command>> = Vec::new();
    let mut apply = |documents: Vec<Document>| entries.push(vec![Command::Apply(documents)]);
    bounds.pack(phases.before).into_iter().chain(bounds.pack(phases.narrowing)).for_each(&mut apply);
    let first = bounds.pack(edges.linked(phases.first));
    if first.len() > 1 {
        return Err("the barriers and dead ends of the document are too many to be imported at once".to_owned());
    }
    let mut completions = plan.completions;
    completions.extend(first.into_iter().map(Command::Apply));
    entries.push(completions);
    for documents in bounds.pack(phases.others) {
        entries.push(vec![Command::Apply(edges.linked(documents))]);
    }
    entries.extend(bounds.pack(phases.last).into_iter().map(|documents| vec![Command::Apply(documents)]));
    if let Some(last) = entries.last_mut() {
        last.extend(plan.publications);
    }
    entries.retain(|commands| !commands.is_empty());
    Ok(entries)
}

fn documents_of(command: &Command) -> &[Document] {
    match command {
        Command::Apply(documents) => documents,
        _ => &[], // Other commands are few and small.
    }
}

impl Bounds<'_> {
    /// Batches documents in order.
    fn pack(&self, documents: Vec<Document>) -> Vec<Vec<Document>> {
        let (mut packs, mut bytes): (Vec<Vec<Document>>, usize) = (Vec::new(), 0);
        for document in documents {
            let size = (self.size_of)(&document);
            match packs.last_mut().filter(|pack| pack.len() < self.documents && bytes + size <= self.bytes) {
                Some(pack) => {
                    bytes += size;
                    pack.push(document);
                }
                None => {
                    bytes = size;
                    packs.push(vec![document]);
                }
            }
        }
        packs
    }
}

/// A plan, split into phases.
#[derive(Default)]
struct Phases {
    before: Vec<Document>,
    narrowing: Vec<Document>,
    first: Vec<Document>,
    others: Vec<Document>,
    last: Vec<Document>,
}

impl Phases {
    fn of(documents: Vec<Document>, completions: &[Command], stored: &BTreeMap<&ReleaseId, &Release>) -> Self {
        let mut phases = Self::default();
        let completed = |command: &Command| if let Command::Transition(it) = command { Some(it.release.clone()) } else { None };
        let completed = completions.iter().filter_map(completed).collect();
        documents.into_iter().for_each(|document| phases.classify(document, stored, &completed));
        // Enable barriers before other releases.
        phases.last.sort_by_key(|document| !matches!(&document.spec, Spec::Release(spec) if spec.required));
        phases
    }

    fn classify(&mut self, document: Document, stored: &BTreeMap<&ReleaseId, &Release>, completed: &BTreeSet<ReleaseId>) {
        let part = match &document.spec {
            // The controller copies releases to a following cohort unless they are below its latest, so create both together.
            Spec::Cohort(cohort) if cohort.follows.is_some() => &mut self.first,
            Spec::Product(_) | Spec::Cohort(_) | Spec::Bundle(_) => &mut self.before,
            Spec::Release(spec) => match stored.get(&spec.id) {
                Some(_) if completed.contains(&spec.id) => &mut self.first,
                Some(release) if only_narrows(release, spec) => &mut self.narrowing,
                Some(release) if narrows(release, spec) => &mut self.first,
                Some(_) => &mut self.last,
                None if !spec.adopt => &mut self.last,
                None if spec.required || spec.dead_end || spec.next.is_none() => &mut self.first,
                None => &mut self.others,
            },
            _ => &mut self.last, // Policies.
        };
        part.push(document);
    }
}

/// True if the change sets a flag that keeps devices from a release.
fn narrows(release: &Release, spec: &ReleaseSpec) -> bool {
    !release.disabled && spec.disabled == Some(true) || !release.required && spec.required || !release.dead_end && spec.dead_end
}

/// True if the change makes no device eligible for anything new.
fn only_narrows(release: &Release, spec: &ReleaseSpec) -> bool {
    let opens = release.disabled && spec.disabled == Some(false)
        || release.required && !spec.required
        || release.dead_end && !spec.dead_end;
    !opens
        && release.urgency == spec.urgency
        && release.install_mode == spec.install_mode
        && release.requirement == spec.requirement
        && release.version_requirement == spec.version_requirement
}

/// The final edges, and the interim edges while some releases are missing.
struct Edges {
    indices: BTreeMap<ReleaseId, NodeIndex>,
    ids: Vec<ReleaseId>,
    next: Vec<Option<NodeIndex>>,
    is_present: Vec<bool>,
    next_now: Vec<Option<NodeIndex>>,
}

impl Edges {
    fn new<'d>(stored: &BTreeMap<&ReleaseId, &Release>, new: impl Iterator<Item = &'d Document> + Clone) -> Self {
        let linked: Vec<&Release> = stored.values().copied().filter(|release| release.linked).collect();
        let new = new.filter_map(new_release);
        let ids = linked.iter().map(|release| &release.id);
        let ids: Vec<ReleaseId> =
            ids.chain(new.clone().map(|spec| &spec.id).filter(|id| !stored.contains_key(id))).cloned().collect();
        let indices: BTreeMap<ReleaseId, NodeIndex> = ids.iter().cloned().enumerate().map(|(index, id)| (id, index)).collect();
        let index = |id: &ReleaseId| indices.get(id).copied();
        let mut next = vec![None; ids.len()];
        for release in &linked {
            next[indices[&release.id]] = release.next.as_ref().and_then(index);
        }
        let next_now = next.clone();
        for spec in new.filter(|spec| !stored.contains_key(&spec.id)) {
            next[indices[&spec.id]] = spec.next.as_ref().and_then(index);
            for previous in spec.previous.iter().filter_map(index) {
                next[previous] = index(&spec.id);
            }
        }
        let is_present = (0..ids.len()).map(|index| index < linked.len()).collect();
        Self { indices, ids, next, is_present, next_now }
    }

    /// Rewrites the edges of `documents` to use only releases that exist by then.
    fn linked(&mut self, mut documents: Vec<Document>) -> Vec<Document> {
        let new: Vec<NodeIndex> = documents
            .iter()
            .filter_map(new_release)
            .filter_map(|spec| self.indices.get(&spec.id).copied())
            .filter(|index| !self.is_present[*index])
            .collect();
        new.iter().for_each(|index| self.is_present[*index] = true);
        let ahead = first_target(&self.next, &self.is_present);
        let is_new: BTreeSet<NodeIndex> = new.into_iter().collect();
        let mut previous: BTreeMap<NodeIndex, BTreeSet<ReleaseId>> = BTreeMap::new();
        for index in (0..self.ids.len()).filter(|index| self.is_present[*index]) {
            if let Some(next) = ahead[index].filter(|next| !is_new.contains(&index) && self.next_now[index] != Some(*next)) {
                previous.entry(next).or_default().insert(self.ids[index].clone());
            }
            self.next_now[index] = ahead[index];
        }
        for document in &mut documents {
            let Spec::Release(spec) = &mut document.spec else { continue };
            let Some(index) = self.indices.get(&spec.id).copied().filter(|index| is_new.contains(index)) else { continue };
            spec.next = ahead[index].map(|next| self.ids[next].clone());
            spec.previous = previous.remove(&index).unwrap_or_default();
        }
        documents
    }
}

fn new_release(document: &Document) -> Option<&ReleaseSpec> {
    match &document.spec {
        Spec::Release(spec) if spec.adopt => Some(spec),
        _ => None, // Only adopted releases are linked by their document.
    }
}
