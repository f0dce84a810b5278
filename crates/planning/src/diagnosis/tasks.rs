//! Health check for background tasks.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::TaskFailure;

use super::Finding;

/// What a node cannot do, since when, and why.
pub fn of_task(node: u64, TaskFailure { task, error, since_ms, .. }: &TaskFailure) -> Finding {
    let since = (*since_ms != 0).then(|| format!(" since {}", Timestamp::from_secs(since_ms.div_euclid(1_000))));
    let found = format!("cannot {task}{}: {error}", since.unwrap_or_default());
    Finding::warning(&format!("node {node}"), found, "remove the cause; the node keeps retrying")
}
