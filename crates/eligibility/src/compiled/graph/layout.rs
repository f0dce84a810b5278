//! Builds a graph from scratch.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::compiled::graph::{Graph, Node, compare_entries, compare_software};
use crate::compiled::release::ReleaseView;
use crate::table::Table;

impl Graph {
    /// Builds the graph of the linked `releases`, which must be sorted by id.
    pub(crate) fn compile(releases: impl Iterator<Item = Arc<ReleaseView>>) -> Self {
        let views: Vec<_> = releases.filter(|view| view.release().linked).collect();
        let mut by_release = Table::default();
        views.iter().enumerate().for_each(|(i, view)| by_release.insert(view.id().as_str(), i));
        let mut has_dangling_edge = false;
        let mut nodes = Vec::with_capacity(views.len());
        for view in views {
            let next = view.release().next.as_ref();
            let found = next.and_then(|id| by_release.get(id.as_str()).copied());
            has_dangling_edge |= next.is_some() && found.is_none();
            nodes.push(Node { next: found, ..Node::unlinked(view) });
        }
        let (tree_ends, chain_ends) = link(&mut nodes);
        let mut entries: Vec<_> = (0..nodes.len()).filter(|i| nodes[*i].is_entry()).collect();
        entries.sort_by(|a, b| compare_entries(&nodes[*a], &nodes[*b]));
        let mut versioned: Vec<_> = (0..nodes.len()).filter(|i| nodes[*i].view.version().is_some()).collect();
        versioned.sort_by(|a, b| compare_software(&nodes[*a], &nodes[*b]));
        Self {
            by_bundle: by_bundle(&nodes),
            by_release,
            entries: entries.into_iter().collect(),
            versioned: versioned.into_iter().collect(),
            has_dangling_edge,
            tree_ends: tree_ends.into_iter().collect(),
            chain_ends: chain_ends.into_iter().collect(),
            nodes: nodes.into_iter().collect(),
        }
    }
}

/// Assigns trees, stops and chains. Returns the last nodes of the trees and of the chains.
fn link(nodes: &mut [Node]) -> (Vec<usize>, Vec<usize>) {
    let mut previous = vec![Vec::new(); nodes.len()];
    for (i, node) in nodes.iter().enumerate() {
        if let Some(next) = node.next {
            previous[next].push(i);
        }
    }
    // Breadth-first from the latest releases, which never reaches a cycle.
    let tree_ends: Vec<_> = (0..nodes.len()).filter(|i| nodes[*i].next.is_none()).collect();
    let mut order = tree_ends.clone();
    let mut done = 0;
    while let Some(i) = order.get(done).copied() {
        let ahead = nodes[i].next.map(|next| (nodes[next].stop, nodes[next].tree));
        // Tree ends come first in `order`, so `done` is their tree's index.
        let (stop, tree) = ahead.unwrap_or((None, Some(done)));
        nodes[i].stop = if nodes[i].view.counts_as_required { Some(i) } else { stop };
        nodes[i].tree = tree;
        order.extend(&previous[i]);
        done += 1;
    }
    let before = chains_backwards(nodes, &order, &previous);
    // Chains are numbered from their ends. Each node that leads into a cycle gets its own, which no search enters.
    let mut chain_ends = Vec::new();
    for i in order.iter().copied() {
        let goes_on = nodes[i].next.filter(|next| before[*next] == Some(i));
        nodes[i].chain = goes_on.map_or(chain_ends.len(), |next| nodes[next].chain);
        if goes_on.is_none() {
            chain_ends.push(i);
        }
    }
    for i in (0..nodes.len()).filter(|i| nodes[*i].tree.is_none()).collect::<Vec<_>>() {
        nodes[i].chain = chain_ends.len();
        chain_ends.push(i);
    }
    (tree_ends, chain_ends)
}

/// Returns each node's heavy predecessor, the one with the largest subtree, and fills in the chain fields.
fn chains_backwards(nodes: &mut [Node], order: &[usize], previous: &[Vec<usize>]) -> Vec<Option<usize>> {
    let mut weights = vec![1_usize; nodes.len()];
    let mut before = vec![None; nodes.len()];
    for i in order.iter().rev().copied() {
        if let Some(next) = nodes[i].next {
            weights[next] += weights[i];
        }
        before[i] = previous[i].iter().copied().max_by_key(|earlier| (weights[*earlier], *earlier));
        let along = nodes[i].clone().along(before[i].map(|earlier| (earlier, &nodes[earlier])));
        nodes[i] = along;
    }
    before
}

fn by_bundle(nodes: &[Node]) -> Table<Arc<[usize]>> {
    let mut lists: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (i, node) in nodes.iter().enumerate() {
        lists.entry(node.view.release().bundle.as_str()).or_default().push(i);
    }
    let mut table = Table::default();
    for (bundle, mut list) in lists {
        list.sort_by(|a, b| compare_entries(&nodes[*a], &nodes[*b]));
        table.insert(bundle, Arc::from(list));
    }
    table
}

impl Node {
    /// A node that is in no tree or chain yet.
    pub(super) fn unlinked(view: Arc<ReleaseView>) -> Self {
        Self {
            view,
            next: None,
            stop: None,
            tree: None,
            chain: 0,
            place: 0,
            candidate_before: None,
            bypassing_before: None,
            rank: 0,
        }
    }

    /// Derives the chain fields from the node's predecessor in its chain.
    pub(super) fn along(self, earlier: Option<(usize, &Self)>) -> Self {
        let candidate = earlier.and_then(|(at, node)| if node.passes() { Some(at) } else { node.candidate_before });
        let bypassing = earlier.and_then(|(at, node)| if node.bypasses() { Some(at) } else { node.bypassing_before });
        Self {
            candidate_before: candidate,
            bypassing_before: bypassing,
            place: earlier.map_or(0, |(_, node)| node.place + 1),
            rank: earlier.map_or(0, |(_, node)| node.rank) + usize::from(self.passes()),
            ..self
        }
    }
}
