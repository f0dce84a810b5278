//! Raises a new cluster to the newest version that all members support, before its first write.
//!
//! Every log starts at version 1, so that all builds replay it alike. After the first write only an operator raises the version,
//! because that rules out a downgrade.

use tidegate_consensus::Status;
use tidegate_machine::State;
use tidegate_model::{Command, SettingsChange};
use tokio::time::Instant;

use crate::limits::{INITIAL_VERSION_POLL_INTERVAL, INITIAL_VERSION_TIMEOUT};
use crate::replica::Replica;
use crate::write::Write;

impl Replica {
    /// Runs on the leader before each write. After the first write it costs one load of the state.
    pub(crate) async fn set_initial_version(&self, deadline: Instant) {
        let is_new = || self.published().is_ok_and(|published| is_unwritten(&published.state));
        if !is_new() {
            return;
        }
        let _guard = self.initial_version_lock.lock().await;
        // A newly elected leader may not have applied all of its log yet.
        if !is_new() || self.read_linearizable().await.is_err() || !is_new() {
            return;
        }
        let wait_deadline = deadline.min(Instant::now() + INITIAL_VERSION_TIMEOUT);
        let version = loop {
            match common_version(&self.consensus.status(), self.config.command_versions.supported()) {
                Some(version) => break version,
                None if Instant::now() >= wait_deadline => {
                    tracing::warn!("not all members reported their supported version; starting at cluster version 1");
                    return;
                }
                None => tokio::time::sleep(INITIAL_VERSION_POLL_INTERVAL).await,
            }
        };
        if version > 1 {
            match self.propose_now(&self.raise_to(version), deadline).await {
                Ok(_) => tracing::info!(version, "initial cluster version set"),
                // The next leader tries again.
                Err(_) => tracing::warn!(version, "cannot set the initial cluster version"),
            }
        }
    }

    /// Raises a copy of a new cluster's state as the first write would, so that a dry run can be the first command.
    pub(crate) fn assume_initial_version(&self, state: &mut State) {
        if is_unwritten(state) {
            let own = self.config.command_versions.supported();
            let entry = self.entry(self.raise_to(common_version(&self.consensus.status(), own).unwrap_or(own)));
            tidegate_machine::apply(state, state.applied_index() + 1, &entry);
        }
    }

    /// The cluster version under which the next write applies.
    #[must_use]
    pub fn write_version(&self) -> u32 {
        let mut state = self.snapshots.peek().state.clone();
        self.assume_initial_version(&mut state);
        state.settings().cluster_version
    }

    fn raise_to(&self, version: u32) -> Write {
        let change = SettingsChange { cluster_version: Some(version), ..SettingsChange::default() };
        self.own_write(Command::Settings(change))
    }
}

fn is_unwritten(state: &State) -> bool {
    state.audit().count == 0
}

/// The newest version that all members support; `None` until all have reported theirs.
fn common_version(status: &Status, own: u32) -> Option<u32> {
    let peers = status.members.iter().filter(|peer| peer.member.id != status.node);
    peers.map(|peer| peer.supported_version).try_fold(own, |common, supported| supported.map(|supported| common.min(supported)))
}
