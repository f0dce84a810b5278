//! Explains to the operator why an upstream was rejected.

use std::path::Path;

use tidegate_distribution::replica::ReplicaError;

use crate::copy;

/// The cause and the fix. `cluster_id` and `directory` are those of the local catalog.
pub(crate) fn explain(refused: &ReplicaError, cluster_id: Option<u128>, directory: &Path) -> String {
    let cluster = cluster_id.map_or_else(|| "its cluster".to_owned(), |id| format!("cluster {id:032x}"));
    let what = match refused {
        ReplicaError::OtherCluster { ours, theirs } => {
            format!("this edge holds the catalog of cluster {ours:032x}, and was offered that of cluster {theirs:032x}")
        }
        ReplicaError::Older { theirs, epoch, ours, our_epoch, .. } => format!(
            "this edge holds config version {ours} of epoch {our_epoch} of {cluster}, and was offered {theirs} of epoch {epoch} by an \
             upstream that is up to date: another cluster of the same name, or one that was restored to an earlier state"
        ),
        ReplicaError::Differs { config_version } => format!(
            "this edge holds config version {config_version} of {cluster}, and was offered other content under the same number: by \
             another cluster of the same name, or one that was restored to an earlier state"
        ),
        ReplicaError::MissingBase { .. }
        | ReplicaError::HashMismatch { .. }
        | ReplicaError::Schema { .. }
        | ReplicaError::Malformed { .. } => {
            return refused.to_string();
        }
    };
    let copy = directory.join(copy::NAME);
    format!(
        "{what}. Name the cluster's own nodes in --upstream; or, to follow this one from now on, stop the edge, remove {} and start it \
         again",
        copy.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_names_both_clusters_and_the_fix() {
        let directory = Path::new("data");
        let text = explain(&ReplicaError::OtherCluster { ours: 0xa, theirs: 0xb }, Some(0xa), directory);
        for part in ["0000000000000a,", "0000000000000b.", "--upstream", "remove data/catalog.copy"] {
            assert!(text.contains(part), "{part:?} is not in {text:?}");
        }
        let older = ReplicaError::Older { theirs: 4, epoch: 1, ours: 57, our_epoch: 1, age: None };
        let text = explain(&older, Some(0xa), directory);
        for part in ["config version 57 of epoch 1 of cluster 0000", "offered 4 of epoch 1", "the same name", "catalog.copy"] {
            assert!(text.contains(part), "{part:?} is not in {text:?}");
        }
        let damaged = ReplicaError::Malformed { what: "a stamp must be set".to_owned() };
        assert_eq!(explain(&damaged, None, directory), "a stamp must be set");
    }
}
