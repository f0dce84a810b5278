//! The connections on which nodes transfer files.
//!
//! They are those of the second Raft group, so that large responses never delay the configuration. That group starts after this service.

use std::sync::OnceLock;

use tidegate_consensus::{Handle, Target};
use tidegate_proto::peer::v1::{answer, question};
use tidegate_replica::peer;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Transport(pub(crate) OnceLock<Handle>);

impl Transport {
    /// The other nodes; `None` until this node has joined the group.
    pub(crate) fn peers(&self) -> Option<Vec<u64>> {
        let status = self.0.get()?.status();
        status.is_member().then(|| status.peers().collect())
    }

    /// The response of `node`, if it arrives in time.
    pub(crate) async fn request(&self, node: u64, request: question::Kind, deadline: Instant) -> Option<answer::Kind> {
        peer::request(self.0.get()?, Target::Node(node), request, deadline).await
    }
}
