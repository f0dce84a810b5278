//! Keeps this cluster's claim in the bucket, and finds out whether the cluster may delete there.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidegate_proto::admin::v1::AdoptBucketResponse;
use tidegate_replica::{RequestError, Result};
use tokio::time::Instant;

use crate::bucket::{Bucket, Claimant, Claims, Ownership};
use crate::limits::{BUCKET_SCAN_INTERVAL, MONITOR_TICK};
use crate::payloads::{Payloads, wanted};

/// Reads the claims periodically on every node, which also tests the node's credentials. The leader updates the cluster's claim.
pub(crate) async fn watch_claims(service: Arc<Payloads>) {
    let (mut due_at, mut last_members, mut last_wanted, mut logged) = (Instant::now(), None, None, None);
    loop {
        tokio::time::sleep(MONITOR_TICK).await;
        let Some(bucket) = service.bucket.as_ref() else { return };
        let members = service.claimant(0).ok().map(|cluster| (cluster.stores, service.leads()));
        if !service.replica.is_fresh() || (Instant::now() < due_at && members == last_members) {
            continue;
        }
        // A cluster whose claim was removed must write it again well within the adopter's grace period.
        (due_at, last_members) = (Instant::now() + BUCKET_SCAN_INTERVAL.min(service.config.gc_grace / 4), members);
        let wanted = wanted(service.replica.snapshots.load().state.catalog());
        let result = async {
            let (claims, cluster) = service.read_claims(bucket).await?;
            let is_outdated = match claims.recorded(&cluster) {
                Some(recorded) => recorded.stores != cluster.stores || last_wanted.as_ref() != Some(&wanted),
                None => !wanted.is_empty(),
            };
            let ownership =
                if is_outdated && service.leads() { service.write_claim(bucket).await? } else { claims.ownership(&cluster) };
            let is_unused = ownership == Ownership::Unowned && bucket.is_empty().await?;
            Ok::<_, RequestError>((!is_unused).then_some(ownership))
        };
        match result.await {
            Ok(ownership) => {
                last_wanted = service.leads().then_some(wanted);
                if ownership != Some(Ownership::Owned) {
                    service.reset_gc().await;
                }
                if ownership != logged {
                    ownership.iter().for_each(log_ownership);
                    logged = ownership;
                }
            }
            Err(error) => tracing::warn!(%error, "cannot check who owns the bucket"),
        }
    }
}

fn log_ownership(ownership: &Ownership) {
    match ownership {
        Ownership::Owned => tracing::info!("this cluster owns the bucket"),
        Ownership::Unowned => tracing::warn!(
            "the bucket has no owner, so unused files are not deleted; if no other cluster uses it, run `tidegate bucket adopt`"
        ),
        Ownership::Shared(others) => tracing::warn!(
            ?others,
            "other clusters claim the bucket, so unused files are not deleted; if they are gone, run `tidegate bucket adopt`"
        ),
    }
}

impl Payloads {
    /// Claims the bucket before this node first writes a file to it.
    pub(crate) async fn ensure_claim(&self) -> Result<()> {
        let Some(bucket) = self.bucket.as_ref() else { return Ok(()) };
        let claim = async || self.write_claim(bucket).await.map(drop);
        self.has_claimed.get_or_try_init(claim).await.copied()
    }

    /// This cluster's relation to the bucket, as of now.
    pub(crate) async fn ownership(&self, bucket: &Bucket) -> Result<Ownership> {
        let (claims, cluster) = self.read_claims(bucket).await?;
        Ok(claims.ownership(&cluster))
    }

    /// Makes this cluster the only owner of the bucket, and reports the files that this exposes to garbage collection.
    pub async fn adopt_bucket(&self, is_dry_run: bool) -> Result<AdoptBucketResponse> {
        let bucket =
            self.bucket.as_ref().ok_or_else(|| RequestError::field("payloads.bucket", "", "must be set on the nodes"))?;
        let inventory = bucket.inventory().await?;
        let (claims, cluster) = self.read_claims(bucket).await?;
        let wanted = wanted(self.replica.published()?.state.catalog());
        let unused = || inventory.lists.keys().filter(|file| !wanted.contains(file));
        let response = AdoptBucketResponse {
            other_clusters: match claims.ownership(&cluster) {
                Ownership::Shared(others) => others,
                Ownership::Owned | Ownership::Unowned => Vec::new(),
            },
            unused_files: unused().count() as u64,
            unused_bytes: unused().filter_map(|file| Some(inventory.list(*file)?.size())).sum(),
            grace_s: self.config.gc_grace.as_secs(),
        };
        if !is_dry_run {
            bucket.adopt(&claims, &cluster).await?;
            tracing::warn!(removed_claims = ?response.other_clusters, unused_files = response.unused_files, "adopted the bucket");
        }
        Ok(response)
    }

    async fn write_claim(&self, bucket: &Bucket) -> Result<Ownership> {
        // In this order: if another of our nodes has uploaded a piece already, its claim is visible too.
        let was_empty = bucket.is_empty().await?;
        let (mut claims, cluster) = self.read_claims(bucket).await?;
        if claims.recorded(&cluster) != Some(&cluster) {
            bucket.claim(&mut claims, &cluster, was_empty).await?;
        }
        Ok(claims.ownership(&cluster))
    }

    /// The claims, and this cluster at a config version that none of its own claims can exceed.
    async fn read_claims(&self, bucket: &Bucket) -> Result<(Claims, Claimant)> {
        let claims = bucket.claims().await;
        self.is_bucket_failing.store(claims.is_err(), Ordering::Relaxed);
        let claims = claims?;
        let published = self.replica.read_linearizable().await.map_err(|_| RequestError::NotConfirmed)?;
        Ok((claims, self.claimant(published.state.config_version())?))
    }

    fn claimant(&self, config_version: u64) -> Result<Claimant> {
        let status = self.replica.consensus.status();
        let stores = status.members.iter().map(|line| format!("{:032x}", line.member.store_uuid)).collect();
        Ok(Claimant { name: self.replica.config.cluster_name.clone(), epoch: status.epoch, stores, config_version })
    }
}
