//! The oracles that inspect the nodes' disks: ready files are always on a majority, and in the end every node has every file and event.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::Connection;
use crate::node::Node;
use crate::world::World;
use crate::{event_clients, file_clients};

/// Covers several passes of the file repair.
const CONVERGED_BY: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Checks that the file of each ready bundle is intact on a majority of the disks, running or not.
#[derive(Default)]
pub struct Durability {
    crashes: u64,
    checked: usize,
}

impl Durability {
    /// Checks new files, and all files after a crash. Waits while a disk is unreadable because its power is cut.
    pub fn check(&mut self, nodes: &[Arc<Node>], world: &World) {
        let (crashes, files) = (world.counts().crashes, world.ready_files());
        let unchecked = &files[if crashes == self.crashes { self.checked } else { 0 }..];
        if unchecked.is_empty() || nodes.iter().any(|node| node.is_off()) {
            return;
        }
        for file in unchecked {
            let holders: Vec<u64> = nodes.iter().filter(|node| node.stores(*file)).map(|node| node.id).collect();
            if holders.len() <= nodes.len() / 2 {
                world.violated(format!("file {file} of a ready bundle is not on a majority, only on nodes {holders:?}"));
            }
        }
        *self = Self { crashes, checked: files.len() };
    }
}

/// After the faults and workloads: waits until each node stores and serves everything.
pub async fn converge(mut connection: Connection, nodes: &[Arc<Node>]) {
    for node in nodes {
        connection.pin(node.id);
        while let Err(problem) = audit(&mut connection, node).await {
            if connection.world.now() > CONVERGED_BY {
                return connection.world.violated(format!("node {} still {problem} after all faults ended", node.id));
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

async fn audit(connection: &mut Connection, node: &Node) -> Result<(), String> {
    // Before any download, which would fetch the file and hide a broken repair.
    let files = connection.world.ready_files();
    if let Some(file) = files.iter().find(|file| !node.stores(**file)) {
        return Err(format!("lacks file {file}"));
    }
    let end = event_clients::read_to_end(connection, 0).await.ok_or("cannot list events")?;
    let services = node.services().ok_or("is down")?;
    if let Some(position) = services.events.archive.store.first_missing(1..end + 1) {
        return Err(format!("lacks position {position} in its event archive"));
    }
    for file in files {
        file_clients::download(connection, file).await.ok_or_else(|| format!("cannot serve file {file}"))?;
    }
    connection.world.check_events(|oracle| oracle.published(node.id, oracle.indexes[&node.id], &services.events.evidence()));
    let purged = services.events.log.status().purged_index;
    connection.world.count(|counts| counts.event_entries_purged = counts.event_entries_purged.max(purged));
    Ok(())
}
