//! Determines which releases to link, and where, so that every device's path has the offered versions above its own in order.
//!
//! A node is a linked release; its version may have several (attempts), of which the last is the *representative*, the
//! only one that may be offered. The edges of existing nodes only change when a new node is linked as their successor. This
//! module knows nothing of states or flags.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{DottedVersion, ReleaseId};

use super::steps;

pub type NodeIndex = usize;

/// A linked release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its id; absent for a node that is still to be linked.
    pub id: Option<ReleaseId>,
    pub version: DottedVersion,
    pub next: Option<NodeIndex>,
    pub role: Role,
    /// True if it may be throttled as long as it is the latest: it is ACTIVE.
    pub is_limitable: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A release of its version.
    Version,
    /// The entry point for devices that report only a dead end's version. It has no predecessor.
    Stop,
}

/// A version that the stream requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub version: DottedVersion,
    pub purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It is offered to devices.
    Offered,
    /// It is offered to a share of devices, so it must be the latest. Only the highest offered version can be throttled.
    Throttled,
    /// Its devices get no further updates. It needs a stop.
    DeadEnd {
        /// Version of the stop: above its own, below any other.
        stop: DottedVersion,
    },
}

/// The nodes of a cohort.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Graph {
    /// In the order in which they were linked.
    pub nodes: Vec<Node>,
}

impl Graph {
    /// The node without a successor.
    pub fn latest(&self) -> Option<NodeIndex> {
        self.nodes.iter().position(|node| node.next.is_none() && node.role == Role::Version)
    }

    /// The last attempt of each version.
    pub fn representatives(&self) -> BTreeMap<DottedVersion, NodeIndex> {
        let versions = self.nodes.iter().enumerate().filter(|(_, node)| node.role == Role::Version);
        versions.map(|(index, node)| (node.version, index)).collect()
    }

    /// The graph extended to `wanted` (ascending), and the new nodes in link order. `None` if there is no valid extension.
    pub fn extended(&self, wanted: &[Wanted]) -> Option<(Self, Vec<NodeIndex>)> {
        // Versions from here on are misordered and must be relinked at the end.
        let mut relink_from = None;
        loop {
            let mut linker = Linker::new(self.clone());
            linker.extend(wanted, relink_from);
            let Linker { graph, links, .. } = linker;
            match graph.first_misplaced(wanted) {
                None => return Some((graph, links)),
                Some(version) if relink_from.is_none_or(|relink_from| version < relink_from) => relink_from = Some(version),
                Some(_) => return None,
            }
        }
    }

    /// The first offered version that some device would skip or reach out of order. On the path from every node, the first
    /// offered representative must have the next higher offered version; the rest of the path follows by induction.
    fn first_misplaced(&self, wanted: &[Wanted]) -> Option<DottedVersion> {
        let representatives = self.representatives();
        let offered: BTreeMap<_, _> =
            wanted.iter().filter(|wanted| wanted.is_offered()).map(|w| (w.version, representatives[&w.version])).collect();
        let throttled = wanted.iter().find(|wanted| wanted.purpose == Purpose::Throttled);
        if let Some(throttled) = throttled.filter(|throttled| self.latest() != offered.get(&throttled.version).copied()) {
            return Some(throttled.version);
        }
        let mut is_offered = vec![false; self.nodes.len()];
        offered.values().for_each(|index| is_offered[*index] = true);
        let next: Vec<_> = self.nodes.iter().map(|node| node.next).collect();
        let ahead = first_target(&next, &is_offered);
        let misplaced = |start: NodeIndex| {
            let version = self.nodes[start].version;
            let expected = offered.range(version..).find(|(above, _)| **above > version)?;
            // A device on a bundle counts as being on all consecutive attempts with that bundle.
            let of_version = std::iter::successors(Some(start), |at| {
                steps::count(1);
                self.nodes[*at].next.filter(|next| self.nodes[*next].version == version)
            });
            // In an acyclic graph, no path is longer than the number of nodes.
            let last = of_version.take(self.nodes.len()).last()?;
            (ahead[last] != Some(*expected.1)).then_some(*expected.0)
        };
        (0..self.nodes.len()).filter_map(misplaced).min()
    }
}

