//! The release graph of one cohort, indexed for locating devices and searching candidates.
//!
//! The graph is a forest of in-trees, split into chains by heavy-path decomposition, so any path crosses a logarithmic number of
//! chains. Within a chain, skip links pass over releases that no device could be offered.
//!
//! A node stores no data derived from its successors; it finds the ends of its chain and tree by index. A state change or an
//! append is therefore a local update ([`patch`]). Other changes rebuild the graph ([`layout`]).

mod layout;
mod patch;

use std::cmp::Ordering;
use std::sync::Arc;

use tidegate_model::{Created, ReleaseId};

use crate::compiled::pages::Pages;
use crate::compiled::release::{FromVersion, ReleaseView};
use crate::limits;
use crate::table::{KeyHash, Table};
use crate::version::VersionRef;

/// One linked release.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) view: Arc<ReleaseView>,
    pub(crate) next: Option<usize>,
    /// The first required release from here on; absent: the walk ends at the end of the tree.
    stop: Option<usize>,
    /// Index of its tree; absent if it leads into a cycle.
    tree: Option<usize>,
    /// Index of its chain, and its offset there.
    chain: usize,
    place: usize,
    /// The nearest release before this one in its chain that passes the device-independent checks.
    candidate_before: Option<usize>,
    /// As `candidate_before`, for releases that may bypass soft holds.
    bypassing_before: Option<usize>,
    /// How many releases of the chain pass the device-independent checks, from its beginning to this one.
    rank: usize,
}

/// How a search continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchNext {
    /// To the next lower candidate.
    Next,
    /// To the next lower candidate that may bypass soft holds. Skipped ones count towards the limit.
    NextBypassing,
    Done,
}

/// The linked releases of one cohort. Equality ignores node numbering.
#[derive(Clone, Debug, Default)]
pub(crate) struct Graph {
    nodes: Pages<Node>,
    /// The last release of each tree and of each chain.
    tree_ends: Pages<usize>,
    chain_ends: Pages<usize>,
    /// Some release names a next one that is not linked.
    has_dangling_edge: bool,
    by_release: Table<usize>,
    /// The nodes of each bundle; the first one locates devices that report it.
    by_bundle: Table<Arc<[usize]>>,
    /// Nodes with version and requirement, by (version, creation).
    entries: Pages<usize>,
    /// Nodes with a software version, sorted by it.
    versioned: Pages<usize>,
}

impl Graph {
    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    pub(crate) fn node(&self, node: usize) -> &Node {
        &self.nodes[node]
    }

    /// All releases, in no particular order.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        (0..self.nodes.len()).map(|node| &self.nodes[node])
    }

    /// The earliest created release that no other one leads to.
    pub(crate) fn first_release(&self) -> Option<usize> {
        let starts = self.nodes().enumerate().filter(|(_, node)| node.place == 0 && node.is_acyclic());
        starts.min_by_key(|(_, node)| creation(node)).map(|(index, _)| index)
    }

    /// Where a walk from `node` ends: at the first required release, or the latest. `None` if it leads into a cycle.
    pub(crate) fn stop(&self, node: usize) -> Option<usize> {
        let from = &self.nodes[node];
        from.tree.map(|tree| from.stop.unwrap_or_else(|| self.tree_ends[tree]))
    }

    /// Calls `each`, newest first, for the releases in `start..end` that pass the device-independent checks. `next_step`, and then
    /// each result, selects the next one. Stops after `limit` candidates, including skipped ones. `end` must be reachable from
    /// `start`.
    pub(crate) fn search_below(
        &self,
        (start, end): (usize, usize),
        mut next_step: SearchNext,
        limit: usize,
        mut each: impl FnMut(usize) -> SearchNext,
    ) {
        if next_step == SearchNext::Done {
            return;
        }
        let mut visited = 0;
        // Searches one segment; false if the search ends.
        let mut along = |(enters, leaves): (usize, usize)| {
            // Its candidates have ranks in `below + 1..=highest`.
            let (first, mut node) = (&self.nodes[enters], &self.nodes[leaves]);
            let below = first.rank - usize::from(first.passes());
            let highest = node.rank - usize::from(leaves == end && node.passes());
            let mut is_inclusive = leaves != end;
            loop {
                let found = match next_step {
                    SearchNext::Done => return false,
                    SearchNext::Next if is_inclusive && node.passes() => Some(leaves),
                    SearchNext::Next => node.candidate_before,
                    SearchNext::NextBypassing if is_inclusive && node.bypasses() => Some(leaves),
                    SearchNext::NextBypassing => node.bypassing_before,
                };
                is_inclusive = false;
                let Some(candidate) = found else { break };
                node = &self.nodes[candidate];
                if node.rank <= below {
                    break;
                }
                if visited + highest - node.rank >= limit {
                    return false;
                }
                next_step = each(candidate);
            }
            visited += highest - below;
            visited < limit
        };
        if self.nodes[start].chain == self.nodes[end].chain {
            along((start, end));
        } else {
            let mut segments = [(0, 0); limits::CHAINS_MAX];
            let count = self.segments(start, end, &mut segments);
            segments[..count].iter().rev().copied().all(along);
        }
    }

    /// Splits the path into one (first, last) segment per chain. Returns their number.
    fn segments(&self, start: usize, end: usize, segments: &mut [(usize, usize); limits::CHAINS_MAX]) -> usize {
        let mut count = 0;
        let mut enters = start;
        loop {
            let is_last = self.nodes[enters].chain == self.nodes[end].chain;
            let leaves = if is_last { end } else { self.chain_ends[self.nodes[enters].chain] };
            segments[count] = (enters, leaves);
            count += 1;
            match self.nodes[leaves].next.filter(|_| !is_last) {
                Some(next) => enters = next,
                None => return count,
            }
        }
    }

    /// The node of a release id.
    pub(crate) fn by_release(&self, hash: KeyHash, id: &str) -> Option<usize> {
        self.by_release.get_hashed(hash, id).copied()
    }

    /// The position of a device that runs this bundle.
    pub(crate) fn by_bundle(&self, hash: KeyHash, id: &str) -> Option<usize> {
        self.by_bundle.get_hashed(hash, id).and_then(|nodes| nodes.first().copied())
    }

    /// Where a device of this version enters: the lowest greater version whose requirement accepts it.
    pub(crate) fn by_version(&self, version: &VersionRef<'_>) -> Option<usize> {
        let is_above = |node: usize| {
            let own = self.nodes[node].view.own_version.as_ref().map(VersionRef::of);
            own.is_some_and(|own| version.is_below(&own))
        };
        let first = first(&self.entries, is_above);
        (first..self.entries.len()).map(|at| self.entries[at]).find(|node| match &self.nodes[*node].view.from_version {
            FromVersion::Only(requirement) => version.satisfies(requirement),
            FromVersion::Any | FromVersion::Unreadable => false,
        })
    }

    /// The one release whose software has exactly this version; none if there are several.
    pub(crate) fn of_version(&self, version: &VersionRef<'_>) -> Option<usize> {
        let order = |node: usize| self.nodes[node].view.version().and_then(|own| own.precedence(version));
        let place = first(&self.versioned, |node| order(node).is_some_and(Ordering::is_ge));
        let is_equal =
            |place: &usize| *place < self.versioned.len() && order(self.versioned[*place]).is_some_and(Ordering::is_eq);
        Some(place).filter(|place| is_equal(place) && !is_equal(&(place + 1))).map(|place| self.versioned[place])
    }
}

