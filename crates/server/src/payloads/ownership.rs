//! Keeps this cluster's claim in the bucket, and finds out whether the cluster may delete there.

use std::sync::Weak;
use std::sync::atomic::Ordering;

use tidegate_payloads::{Bucket, Claimant, Claims, Ownership};
use tidegate_proto::admin::v1::AdoptBucketResponse;
use tokio::time::Instant;

use super::limits::{BUCKET_SCAN_PAUSE, MONITOR_TICK};
use super::wanted;
use crate::context::Context;
use crate::refusal::AdminCallError;

/// Reads the claims periodically on every node, which also tests the node's credentials. The leader updates the cluster's claim.
pub(super) async fn watch_claims(context: Weak<Context>) {
    let (mut due_at, mut last_members, mut last_wanted, mut logged) = (Instant::now(), None, None, None);
    loop {
        tokio::time::sleep(MONITOR_TICK).await;
        let Some(context) = context.upgrade() else { return };
        let Some(bucket) = context.bucket() else { return };
        let members = context.claimant(0).ok().map(|cluster| (cluster.stores, context.leads()));
        if !context.knows_catalog() || (Instant::now() < due_at && members == last_members) {
            continue;
        }
        // A cluster whose claim was removed must write it again well within the adopter's grace period.
        (due_at, last_members) = (Instant::now() + BUCKET_SCAN_PAUSE.min(context.config.payload_gc_grace / 4), members);
        let wanted = wanted(context.snapshots.load().state.catalog());
        let result = async {
            let (claims, cluster) = context.read_claims(bucket).await?;
            let is_outdated = match claims.recorded(&cluster) {
                Some(recorded) => recorded.stores != cluster.stores || last_wanted.as_ref() != Some(&wanted),
                None => !wanted.is_empty(),
            };
            let ownership =
                if is_outdated && context.leads() { context.write_claim(bucket).await? } else { claims.ownership(&cluster) };
            let is_unused = ownership == Ownership::Unowned && bucket.is_empty().await?;
            Ok::<_, AdminCallError>((!is_unused).then_some(ownership))
        };
        match result.await {
            Ok(ownership) => {
                last_wanted = context.leads().then_some(wanted);
                if ownership != Some(Ownership::Owned) {
                    context.reset_gc().await;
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

impl Context {
    /// Claims the bucket before this node first writes a file to it.
    pub(super) async fn ensure_claim(&self) -> Result<(), AdminCallError> {
        let Some(bucket) = self.bucket() else { return Ok(()) };
        let claim = async || self.write_claim(bucket).await.map(drop);
        self.files.has_claimed.get_or_try_init(claim).await.copied()
    }

    /// This cluster's relation to the bucket, as of now.
    pub(super) async fn ownership(&self, bucket: &Bucket) -> Result<Ownership, AdminCallError> {
        let (claims, cluster) = self.read_claims(bucket).await?;
        Ok(claims.ownership(&cluster))
    }

    /// Makes this cluster the only owner of the bucket, and says which files that exposes to garbage collection.
    pub(crate) async fn adopt_bucket(&self, is_dry_run: bool) -> Result<AdoptBucketResponse, AdminCallError> {
        let bucket = self.bucket().ok_or_else(|| AdminCallError::field("payloads.bucket", "", "must be set on the nodes"))?;
        let inventory = bucket.inventory().await?;
        let (claims, cluster) = self.read_claims(bucket).await?;
        let wanted = wanted(self.published()?.state.catalog());
        let unused = || inventory.lists.keys().filter(|file| !wanted.contains(file));
        let response = AdoptBucketResponse {
            other_clusters: match claims.ownership(&cluster) {
                Ownership::Shared(others) => others,
                Ownership::Owned | Ownership::Unowned => Vec::new(),
            },
            unused_files: unused().count() as u64,
            unused_bytes: unused().filter_map(|file| Some(inventory.list(*file)?.size())).sum(),
            grace_s: self.config.payload_gc_grace.as_secs(),
        };
        if !is_dry_run {
            bucket.adopt(&claims, &cluster).await?;
            tracing::warn!(removed_claims = ?response.other_clusters, unused_files = response.unused_files, "adopted the bucket");
        }
        Ok(response)
    }

    async fn write_claim(&self, bucket: &Bucket) -> Result<Ownership, AdminCallError> {
        // In this order: if another of our nodes has uploaded a piece already, its claim is visible too.
        let was_empty = bucket.is_empty().await?;
        let (mut claims, cluster) = self.read_claims(bucket).await?;
        if claims.recorded(&cluster) != Some(&cluster) {
            bucket.claim(&mut claims, &cluster, was_empty).await?;
        }
        Ok(claims.ownership(&cluster))
    }

    /// The claims, and this cluster at a config version that none of its own claims can exceed.
    async fn read_claims(&self, bucket: &Bucket) -> Result<(Claims, Claimant), AdminCallError> {
        let claims = bucket.claims().await;
        self.files.is_bucket_failing.store(claims.is_err(), Ordering::Relaxed);
        let claims = claims?;
        let published = self.read_linearizable().await.map_err(|_| AdminCallError::NotConfirmed)?;
        Ok((claims, self.claimant(published.state.config_version())?))
    }

    fn claimant(&self, config_version: u64) -> Result<Claimant, AdminCallError> {
        let status = self.handle()?.status();
        let stores = status.members.iter().map(|line| format!("{:032x}", line.member.store_uuid)).collect();
        Ok(Claimant { name: self.config.cluster_name.clone(), epoch: status.epoch, stores, config_version })
    }
}
