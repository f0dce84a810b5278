//! Incremental graph updates, so that frequent and urgent changes cost the same in a graph of any size.

use std::cmp::Ordering;
use std::sync::Arc;

use tidegate_model::ReleaseId;

use crate::compiled::graph::{Graph, Node, compare_entries, compare_software, first};
use crate::compiled::pages::Pages;
use crate::compiled::release::ReleaseView;
use crate::table::KeyHash;

/// Limit on changed releases, and on the successors to update for each. Beyond it, a rebuild is as fast.
const PATCHED_MAX: usize = 64;

/// The updates for a batch of changes.
#[derive(Default)]
struct Plan<'p> {
    /// Changed releases that keep their position.
    changed: Vec<(usize, &'p Arc<ReleaseView>)>,
    /// The single new release, which extends a tree or starts one.
    added: Option<&'p Arc<ReleaseView>>,
    /// The tree end that it follows.
    predecessor: Option<usize>,
}

impl Graph {
    /// Applies changed releases (`None`: deleted). Returns `None` if the graph needs a rebuild: after a removal, an insertion,
    /// several additions, a change of an index key, or a change of availability far from a chain's end.
    pub(crate) fn patched(&self, changed: &[(ReleaseId, Option<Arc<ReleaseView>>)]) -> Option<Self> {
        let plan = self.plan(changed)?;
        let mut graph = self.clone();
        for (at, view) in &plan.changed {
            let at = *at;
            let (had, has) = (self.nodes[at].passes(), view.failure.is_none());
            let node = graph.nodes.edit(at);
            node.view = Arc::clone(view);
            node.rank = node.rank + usize::from(has) - usize::from(had);
        }
        let differs = |(at, view): &&(usize, &Arc<ReleaseView>)| self.nodes[*at].changes_skip_links(view);
        plan.changed.iter().filter(differs).for_each(|(at, _)| graph.update_chain(*at));
        if let Some(view) = plan.added {
            graph.add(view, plan.predecessor);
        }
        Some(graph)
    }

    fn plan<'p>(&self, changed: &'p [(ReleaseId, Option<Arc<ReleaseView>>)]) -> Option<Plan<'p>> {
        if changed.len() > PATCHED_MAX {
            return None;
        }
        let mut plan = Plan::default();
        for (id, view) in changed {
            let linked = view.as_ref().filter(|view| view.release().linked);
            match (self.by_release(KeyHash::of(id.as_str()), id.as_str()), linked) {
                (None, None) => {}
                (Some(at), Some(view)) => plan.changed.push((at, view)),
                // With a dangling edge, the new release might be its target.
                (None, Some(view)) if plan.added.is_none() && !self.has_dangling_edge && view.release().next.is_none() => {
                    plan.added = Some(view);
                }
                (None, Some(_)) | (Some(_), None) => return None,
            }
        }
        for (at, view) in &plan.changed {
            let node = &self.nodes[*at];
            let after = self.nodes[self.chain_ends[node.chain]].place - node.place;
            let is_far = node.tree.is_none() || after > PATCHED_MAX;
            if !node.has_same_keys(view) || (node.changes_skip_links(view) && is_far) {
                return None;
            }
            if view.release().next != node.view.release().next {
                let leads_to_added = plan.added.is_some_and(|added| view.release().next.as_ref() == Some(added.id()));
                // Walks from earlier releases stop at a required one, and are not updated here.
                if !leads_to_added || plan.predecessor.is_some() || node.next.is_some() || view.counts_as_required {
                    return None;
                }
                plan.predecessor = Some(*at);
            }
        }
        Some(plan)
    }

    /// Recomputes the chain fields of a changed node's successors.
    fn update_chain(&mut self, changed: usize) {
        let mut before = changed;
        while before != self.chain_ends[self.nodes[changed].chain] {
            let Some(next) = self.nodes[before].next else { return };
            let updated = self.nodes[next].clone().along(Some((before, &self.nodes[before])));
            *self.nodes.edit(next) = updated;
            before = next;
        }
    }

    fn add(&mut self, view: &Arc<ReleaseView>, predecessor: Option<usize>) {
        let at = self.nodes.len();
        let (tree, chain) = match predecessor {
            Some(before) => (self.nodes[before].tree, self.nodes[before].chain),
            None => (Some(self.tree_ends.len()), self.chain_ends.len()),
        };
        let node = Node { stop: view.counts_as_required.then_some(at), tree, chain, ..Node::unlinked(view.clone()) };
        let node = node.along(predecessor.map(|before| (before, &self.nodes[before])));
        if let (Some(before), Some(tree)) = (predecessor, tree) {
            self.nodes.edit(before).next = Some(at);
            *self.tree_ends.edit(tree) = at;
            *self.chain_ends.edit(chain) = at;
        } else {
            self.tree_ends.push(at);
            self.chain_ends.push(at);
        }
        self.by_release.insert(view.id().as_str(), at);
        let bundle = view.release().bundle.as_str();
        let mut of_bundle = self.by_bundle.get_hashed(view.bundle_hash, bundle).map_or_else(Vec::new, |nodes| nodes.to_vec());
        of_bundle.insert(of_bundle.partition_point(|other| compare_entries(&self.nodes[*other], &node).is_lt()), at);
        self.by_bundle.insert(bundle, Arc::from(of_bundle));
        if node.is_entry() {
            let place = first(&self.entries, |other| compare_entries(&self.nodes[other], &node).is_gt());
            insert(&mut self.entries, place, at);
        }
        if node.view.version().is_some() {
            let place = first(&self.versioned, |other| compare_software(&self.nodes[other], &node).is_gt());
            insert(&mut self.versioned, place, at);
        }
        self.nodes.push(node);
    }
}

/// Inserts into a sorted list, usually at its end.
fn insert(sorted: &mut Pages<usize>, place: usize, node: usize) {
    let moved: Vec<_> = (place..sorted.len()).map(|other| sorted[other]).collect();
    sorted.push(node);
    moved.into_iter().enumerate().for_each(|(i, other)| *sorted.edit(place + 1 + i) = other);
    *sorted.edit(place) = node;
}

/// Compares software versions: the release's, or else the bundle's.
fn has_version_of(old: &ReleaseView, new: &ReleaseView) -> bool {
    match (old.version(), new.version()) {
        (Some(old), Some(new)) => old.precedence(&new).is_some_and(Ordering::is_eq),
        (old, new) => old.is_none() && new.is_none(),
    }
}

impl Node {
    /// True if `view` has the same index keys and required flag.
    fn has_same_keys(&self, view: &ReleaseView) -> bool {
        let old = &self.view;
        old.stored.created == view.stored.created
            && old.bundle_hash == view.bundle_hash
            && old.release().bundle == view.release().bundle
            && old.own_version == view.own_version
            && has_version_of(old, view)
            && old.from_version == view.from_version
            && old.counts_as_required == view.counts_as_required
    }

    /// True if replacing the node's release with `view` changes skip links.
    fn changes_skip_links(&self, view: &ReleaseView) -> bool {
        let pierces = view.failure.is_none() && view.may_bypass;
        self.passes() != view.failure.is_none() || self.bypasses() != pierces
    }
}
