//! Imports that are too large for one log entry, and how the work grows with the stream.

use proptest::prelude::*;
use serde_json::{Value, json};
use tidegate_model::{Command, Object, Timestamp};

use super::cluster::Cluster;
use super::rules::Rules;
use super::synthetic::{self, Says, WRITTEN_AT};
use crate::stream::{self, Bounds};

const NOW: Timestamp = Timestamp::from_secs(WRITTEN_AT);

/// The entries of an import, each of at most so many documents.
fn entries(cluster: &Cluster, document: &Value, documents: usize) -> Result<Vec<Vec<Command>>, String> {
    let objects: Vec<Object> = cluster.state.catalog().objects().collect();
    let bounds = Bounds { bytes: usize::MAX, documents, size_of: &|_| 1 };
    stream::entries(cluster.plan(document)?.commands, &objects, &bounds)
}

fn releases(count: usize) -> Value {
    let of = |i: usize| {
        let metadata = match i % 40 {
            7 => json!({"barrier": {"reason": "why"}}),
            23 => json!({"deadend": {"reason": "stuck"}}),
            _ => json!({"rollout": {"start_percentage": 1.0}}),
        };
        json!({"version": format!("{}.{}.3.0", 30 + i / 500, i % 500), "metadata": metadata})
    };
    json!({"stream": "large", "releases": (0..count).map(of).collect::<Vec<_>>()})
}

#[test]
fn a_large_import_is_safe_after_each_entry() {
    let document = releases(400);
    let rules = Rules::of(&document);
    let mut cluster = Cluster::new();
    let entries = entries(&cluster, &document, 60).expect("it can be cut");
    assert!(entries.len() > 10, "{}", entries.len());
    cluster.see(&document);
    for entry in entries {
        cluster.run(Command::Batch(entry), NOW).expect("each entry stands by itself");
        cluster.offers_nothing_but(&[&rules], NOW).expect("only what the whole offers");
    }
    assert!(cluster.plan(&document).expect("a plan").commands.is_empty());
    let devices = ["node-1".to_owned()];
    cluster.compare(&rules, NOW, &devices).expect("in the end it is the whole");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// Whatever changes: each part leaves devices with what the document before or the one after sends them to.
    #[test]
    fn parts_of_a_change_offer_what_one_of_both_documents_does(
        edits in proptest::collection::vec(proptest::collection::vec(synthetic::says(), 8), 1..5)
    ) {
        import_in_parts(&edits).map_err(TestCaseError::fail)?;
    }
}

fn import_in_parts(edits: &[Vec<Says>]) -> Result<(), String> {
    let mut cluster = Cluster::new();
    let mut before = Rules::of(&json!({"releases": []}));
    for edit in edits {
        let document = synthetic::document(edit);
        let mut rules = Rules::of(&document);
        rules.hide_older_throttled(i128::from(NOW.as_millis()));
        cluster.see(&document);
        for entry in entries(&cluster, &document, 17)? {
            cluster.run(Command::Batch(entry), NOW)?;
            cluster.offers_nothing_but(&[&before, &rules], NOW)?;
        }
        assert!(cluster.plan(&document)?.commands.is_empty());
        before = rules;
    }
    Ok(())
}

#[test]
fn a_dead_end_that_becomes_a_barrier_is_not_bypassed_between_entries() {
    use Says::{Barrier, DeadEnd, Full, Nothing};
    let ramp = Says::Ramp { percent: 0, start: WRITTEN_AT, minutes: 1, is_barrier: false };
    let before = vec![Nothing, Nothing, DeadEnd, Full, DeadEnd, Nothing, DeadEnd, Nothing];
    assert_eq!(import_in_parts(&[before, vec![Full, Full, Barrier, Nothing, ramp, Full, Full, DeadEnd]]), Ok(()));
}

/// The steps of planning, counted: ten times the releases may cost little more than ten times the steps.
#[test]
fn planning_grows_with_the_stream_and_no_faster() {
    let steps = |count: usize| {
        let document = releases(count);
        stream::steps::of(|| assert!(!Cluster::new().plan(&document).expect("a plan").commands.is_empty()))
    };
    let (few, many) = (steps(1_000), steps(10_000));
    assert!(few >= 1_000 && many < 12 * few, "{few} steps for 1,000 releases, {many} for 10,000");
}
