//! Replays years of a real Fedora CoreOS update stream against a cluster, and compares the nodes' decisions with an independent
//! implementation of the stream's rules.

mod oracle;
mod rules;
mod synthetic;

use std::collections::BTreeSet;
use std::path::Path;

use oracle::Oracle;
use rules::{Document, age};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{permit, report};

/// One line of the history: a document, and when it was committed.
#[derive(serde::Deserialize)]
struct Edit {
    committed_at: i64,
    document: Document,
}

fn history() -> Vec<(Edit, String)> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("data/fcos-stable-history.jsonl");
    let text = std::fs::read_to_string(path).expect("the history is part of the repository");
    text.lines()
        .map(|line| {
            let raw: serde_json::Value = serde_json::from_str(line).expect("the history is JSON lines");
            let document = raw["document"].to_string();
            (serde_json::from_value(raw).expect("an edit"), document)
        })
        .collect()
}

/// Imports a document through the command line, as an operator does.
async fn import(cluster: &Cluster, product: &str, document: &str) {
    let file = cluster.folder.path().join("document.json");
    std::fs::write(&file, document).expect("the test's folder can be written");
    let path = file.to_str().expect("temporary folders have plain names");
    // The real stream was empty for a while.
    cluster.run(&["import", "fcos", path, "--product", product, "--cohort", "stable", "--allow-empty"]).await;
}

/// Instants to check, in Unix milliseconds: around the edit, until the next one, and along each ramp.
fn instants(document: &Document, from_s: i64, until_s: i64) -> Vec<i64> {
    let mut seconds = BTreeSet::from([from_s, from_s + 60, until_s - 1, until_s + 86_400]);
    seconds.extend((1..=8).map(|part| from_s + (until_s - from_s) * part / 9));
    for rollout in document.releases.iter().filter_map(|entry| entry.metadata.rollout.as_ref()) {
        let (Some(start), Some(minutes)) = (rollout.start_epoch, rollout.duration_minutes) else { continue };
        let minutes = i64::try_from(minutes).expect("ramps are short");
        seconds.extend([start - 1, start, start + 59, start + 60, start + minutes * 60 - 1, start + minutes * 60]);
        seconds.extend((1..8).map(|part| start + minutes * part / 8 * 60 + part));
    }
    for hour in 1.. {
        if seconds.len() >= 20 {
            break;
        }
        seconds.insert(from_s + hour * 3_600);
    }
    seconds.into_iter().map(|second| second * 1_000).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_edit_of_a_real_stream_is_decided_as_its_own_rules_say() {
    let _permit = permit::exclusive().await;
    let cluster = Cluster::start(3).await;
    let edits = history();
    let mut oracle = Oracle::new(&cluster, "fcos", 200);
    for (number, (edit, text)) in edits.iter().enumerate() {
        let until = edits.get(number + 1).map_or(edit.committed_at + 14 * 86_400, |(next, _)| next.committed_at);
        import(&cluster, "fcos", text).await;
        oracle.learn(&edit.document);
        oracle.compare(number, &edit.document, &instants(&edit.document, edit.committed_at, until)).await;
    }
    report::line(oracle.summary());
    assert_eq!(oracle.edits, 204);
    assert_eq!(oracle.differences, Vec::<String>::new());
    // One document, from April 2024, throttles two releases at once: the older was still ramping when its successor was
    // announced. Tidegate throttles only the latest release, so it does not offer the older one until the document marks it as
    // fully rolled out. The difference is on the safe side: Tidegate offers an earlier release or nothing.
    assert_eq!(oracle.explained_edits.iter().copied().collect::<Vec<_>>(), [130]);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_ends_and_rolling_barriers_are_decided_as_the_rules_say() {
    let _permit = permit::exclusive().await;
    let cluster = Cluster::start(3).await;
    let seed = 0x7469_6465;
    report::line(format!("seed {seed:#x}"));
    let mut oracle = Oracle::new(&cluster, "synthetic", 200);
    let mut at = 1_700_000_000;
    for (number, text) in synthetic::documents(seed, 40).into_iter().enumerate() {
        let document: Document = serde_json::from_str(&text).expect("generated documents are valid");
        import(&cluster, "synthetic", &text).await;
        oracle.learn(&document);
        oracle.compare(number, &document, &instants(&document, at, at + synthetic::INTERVAL_S)).await;
        at += synthetic::INTERVAL_S;
    }
    report::line(oracle.summary());
    assert!(oracle.dead_ends > 0 && oracle.rolling_barriers > 0, "the documents cover both cases");
    assert_eq!(oracle.differences, Vec::<String>::new());
    assert!(oracle.explained_edits.is_empty());
}

#[test]
fn versions_are_ordered_by_their_numbers() {
    assert!(age("9.1") < age("10.0"));
}
