//! Member replacement: a new node joins with an empty disk, then the old node is removed and its disk deleted.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tidegate_client::{Client, Error};
use tokio::task::JoinHandle;

use crate::cluster::{self, Cluster};
use crate::history::{Other, Recorder};
use crate::network::Host;

/// Timeout for each of the two membership changes, including retries.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A replacement in progress.
pub struct Replacement {
    /// Host of the new node.
    pub newcomer: Host,
    leaver: Host,
    changes: Option<JoinHandle<Result<(), String>>>,
}

impl Replacement {
    /// Starts the new node, and has it join in place of the one on `leaver`.
    ///
    /// # Errors
    /// There is no free host, because another one is being replaced.
    pub fn begin(cluster: &mut Cluster, leaver: Host) -> Result<Self, String> {
        let newcomer = cluster.free_host().ok_or("a member is being replaced already")?;
        let id = cluster.node(leaver).ok_or("there is no node on that host")?.id;
        cluster.add_node(newcomer, &[]);
        let client = cluster::client(&cluster.places, usize::from(newcomer), Duration::from_secs(20));
        let peer = cluster.peer(newcomer).to_owned();
        let changes = tokio::spawn(async move {
            repeat(|| join(&client, &peer)).await?;
            repeat(|| remove(&client, id)).await
        });
        Ok(Self { newcomer, leaver, changes: Some(changes) })
    }

    /// Whether it has finished.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.changes.is_none()
    }

    /// Once the membership changes finish, records the result and, on success, deletes the old node.
    pub async fn advance(&mut self, cluster: &mut Cluster, recorder: &Arc<Recorder>) {
        let Some(changes) = self.changes.take_if(|changes| changes.is_finished()) else { return };
        let outcome = changes.await.unwrap_or_else(|error| Err(error.to_string()));
        recorder.note(
            Other::Nemesis,
            "replaced",
            json!({"node": cluster.place(self.leaver).name, "error": outcome.as_ref().err()}),
        );
        if outcome.is_ok() {
            cluster.drop_node(self.leaver);
        }
    }
}

async fn join(client: &Client, peer: &str) -> Result<(), Error> {
    let is_in = client.cluster_status().await?.members.iter().any(|member| member.peer_addr == peer && member.kind == 1);
    if is_in { Ok(()) } else { client.cluster_join(peer).await.map(|_| ()) }
}

async fn remove(client: &Client, id: u64) -> Result<(), Error> {
    let is_out = !client.cluster_status().await?.members.iter().any(|member| member.id == id);
    if is_out { Ok(()) } else { client.cluster_remove(id).await }
}

/// Retries `change` until it succeeds or times out. Other faults may block it for a while.
async fn repeat<F: Future<Output = Result<(), Error>>>(change: impl Fn() -> F) -> Result<(), String> {
    let last = std::sync::Mutex::new(String::new());
    let done = tidegate_harness::wait::within(TIMEOUT, || async {
        match change().await {
            Ok(()) => Some(()),
            Err(error) => {
                *last.lock().expect("no panic under this lock") = error.to_string();
                None
            }
        }
    })
    .await;
    done.ok_or_else(|| last.into_inner().expect("no panic under this lock"))
}
