//! Ids for imported objects: `VERSION` if unused, else `VERSION@COHORT`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use tidegate_model::{BundleId, CohortId, DottedVersion, ProductId, Release, ReleaseId, VersionText};

use super::super::entry::{Entry, Stream};
use super::super::graph::{Graph, Node, Role};
use super::super::known::Known;

/// Id suffix of stops.
const STOP: &str = "~stop";

/// Allocates unused ids.
pub struct Names<'a> {
    product: &'a ProductId,
    cohort: &'a CohortId,
    known: &'a Known,
    releases: BTreeSet<ReleaseId>,
    new_bundles: BTreeSet<BundleId>,
}

impl<'a> Names<'a> {
    pub fn new(product: &'a ProductId, cohort: &'a CohortId, known: &'a Known) -> Self {
        let own = known.releases.iter().map(|release| release.id.clone());
        let releases = own.chain(known.foreign_releases.iter().cloned()).collect();
        Self { product, cohort, known, releases, new_bundles: BTreeSet::new() }
    }

    /// A version's bundle id, and whether the bundle still has to be created.
    pub fn bundle(&mut self, version: &VersionText) -> Result<(BundleId, bool), String> {
        for text in [version.to_string(), format!("{version}@{}", self.product)] {
            let id = BundleId::new(&text).map_err(|invalid| invalid.to_string())?;
            match self.known.bundles.get(&id) {
                Some(own) if own.version.as_ref() == Some(version) => return Ok((id, false)),
                Some(_) => {}
                None if self.known.foreign_bundles.contains(&id) => {}
                None => {
                    let is_new = self.new_bundles.insert(id.clone());
                    return Ok((id, is_new));
                }
            }
        }
        Err(format!("bundle ids {version} and {version}@{} are taken by other bundles", self.product))
    }

    /// The id of the next attempt, given the first one's id and the number of earlier ones.
    pub fn attempt(&mut self, version: &VersionText, first: Option<&ReleaseId>, earlier: usize) -> Result<ReleaseId, String> {
        match first {
            None => {
                let at_cohort = format!("{version}@{}", self.cohort);
                self.take([version.to_string(), at_cohort, format!("{version}@{}.{}", self.product, self.cohort)])
            }
            Some(first) => self.take((earlier + 1..earlier + 10).map(|number| format!("{first}~{number}"))),
        }
    }

    /// The id of a dead end's stop.
    pub fn stop(&mut self, dead_end: &str) -> Result<ReleaseId, String> {
        self.take([format!("{dead_end}{STOP}"), format!("{dead_end}@{}{STOP}", self.cohort)])
    }

    fn take(&mut self, candidates: impl IntoIterator<Item = String>) -> Result<ReleaseId, String> {
        let mut last = String::new();
        for text in candidates {
            let id = ReleaseId::new(&text).map_err(|invalid| invalid.to_string())?;
            if self.releases.insert(id.clone()) {
                return Ok(id);
            }
            last = text;
        }
        Err(format!("release id {last} and its alternatives are taken"))
    }
}

/// True for the stop of a dead end.
pub fn is_stop(release: &Release) -> bool {
    let requires_exact_version = release.version_requirement.as_ref().is_some_and(|requirement| requirement.starts_with('='));
    requires_exact_version && release.id.as_str().ends_with(STOP)
}

/// Chooses a stop's version: its dead end's, with enough extra components that no other version falls between them.
pub struct Stops {
    // The maximum number of components of any version in the stream or the cohort.
    widest: usize,
    // All versions, and whether only a stop uses each.
    versions: BTreeMap<DottedVersion, bool>,
}

impl Stops {
    pub fn new(stream: &Stream, graph: &Graph) -> Self {
        let parts_of = |node: &Node| node.version.parts().iter().rposition(|part| *part != 0).map_or(1, |last| last + 1);
        let widest = stream.entries.iter().map(|entry| parts(&entry.text)).chain(graph.nodes.iter().map(parts_of)).max();
        let mut versions: BTreeMap<_, _> = graph.nodes.iter().map(|node| (node.version, node.role == Role::Stop)).collect();
        versions.extend(stream.entries.iter().map(|entry| (entry.version, false)));
        Self { widest: widest.unwrap_or(1), versions }
    }

    /// The version of a dead end's stop. An existing stop keeps its version.
    pub fn version_for(&self, dead_end: &Entry) -> Result<DottedVersion, String> {
        let above = (Bound::Excluded(dead_end.version), Bound::Unbounded);
        if let Some((stop, true)) = self.versions.range(above).next() {
            return Ok(*stop);
        }
        let text = format!("{}{}.1", dead_end.text, ".0".repeat(self.widest - parts(&dead_end.text).min(self.widest)));
        DottedVersion::parse(&text).map_err(|_| format!("{}: has too many parts for a dead end", dead_end.text))
    }
}

/// Number of parts that a version is written with.
fn parts(version: &VersionText) -> usize {
    version.as_str().split('.').count()
}