/// Binary search for the first node that satisfies a monotonic predicate.
fn first(sorted: &Pages<usize>, is_far_enough: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, sorted.len());
    while low < high {
        let middle = low + (high - low) / 2;
        if is_far_enough(sorted[middle]) { high = middle } else { low = middle + 1 }
    }
    low
}

impl Node {
    /// False if it leads into a cycle.
    pub(crate) fn is_acyclic(&self) -> bool {
        self.tree.is_some()
    }

    /// True if it passes the device-independent checks.
    fn passes(&self) -> bool {
        self.view.failure.is_none()
    }

    /// True if it passes, and may bypass soft holds.
    fn bypasses(&self) -> bool {
        self.passes() && self.view.may_bypass
    }

    fn is_entry(&self) -> bool {
        self.view.own_version.is_some() && matches!(self.view.from_version, FromVersion::Only(_))
    }
}

impl PartialEq for Graph {
    fn eq(&self, other: &Self) -> bool {
        let names = |graph: &Self, nodes: &mut dyn Iterator<Item = usize>| -> Vec<ReleaseId> {
            nodes.map(|node| graph.nodes[node].view.id().clone()).collect()
        };
        let list = |graph: &Self, nodes: &Pages<usize>| names(graph, &mut (0..nodes.len()).map(|at| nodes[at]));
        let entries = |graph: &Self| (list(graph, &graph.entries), list(graph, &graph.versioned));
        let sorted = |graph: &Self| {
            let mut nodes: Vec<_> = (0..graph.nodes.len()).collect();
            nodes.sort_by(|a, b| graph.nodes[*a].view.id().cmp(graph.nodes[*b].view.id()));
            nodes
        };
        // A node's data, with release ids instead of indexes.
        let describe = |graph: &Self, node: usize| {
            let Node { next, candidate_before, bypassing_before, place, rank, chain, .. } = graph.nodes[node];
            let others = [next, graph.stop(node), Some(graph.chain_ends[chain]), candidate_before, bypassing_before];
            let others = others.map(|other| other.map(|other| graph.nodes[other].view.id().clone()));
            let view = &graph.nodes[node].view;
            let at_bundle = graph.by_bundle(view.bundle_hash, view.release().bundle.as_str());
            let at = graph.by_release(view.hash, view.id().as_str());
            (others, place, rank, names(graph, &mut at_bundle.into_iter().chain(at)), view.clone())
        };
        let all = |graph: &Self| sorted(graph).into_iter().map(|node| describe(graph, node)).collect::<Vec<_>>();
        self.has_dangling_edge == other.has_dangling_edge && entries(self) == entries(other) && all(self) == all(other)
    }
}

fn compare_versions(a: &Node, b: &Node) -> Ordering {
    match (&a.view.own_version, &b.view.own_version) {
        (Some(a), Some(b)) => a.precedence(b).unwrap_or(Ordering::Equal),
        // Versioned before unversioned.
        (a, b) => a.is_none().cmp(&b.is_none()),
    }
}

fn creation(node: &Node) -> (Created, &ReleaseId) {
    (node.view.stored.created, node.view.id())
}

/// Orders by software version, then creation.
fn compare_software(a: &Node, b: &Node) -> Ordering {
    let by_version = a.view.version().zip(b.view.version()).and_then(|(a, b)| a.precedence(&b));
    by_version.unwrap_or(Ordering::Equal).then_with(|| creation(a).cmp(&creation(b)))
}

/// Orders by release version (unversioned last), then creation.
fn compare_entries(a: &Node, b: &Node) -> Ordering {
    compare_versions(a, b).then_with(|| creation(a).cmp(&creation(b)))
}

impl Node {
    /// Whether the stages of its rollout apply while that is in progress.
    #[inline]
    pub(crate) fn has_stages(&self) -> bool {
        self.next.is_none() || self.view.is_overtaken
    }
}
