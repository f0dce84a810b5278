//! Which cluster may delete from a bucket. No I/O.
//!
//! Every cluster that needs files in a bucket keeps a claim there. Only an owner whose claim is the only one deletes. Each cluster writes
//! its own object, so the store needs no conditional writes, and a race ends with two claims, which stops both clusters from deleting.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The format that this build writes and reads.
const FORMAT: u32 = 1;

/// A cluster, as its claim describes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claimant {
    /// `cluster.name`, for operators.
    pub name: String,
    /// `cluster.epoch`.
    pub epoch: u64,
    /// Store UUIDs of the members. They are random per data directory, so they distinguish clusters with equal configurations.
    pub stores: BTreeSet<String>,
    /// A config version that the cluster has reached. A cluster below it runs from older copies of the same disks.
    pub config_version: u64,
}

/// The content of an object in `PREFIX/clusters/`, stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    format: u32,
    pub(super) is_owner: bool,
    pub(super) cluster: Claimant,
}

/// All claims of a bucket, by object name. One that cannot be decoded is `None`, and counts as another cluster's.
#[derive(Clone, Debug, Default)]
pub struct Claims(pub(super) BTreeMap<String, Option<Claim>>);

/// A cluster's relation to a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The cluster is the owner and the only user: it may delete.
    Owned,
    /// No other cluster has a claim, but this one is not the owner.
    Unowned,
    /// These other clusters have claims.
    Shared(Vec<String>),
}

impl Claim {
    pub(super) fn new(cluster: Claimant, is_owner: bool) -> Self {
        Self { format: FORMAT, is_owner, cluster }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers are valid JSON")
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|claim: &Self| claim.format == FORMAT)
    }

    fn belongs_to(&self, cluster: &Claimant) -> bool {
        let Claimant { epoch, stores, config_version, name: _ } = &self.cluster;
        *epoch == cluster.epoch && !stores.is_disjoint(&cluster.stores) && *config_version <= cluster.config_version
    }
}

impl Claims {
    /// The relation of `cluster` to the bucket. Its config version must have been read after the claims.
    #[must_use]
    pub fn ownership(&self, cluster: &Claimant) -> Ownership {
        let own = self.own(cluster);
        let others = self.0.iter().filter(|(key, _)| own.is_none_or(|(own_key, _)| own_key != *key));
        let describe = |(key, claim): (&String, &Option<Claim>)| match claim {
            Some(Claim { cluster, .. }) => format!("{} (epoch {}, claim {key})", cluster.name, cluster.epoch),
            None => format!("unreadable claim {key}"),
        };
        let others: Vec<String> = others.map(describe).collect();
        match own {
            _ if !others.is_empty() => Ownership::Shared(others),
            Some((_, claim)) if claim.is_owner => Ownership::Owned,
            Some(_) | None => Ownership::Unowned,
        }
    }

    /// The cluster as its claim describes it, if it has one.
    #[must_use]
    pub fn recorded(&self, cluster: &Claimant) -> Option<&Claimant> {
        self.own(cluster).map(|(_, claim)| &claim.cluster)
    }

    pub(super) fn own(&self, cluster: &Claimant) -> Option<(&String, &Claim)> {
        self.0.iter().find_map(|(key, claim)| Some((key, claim.as_ref().filter(|claim| claim.belongs_to(cluster))?)))
    }

    /// The object name for a cluster's claim. All of its nodes choose the same one.
    pub(super) fn key_for(&self, cluster: &Claimant) -> String {
        if let Some((key, _)) = self.own(cluster) {
            return key.clone();
        }
        let store = cluster.stores.first().map_or("", String::as_str);
        let mut keys = (0..=self.0.len()).map(|number| format!("{store}-{number}"));
        keys.find(|key| !self.0.contains_key(key)).expect("there are more candidates than claims")
    }
}
