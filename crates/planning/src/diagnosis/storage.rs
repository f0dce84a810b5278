//! Health checks on the uploaded files and the bucket.

use std::collections::BTreeSet;

use tidegate_proto::admin::v1::{BucketOwnership, BucketStatus, GetStorageStatusResponse, MissingFile};

use super::Finding;
use crate::plural;

const RUNBOOK: &str = "tidegate explain files-missing";

/// Checks the storage status of each reachable node, given with its ID. The leader's list of missing files takes precedence.
pub fn of_storage(nodes: &[(u64, GetStorageStatusResponse)]) -> Vec<Finding> {
    let Some((_, best)) = nodes.iter().max_by_key(|(_, status)| status.is_leader) else { return Vec::new() };
    let mut findings: Vec<Finding> = best.missing.iter().map(missing).collect();
    let unlisted = best.missing_count.saturating_sub(best.missing.len() as u64);
    if unlisted > 0 {
        findings.push(Finding::warning("files", format!("{} missing", plural(unlisted, "more file")), "tidegate bundle list"));
    }
    let buckets = || nodes.iter().filter_map(|(node, status)| Some((node, status.bucket.as_ref()?)));
    for (node, BucketStatus { url, error, .. }) in buckets().filter(|(_, bucket)| !bucket.error.is_empty()) {
        let advice = format!("check the node's AWS_* credentials and endpoint: {RUNBOOK}");
        findings.push(Finding::problem("bucket", format!("node {node} cannot use {url}: {error}"), advice));
    }
    let urls: BTreeSet<_> = nodes.iter().map(|(_, status)| Some(status.bucket.as_ref()?.url.trim_end_matches('/'))).collect();
    if urls.len() > 1 {
        findings.push(Finding::problem("bucket", "payloads.bucket differs between nodes", "set the same value on every node"));
    }
    findings.extend(buckets().find_map(|(_, bucket)| ownership(bucket)));
    findings
}

fn missing(file: &MissingFile) -> Finding {
    let MissingFile { bundle, name, .. } = file;
    if file.is_delta {
        Finding::warning("files", format!("delta {name} of bundle {bundle} is missing: devices download the full file"), RUNBOOK)
    } else {
        let found = format!("file {name} of bundle {bundle} is missing: the bundle is not offered");
        Finding::problem("files", found, format!("push or restore the file: {RUNBOOK}"))
    }
}

fn ownership(bucket: &BucketStatus) -> Option<Finding> {
    let url = &bucket.url;
    Some(match bucket.ownership() {
        BucketOwnership::Unspecified => return None,
        BucketOwnership::Empty => Finding::ok("bucket", format!("{url} is empty and writable")),
        BucketOwnership::Owned => Finding::ok("bucket", format!("this cluster owns {url}")),
        BucketOwnership::Unowned => Finding::warning(
            "bucket",
            format!("{url} has no owner: unused files are not deleted"),
            "if no other cluster uses it: tidegate bucket adopt",
        ),
        BucketOwnership::Shared => Finding::warning(
            "bucket",
            format!("{url} is claimed by {}: unused files are not deleted", bucket.other_clusters.join(", ")),
            "give each cluster its own prefix; once the others are gone: tidegate bucket adopt",
        ),
    })
}
