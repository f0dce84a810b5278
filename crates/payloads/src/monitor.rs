//! The leader finds missing files, holds their bundles, and releases them when the files are back.
//!
//! Periodic scans and reports from other nodes only raise suspicion. A hold changes only after the leader has checked the file itself.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_controller::{FilePresence, missing_file_holds};
use tidegate_model::{Catalog, missing_files};
use tidegate_replica::Result;
use tidegate_store::ContentId;
use tokio::time::Instant;

use crate::findings::Findings;
use crate::inventory::Inventory;
use crate::limits::{BUCKET_SCAN_INTERVAL, CHECKS_MAX, DISK_SCAN_INTERVAL, MONITOR_TICK};
use crate::payloads::{Payloads, file_request, scan_interval, wanted};

const SCAN_TASK: &str = "scan for missing files";

/// Scans for missing files while this node leads, starting as soon as it does.
pub(crate) async fn run_monitor(service: Arc<Payloads>) {
    let (mut due_at, mut synced_version) = (Instant::now(), None);
    loop {
        tokio::time::sleep(MONITOR_TICK).await;
        let version = Some(service.replica.snapshots.load().state.config_version());
        if !service.leads() {
            *service.findings() = Findings::default();
            service.replica.task_failures.clear(SCAN_TASK);
            due_at = Instant::now();
        } else if Instant::now() >= due_at {
            let delay = service.replica.report_task(SCAN_TASK, service.scan_files().await);
            due_at = Instant::now() + delay.unwrap_or(BUCKET_SCAN_INTERVAL);
        } else if std::mem::replace(&mut synced_version, version) != version
            && service.findings().presence.values().any(|presence| *presence == FilePresence::Missing)
        {
            // A held bundle may have been recalled, or its hold deleted.
            service.check_files(&[]).await;
        }
    }
}

/// The files of all bundles that are held.
pub(crate) fn held_files(catalog: &Catalog) -> BTreeSet<ContentId> {
    let artifacts = missing_files::held(catalog).flat_map(missing_files::required);
    artifacts.filter_map(|artifact| ContentId::parse(&artifact.sha256)).collect()
}

impl Payloads {
    pub(crate) fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Compares the catalog with the storage, and returns the delay until the next scan.
    pub(crate) async fn scan_files(&self) -> Result<Duration> {
        let catalog = self.replica.published()?.state.catalog().clone();
        let (wanted, held, has_bucket) = (wanted(&catalog), held_files(&catalog), self.bucket.is_some());
        let inventory = Arc::new(match self.inventory().await {
            // If this disk is unreadable, peers may still have the files.
            Err(_) if !has_bucket => Inventory::default(),
            inventory => inventory?,
        });
        let doubtful: Vec<ContentId> = {
            let mut findings = self.findings();
            findings.presence.retain(|file, _| wanted.contains(file));
            findings.suspects.retain(|file, _| wanted.contains(file));
            findings.inventory = Arc::clone(&inventory);
            let is_doubtful = |file: &ContentId| match (inventory.is_complete(*file), findings.is_missing(*file)) {
                (true, false) => held.contains(file) && !findings.presence.contains_key(file),
                (false, true) => !has_bucket,
                (true, true) | (false, false) => true,
            };
            wanted.iter().copied().filter(is_doubtful).collect()
        };
        for files in doubtful.chunks(CHECKS_MAX) {
            self.check_files(files).await;
        }
        self.check_files(&[]).await;
        Ok(scan_interval(if has_bucket { BUCKET_SCAN_INTERVAL } else { DISK_SCAN_INTERVAL }, &inventory))
    }

    /// Checks the files that depend on a file or piece which a node could not read.
    pub(crate) async fn check_loss(&self, content: ContentId) {
        let wanted = wanted(self.replica.snapshots.load().state.catalog());
        let inventory = Arc::clone(&self.findings().inventory);
        // A file that the last scan did not see may contain any piece.
        let may_contain = |file: &ContentId| inventory.list(*file).is_none_or(|list| list.pieces().contains(&content));
        let mut files = if wanted.contains(&content) { vec![content] } else { wanted.into_iter().filter(may_contain).collect() };
        files.retain(|file| !self.findings().is_missing(*file));
        for files in files.chunks(CHECKS_MAX) {
            for file in files {
                self.findings().suspects.entry(*file).or_default().insert(content);
            }
            self.check_files(files).await;
        }
        // Waits for a concurrent check that has found the loss and is still writing the hold.
        drop(self.checking.lock().await);
    }

    /// Checks an uploaded file, and the files of held bundles that were not checked yet: a hold ends only when all are present.
    pub(crate) async fn check_upload(&self, file: ContentId) {
        let held = held_files(self.replica.snapshots.load().state.catalog());
        let unchecked = held.into_iter().filter(|other| *other != file && !self.findings().presence.contains_key(other));
        let files: Vec<ContentId> = [file].into_iter().chain(unchecked).collect();
        for files in files.chunks(CHECKS_MAX) {
            self.check_files(files).await;
        }
    }

    /// Checks the presence of these files, and updates all holds.
    async fn check_files(&self, files: &[ContentId]) {
        let _one_at_a_time = self.checking.lock().await;
        let results = join_all(files.iter().map(|file| self.probe(*file))).await;
        for (file, result) in files.iter().zip(results) {
            let result = result.inspect_err(|error| tracing::warn!(%file, %error, "cannot check a file"));
            let Ok(Some(presence)) = result else { continue };
            let was_missing = self.findings().presence.insert(*file, presence) == Some(FilePresence::Missing);
            match (presence, was_missing) {
                (FilePresence::Missing, false) => tracing::error!(%file, "file is missing: see `tidegate explain files-missing`"),
                (FilePresence::Present, true) => tracing::info!(%file, "a missing file is back"),
                (FilePresence::Missing, true) | (FilePresence::Present, false) => {}
            }
        }
        let commands =
            missing_file_holds(self.replica.snapshots.load().state.catalog(), |file| self.findings().presence_of(file));
        for command in commands {
            if let Err(error) = self.replica.propose_as_controller(command).await {
                tracing::warn!(%error, "cannot update the holds of bundles with missing files; the next scan tries again");
                return;
            }
        }
    }

    async fn probe(&self, file: ContentId) -> Result<Option<FilePresence>> {
        let suspects = self.findings().suspects.get(&file).cloned().unwrap_or_default();
        let presence = self.holders(file_request(file)).await?.presence();
        // A former leader may have held the file for a corrupt piece, and only that leader knew which one.
        let is_unchecked = !self.findings().presence.contains_key(&file);
        let is_inherited = is_unchecked && held_files(self.replica.snapshots.load().state.catalog()).contains(&file);
        if let (Some(bucket), Some(FilePresence::Present)) = (self.bucket.as_ref(), presence)
            && let Some(piece) = bucket.find_corrupt(file, |piece| is_inherited || suspects.contains(&piece)).await?
        {
            self.findings().suspects.entry(file).or_default().insert(piece);
            return Ok(Some(FilePresence::Missing));
        }
        self.findings().suspects.entry(file).or_default().retain(|piece| !suspects.contains(piece));
        Ok(presence)
    }
}
