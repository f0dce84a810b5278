//! Raises a new cluster to the newest version that all members support, before its first write.
//!
//! Every log starts at version 1, so that all builds replay it alike. After the first write only an operator raises the version,
//! because that rules out a downgrade.

use tidegate_consensus::{Handle, Status};
use tidegate_machine::settings::CONTROLLER;
use tidegate_model::{Command, Principal, SettingsChange};
use tokio::time::Instant;

use crate::limits::{BEGINNING_PAUSE, BEGINNING_WAIT_MAX};
use crate::replica::Replica;
use crate::write::Write;

impl Replica {
    /// Runs on the leader before each write. After the first write it costs one load of the state.
    pub(crate) async fn begin(&self, handle: &Handle, deadline: Instant) {
        let is_new = || self.published().is_ok_and(|published| published.state.audit().count == 0);
        if !is_new() {
            return;
        }
        let _one_at_a_time = self.beginning.lock().await;
        // A newly elected leader may not have applied all of its log yet.
        if !is_new() || self.read_linearizable().await.is_err() || !is_new() {
            return;
        }
        let give_up = deadline.min(Instant::now() + BEGINNING_WAIT_MAX);
        let version = loop {
            match common_version(&handle.status(), self.config.command_versions.supported()) {
                Some(version) => break version,
                None if Instant::now() >= give_up => {
                    tracing::warn!("not all members told what they know: the cluster begins at version 1");
                    return;
                }
                None => tokio::time::sleep(BEGINNING_PAUSE).await,
            }
        };
        if version > 1 {
            let change = SettingsChange { cluster_version: Some(version), ..SettingsChange::default() };
            let write = Write {
                principal: Principal::new(CONTROLLER).expect("the reserved name is an id"),
                auth_epoch: 0,
                request_id: self.generate_request_id(),
                command: Command::Settings(change),
            };
            match self.propose_now(handle, &write, deadline).await {
                Ok(_) => tracing::info!(version, "the cluster begins"),
                // The next leader tries again.
                Err(_) => tracing::warn!(version, "the cluster could not be raised at its beginning"),
            }
        }
    }
}

/// The newest version that all members support; `None` until all have reported theirs.
fn common_version(status: &Status, own: u32) -> Option<u32> {
    let others = status.members.iter().filter(|line| line.member.id != status.node);
    others.map(|line| line.supported_version).try_fold(own, |common, told| told.map(|told| common.min(told)))
}
