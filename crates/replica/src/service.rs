//! Starts the replica's peer handler and background tasks.

use std::sync::Arc;

use crate::peer::Router;
use crate::replica::{Precondition, Replica};
use crate::tasks::TaskGroup;
use crate::{backfill, cluster_version, key_sharing, peer_requests, verify};

impl Replica {
    /// Begins to accept writes, each of which must meet `precondition`.
    pub fn start(self: &Arc<Self>, precondition: Arc<dyn Precondition>, peers: &Router, tasks: &TaskGroup) {
        assert!(self.precondition.set(Arc::downgrade(&precondition)).is_ok(), "a replica starts once");
        peers.add(self, peer_requests::handle);
        tasks.spawn("cluster version", cluster_version::run(Arc::clone(self)));
        tasks.spawn("digest comparison", verify::watch_digests(Arc::clone(self)));
        tasks.spawn("key sharing", key_sharing::run(Arc::clone(self)));
        tasks.spawn("journal backfill", backfill::run(Arc::clone(self)));
    }
}
