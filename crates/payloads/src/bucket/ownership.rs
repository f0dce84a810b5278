//! Reads and writes the claims of a bucket. The rules are in `claim`.

use futures_util::TryStreamExt as _;

use super::claim::{Claim, Claimant, Claims};
use super::{Bucket, CLAIMS, LISTS, PIECES, failed};
use tidegate_pieces::Unavailable;

impl Bucket {
    /// Whether the bucket has no files or pieces.
    pub async fn is_empty(&self) -> Result<bool, Unavailable> {
        for folder in [LISTS, PIECES] {
            if self.store.list(Some(&self.folder(folder))).try_next().await.map_err(failed)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The claims of all clusters.
    pub async fn claims(&self) -> Result<Claims, Unavailable> {
        let mut claims = Claims::default();
        for object in self.objects(self.folder(CLAIMS)).await? {
            let key = object.location.filename().unwrap_or_default();
            if object.location == self.folder(CLAIMS).join(key)
                && let Some(bytes) = self.get(&object.location).await?
            {
                claims.0.insert(key.to_owned(), Claim::decode(&bytes));
            }
        }
        Ok(claims)
    }

    /// Writes or updates a cluster's claim. The first cluster on a bucket that was empty before `claims` were read becomes its owner.
    pub async fn claim(&self, claims: &mut Claims, cluster: &Claimant, was_empty: bool) -> Result<(), Unavailable> {
        let is_owner = claims.own(cluster).map_or(was_empty && claims.0.is_empty(), |(_, claim)| claim.is_owner);
        let (key, claim) = (claims.key_for(cluster), Claim::new(cluster.clone(), is_owner));
        self.write(&self.folder(CLAIMS).join(key.as_str()), claim.encode().into()).await?;
        claims.0.insert(key, Some(claim));
        Ok(())
    }

    /// Makes a cluster the owner and removes all other claims; safe to retry. A cluster that still runs writes its claim again.
    pub async fn adopt(&self, claims: &Claims, cluster: &Claimant) -> Result<(), Unavailable> {
        let own = claims.key_for(cluster);
        self.write(&self.folder(CLAIMS).join(own.as_str()), Claim::new(cluster.clone(), true).encode().into()).await?;
        for key in claims.0.keys().filter(|key| **key != own) {
            self.delete(&self.folder(CLAIMS).join(key.as_str())).await?;
        }
        Ok(())
    }
}
