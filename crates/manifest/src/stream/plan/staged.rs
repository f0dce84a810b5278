//! Finds the version that goes through the cohort's default stages, because its document gives it no pace.

use tidegate_model::{DottedVersion, Release, RolloutState};

use super::super::entry::{Entry, Rollout, Stream};
use super::super::graph::Graph;

/// That version: the latest release while it is in those stages, or else the highest new one. The first import has none, since it
/// records what devices are offered already. A critical version waits for no other.
pub fn version(stream: &Stream, graph: &Graph, linked: &[&Release]) -> Option<DottedVersion> {
    let highest = *graph.representatives().last_key_value()?.0;
    let mut new = stream.entries.iter().filter(|entry| entry.is_offered() && entry.version > highest);
    if new.clone().next_back().is_some_and(Entry::is_critical) {
        return None;
    }
    // A ramp of the document has an origin.
    let is_in_stages = |release: &Release| {
        matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused) && release.published_at.is_none()
    };
    let latest = graph.latest().filter(|index| is_in_stages(linked[*index]));
    let running = latest.and_then(|index| stream.entry(graph.nodes[index].version)).filter(|it| lacks_pace(it));
    running.or_else(|| new.rfind(|it| lacks_pace(it))).map(|entry| entry.version)
}

/// The stream without the other new versions. They would be offered at once, or end the stages of `staged`.
pub fn without_waiting(stream: &Stream, graph: &Graph, staged: DottedVersion) -> Stream {
    let (mut stream, present) = (stream.clone(), graph.representatives());
    let waits = |entry: &mut Entry| entry.version != staged && !present.contains_key(&entry.version);
    let waiting = Vec::from_iter(stream.entries.extract_if(.., waits).map(|entry| entry.text.to_string()));
    if let Some(entry) = stream.entry(staged).filter(|_| !waiting.is_empty()) {
        let warning = format!(
            "{}: not imported until {} has completed or is withdrawn; then repeat the import",
            waiting.join(", "),
            entry.text
        );
        stream.warnings.push(warning);
    }
    stream
}

/// The stream without the new versions that have no pace. None of them is [staged](version), so each would be offered at once.
pub fn without_insertions(stream: &Stream, graph: &Graph) -> Stream {
    let (mut stream, present) = (stream.clone(), graph.representatives());
    let is_inserted = |entry: &mut Entry| !present.is_empty() && lacks_pace(entry) && !present.contains_key(&entry.version);
    let left_out = Vec::from_iter(stream.entries.extract_if(.., is_inserted).map(|entry| entry.text.to_string()));
    if !left_out.is_empty() {
        stream.warnings.push(format!(
            "{}: not imported, because only the highest version can be staged; add --insert-unphased to offer lower ones at once",
            left_out.join(", ")
        ));
    }
    stream
}

fn lacks_pace(entry: &Entry) -> bool {
    entry.rollout == Some(Rollout::Unstated) && !entry.is_critical()
}
