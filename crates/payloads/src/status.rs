//! The health of the file storage, for `doctor` and for metrics.

use std::sync::atomic::Ordering;

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidegate_controller::FilePresence;
use tidegate_model::{BundleState, missing_files};
use tidegate_proto::admin::v1::{BucketOwnership, BucketStatus, GetStorageStatusResponse, MissingFile};
use tidegate_replica::RequestError;
use tokio::time::timeout;

use crate::bucket::{Bucket, Ownership};
use crate::limits::{MISSING_LISTED_MAX, PROBE_TIMEOUT, RECHECK_TIMEOUT};
use crate::payloads::Payloads;

/// Gauges of the file storage.
#[derive(Clone, Debug, Default)]
pub struct FileMetrics {
    missing: Gauge,
    bucket_failing: Gauge,
}

impl FileMetrics {
    /// Registers the gauges.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Files that bundles need and the cluster has lost; these bundles are not offered";
        registry.register("tidegate_payload_files_missing", help, metrics.missing.clone());
        registry.register("tidegate_bucket_failing", "1 while this node cannot read the bucket", metrics.bucket_failing.clone());
        metrics
    }

    /// Updates the gauges.
    pub fn refresh(&self, service: &Payloads) {
        let missing = service.missing_files().iter().filter(|file| !file.is_delta).count();
        self.missing.set(i64::try_from(missing).unwrap_or(i64::MAX));
        self.bucket_failing.set(service.is_bucket_failing.load(Ordering::Relaxed).into());
    }
}

impl Payloads {
    /// Tests this node's access to the bucket, and lists the missing files. The leader scans for them first.
    pub async fn storage_status(&self) -> GetStorageStatusResponse {
        let bucket = match self.bucket.as_ref() {
            Some(bucket) => Some(self.bucket_status(bucket).await),
            None => None,
        };
        let is_leader = self.leads();
        if is_leader {
            // If the storage is too large for this, the result of the last periodic scan is used.
            drop(timeout(RECHECK_TIMEOUT, self.scan_files()).await);
        }
        let mut missing = self.missing_files();
        let missing_count = missing.len() as u64;
        missing.sort_by_key(|file| file.is_delta);
        missing.truncate(MISSING_LISTED_MAX);
        GetStorageStatusResponse { bucket, missing, missing_count, is_leader }
    }

    async fn bucket_status(&self, bucket: &Bucket) -> BucketStatus {
        let mut status = BucketStatus { url: self.config.bucket.clone().unwrap_or_default(), ..BucketStatus::default() };
        let probe = async {
            let is_empty = bucket.is_empty().await?;
            bucket.check_writable().await?;
            Ok::<_, RequestError>(match self.ownership(bucket).await? {
                Ownership::Owned => (BucketOwnership::Owned, Vec::new()),
                Ownership::Unowned if is_empty => (BucketOwnership::Empty, Vec::new()),
                Ownership::Unowned => (BucketOwnership::Unowned, Vec::new()),
                Ownership::Shared(others) => (BucketOwnership::Shared, others),
            })
        };
        match timeout(PROBE_TIMEOUT, probe).await {
            Ok(Ok((ownership, others))) => (status.ownership, status.other_clusters) = (ownership.into(), others),
            Ok(Err(RequestError::NotServing { reason: why })) => status.error = why,
            // The cluster has no quorum, which is no fault of the bucket.
            Ok(Err(_)) => {}
            Err(_) => status.error = format!("no response within {} s", PROBE_TIMEOUT.as_secs()),
        }
        status
    }

    /// Followers know only the holds, and so name every required file of a held bundle.
    fn missing_files(&self) -> Vec<MissingFile> {
        let (published, findings) = (self.replica.snapshots.load(), self.findings());
        let catalog = published.state.catalog();
        let mut missing = Vec::new();
        for bundle in catalog.bundles().values().map(|stored| &stored.body).filter(|bundle| bundle.state == BundleState::Ready) {
            for artifact in bundle.artifacts.iter().filter(|artifact| artifact.is_hosted()) {
                let is_delta = artifact.base_sha256.is_some();
                let is_missing = match findings.presence_of(artifact) {
                    Some(presence) => presence == FilePresence::Missing,
                    None => !is_delta && missing_files::is_held(catalog, &bundle.id),
                };
                if is_missing {
                    let (name, sha256) = (artifact.name.clone(), artifact.sha256.clone());
                    missing.push(MissingFile { bundle: bundle.id.to_string(), name, sha256, is_delta });
                }
            }
        }
        missing
    }
}