/// For each node, the first target on the path from it. `next` holds each node's successor.
pub fn first_target(next: &[Option<NodeIndex>], is_target: &[bool]) -> Vec<Option<NodeIndex>> {
    let mut ahead = vec![None; next.len()];
    let mut is_walked = vec![false; next.len()];
    for start in 0..next.len() {
        let (mut path, mut at) = (Vec::new(), start);
        // Only the first node of the path can be a target, so all its nodes share one result.
        let found = loop {
            steps::count(1);
            if std::mem::replace(&mut is_walked[at], true) {
                break ahead[at];
            }
            path.push(at);
            match next[at] {
                Some(next) if !is_target[next] => at = next,
                found => break found,
            }
        };
        path.into_iter().for_each(|index| ahead[index] = found);
    }
    ahead
}

/// Links the missing versions in ascending order, so that one pass over the nodes finds all edges that change. An edge that
/// skipped a version is redirected to it, and so cannot skip a later one.
struct Linker {
    graph: Graph,
    links: Vec<NodeIndex>,
    latest: Option<NodeIndex>,
    // The existing nodes by version, and how many of them are at or below the last linked version.
    by_version: Vec<(DottedVersion, NodeIndex)>,
    passed: usize,
}

impl Linker {
    fn new(graph: Graph) -> Self {
        let mut by_version: Vec<_> = graph.nodes.iter().enumerate().map(|(index, node)| (node.version, index)).collect();
        by_version.sort_unstable();
        Self { latest: graph.latest(), graph, links: Vec::new(), by_version, passed: 0 }
    }

    fn extend(&mut self, wanted: &[Wanted], relink_from: Option<DottedVersion>) {
        let before = self.graph.representatives();
        let latest = self.latest;
        let staying = |wanted: &Wanted| {
            let index = before.get(&wanted.version).copied()?;
            let is_latest = latest == Some(index) && self.graph.nodes[index].is_limitable;
            let stays = relink_from.is_none_or(|relink_from| wanted.version < relink_from)
                && (is_latest || wanted.purpose != Purpose::Throttled);
            stays.then_some(index)
        };
        let offered = wanted.iter().filter(|wanted| wanted.is_offered());
        let mut offered: Vec<(DottedVersion, Option<NodeIndex>)> = offered.map(|w| (w.version, staying(w))).collect();
        let mut followers = Vec::with_capacity(offered.len());
        let mut follower = None;
        for (_, staying) in offered.iter().rev() {
            followers.push(follower);
            follower = staying.or(follower);
        }
        for ((version, node), follower) in offered.iter_mut().zip(followers.into_iter().rev()) {
            if node.is_none() {
                *node = Some(self.link(*version, follower));
            }
        }
        self.side_links(wanted, &offered, &before);
    }

    /// Links a node of `version` before `next`, or as the latest, with the edges that must lead to it.
    fn link(&mut self, version: DottedVersion, next: Option<NodeIndex>) -> NodeIndex {
        let nodes = &self.graph.nodes;
        let leads_here = |index: &NodeIndex| {
            steps::count(1);
            let node = &nodes[*index];
            let target = node.next.map(|next| nodes[next].version);
            if node.version == version {
                // An earlier attempt: a device on it has the bundle, and moves on from the new one.
                return target != Some(version);
            }
            let leads_past = target.is_some_and(|target| target > version || target < node.version);
            node.version < version && leads_past
        };
        let reached = &self.by_version[self.passed..];
        let reached = reached.iter().take_while(|(other, _)| *other <= version).map(|(_, index)| *index);
        let passed = reached.clone().count();
        let mut previous: BTreeSet<NodeIndex> = reached.chain(self.links.last().copied()).filter(leads_here).collect();
        if next.is_none() {
            previous.extend(self.latest);
        }
        self.passed += passed;
        self.insert(version, Role::Version, next, previous)
    }

    /// Links dead ends and their stops off the main chain. Neither is offered, and devices on them get no updates.
    fn side_links(
        &mut self,
        wanted: &[Wanted],
        offered: &[(DottedVersion, Option<NodeIndex>)],
        before: &BTreeMap<DottedVersion, NodeIndex>,
    ) {
        let is_stop = |node: &&Node| node.role == Role::Stop;
        let stops: BTreeSet<DottedVersion> = self.graph.nodes.iter().filter(is_stop).map(|node| node.version).collect();
        for Wanted { version, purpose } in wanted {
            let Purpose::DeadEnd { stop } = purpose else { continue };
            let follower = offered.partition_point(|(other, _)| other <= version);
            let next = offered.get(follower).and_then(|(_, node)| *node).or(self.latest);
            if !before.contains_key(version) {
                self.insert(*version, Role::Version, next, BTreeSet::new());
            }
            if !stops.contains(stop) {
                self.insert(*stop, Role::Stop, next.or(self.latest), BTreeSet::new());
            }
        }
    }

