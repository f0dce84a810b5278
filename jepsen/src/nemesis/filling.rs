//! Writes that fill the disk with log entries without growing the catalog: they rewrite the notes of the same drafts.

use tidegate_client::{Client, Run};
use tidegate_manifest::Source;

/// Drafts in one write.
const DRAFTS: u32 = 12;
/// Length of each draft's notes.
const NOTES: usize = 4_000;

/// The product that they belong to.
pub const MANIFEST: &str = "
{kind: product, id: filling, default_cohort: stable}
---
{kind: cohort, id: stable, product: filling}
";

/// Writes in a loop until the task is aborted.
pub async fn until_stopped(client: Client, seed: u64) {
    for number in 0_u64.. {
        let notes = format!("{seed}-{number} ").repeat(NOTES).chars().take(NOTES).collect::<String>();
        let draft = |part: u32| {
            format!(
                "{{kind: bundle, id: fill-{part}, product: filling, version: 1.0.{part}}}\n---\n{{kind: release, id: fill-{part}, \
                 product: filling, cohort: stable, bundle: fill-{part}, version: 1.0.{part}, notes: \"{notes}\"}}\n---\n"
            )
        };
        let source = Source { name: "filling".to_owned(), text: (0..DRAFTS).map(draft).collect() };
        let documents: Vec<_> =
            tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|located| located.value).collect();
        // Errors are expected once the disk is full.
        client.apply(&documents, &client.request_id(), Run::Commit).await.ok();
        tokio::task::yield_now().await;
    }
}
