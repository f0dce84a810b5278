//! Takes over the services that an earlier agent has left running.

use super::Agent;
use crate::data_dir::DataDir;
use crate::process::{Owner, Running, Scope, stop_orphans};
use crate::settings::{Job, Settings};

/// The recorded payloads that still run, by their digest. All other processes of earlier agents are stopped.
pub(super) async fn adopt(dir: &DataDir, settings: &Settings, owner: &Owner) -> Vec<(String, Running)> {
    let scope = payload_scope(&settings.job);
    let adopt = |(sha256, slot)| Some((sha256, Running::adopt(slot, owner, scope)?));
    let adopted: Vec<(String, Running)> = dir.slots().into_iter().filter_map(adopt).collect();
    for (sha256, running) in &adopted {
        tracing::info!(sha256, pid = running.pid(), "adopted");
    }
    let scope = if matches!(settings.job, Job::Hook { .. }) { Scope::Command } else { scope };
    let orphans = stop_orphans(owner, scope, &adopted, settings.grace).await;
    if orphans > 0 {
        tracing::warn!(orphans, "stopped orphaned processes of a previous agent");
    }
    adopted
}

pub(super) fn payload_scope(job: &Job) -> Scope {
    match job {
        Job::Service { .. } | Job::Hook { .. } => Scope::Service,
        Job::Agent { .. } => Scope::Agent,
    }
}

impl Agent {
    /// Restarts the adopted payloads that were started with other settings.
    pub(super) fn restart_changed(&mut self) {
        let launch = self.settings.launch_digest();
        let changed: Vec<_> = self.payloads.extract_if(.., |(_, running)| running.launch() != Some(&launch)).collect();
        for (sha256, running) in changed {
            tracing::info!(sha256, "stopping: its settings have changed");
            self.begin_stop(running, Some(sha256));
        }
    }
}