    fn insert(
        &mut self,
        version: DottedVersion,
        role: Role,
        next: Option<NodeIndex>,
        previous: BTreeSet<NodeIndex>,
    ) -> NodeIndex {
        let node = self.graph.nodes.len();
        self.graph.nodes.push(Node { id: None, version, next, role, is_limitable: true });
        for index in previous {
            self.graph.nodes[index].next = Some(node);
        }
        if next.is_none() && role == Role::Version {
            self.latest = Some(node);
        }
        self.links.push(node);
        node
    }
}

impl Wanted {
    fn is_offered(&self) -> bool {
        self.purpose == Purpose::Offered || self.purpose == Purpose::Throttled
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn version(number: u8) -> DottedVersion {
        DottedVersion::parse(&number.to_string()).unwrap()
    }

    fn wanted(number: u8, purpose: Purpose) -> Wanted {
        Wanted { version: version(number), purpose }
    }

    proptest! {
        /// Whatever the stream said before: each device meets all offered versions above its own, in order, and then
        /// only ones below; what is throttled is the latest; the graph stays an in-tree without cycles.
        #[test]
        fn devices_meet_the_offered_versions_in_order(
            documents in proptest::collection::vec((proptest::collection::btree_map(0..12_u8, 0..4_u8, 0..8), any::<bool>()), 1..12)
        ) {
            let mut graph = Graph::default();
            for (document, is_throttled) in documents {
                let mut document: Vec<_> = document
                    .into_iter()
                    .map(|(number, kind)| {
                        let stop = DottedVersion::parse(&format!("{number}.1")).unwrap();
                        wanted(number, if kind == 0 { Purpose::DeadEnd { stop } } else { Purpose::Offered })
                    })
                    .collect();
                if is_throttled && let Some(newest) = document.iter_mut().rfind(|wanted| wanted.is_offered()) {
                    newest.purpose = Purpose::Throttled;
                }
                let (extended, links) = graph.extended(&document).unwrap();
                prop_assert_eq!(extended.nodes.len(), graph.nodes.len() + links.len());
                prop_assert!(extended.extended(&document).unwrap().1.is_empty(), "nothing is left to do");
                check_walks(&extended, &document)?;
                graph = extended;
                // What was throttled has gone through, or has been completed for its follower; the latest may go on.
                let latest = graph.latest();
                for (i, node) in graph.nodes.iter_mut().enumerate() {
                    node.is_limitable = node.is_limitable && latest == Some(i) && is_throttled;
                }
            }
        }
    }

    fn check_walks(graph: &Graph, document: &[Wanted]) -> Result<(), TestCaseError> {
        let representatives = graph.representatives();
        let offered: BTreeSet<_> = document.iter().filter(|w| w.is_offered()).map(|w| w.version).collect();
        prop_assert!(graph.nodes.iter().filter(|node| node.next.is_none()).count() <= 1);
        for start in &graph.nodes {
            let (mut at, mut met, mut steps) = (start, Vec::new(), 0);
            while let Some(next) = at.next {
                prop_assert_eq!(graph.nodes[next].role, Role::Version, "nothing leads to a stop");
                at = &graph.nodes[next];
                if offered.contains(&at.version) && representatives[&at.version] == next && at.version != start.version {
                    met.push(at.version);
                }
                steps += 1;
                prop_assert!(steps <= graph.nodes.len(), "a cycle");
            }
            let above: Vec<_> = offered.range(start.version..).filter(|version| **version > start.version).copied().collect();
            prop_assert_eq!(&met[..above.len().min(met.len())], &above[..], "from {:?}", start.version);
            prop_assert!(met[above.len()..].iter().all(|version| *version < start.version));
        }
        if let Some(throttled) = document.iter().find(|wanted| wanted.purpose == Purpose::Throttled) {
            prop_assert_eq!(graph.latest(), Some(representatives[&throttled.version]));
        }
        Ok(())
    }
}
