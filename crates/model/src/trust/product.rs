//! The guards of one product. Nodes and edges hold the same ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::canonical::{self, Canonical, encode_fields, encode_variants};
use crate::{Artifact, BatchId, Bundle, Digest, Product, ProductId, Timestamp, named_enum};

/// The guards of the products that have ever had one.
pub type TrustTable = imbl::OrdMap<ProductId, Arc<ProductTrust>>;

/// The guards of one product. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProductTrust {
    /// Grows with each change, across epochs too.
    pub revision: u64,
    /// Whether a change that can cause an offer needs two people.
    pub review: bool,
    /// What a device must prove its identity for.
    pub identity: IdentityMode,
    /// The keys that sign device credentials.
    pub issuers: BTreeSet<PublicKey>,
    /// Former issuers, which cannot return.
    pub revoked_issuers: BTreeSet<PublicKey>,
    /// Batches whose credentials are all invalid.
    pub revoked_batches: BTreeSet<BatchId>,
    /// By device key: credentials that were issued until then are invalid.
    pub revoked_devices: BTreeMap<String, Timestamp>,
    /// The enrolment tokens, one per batch.
    pub enrolments: Vec<Enrolment>,
    /// With one, only signed bundles can be released.
    pub repository: Option<Repository>,
}

named_enum! {
    /// What a device needs a credential for. Each mode includes the earlier ones.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub enum IdentityMode {
        /// Nothing.
        #[default]
        Off = "off",
        /// Nothing, but devices without one are counted.
        Observe = "observe",
        /// To affect gates, rosters, holds and protocol state.
        Reports = "reports",
        /// To check, download and find peers.
        All = "all",
    }
}

impl IdentityMode {
    /// What the devices of a product must prove their own identity for. A private product admits no others, unless they share a token.
    #[must_use]
    pub fn in_force(product: &Product, guards: &TrustTable) -> Self {
        if product.is_private() && product.gateway_token_sha256.is_none() {
            return Self::All;
        }
        guards.get(&product.id).map_or(Self::Off, |trust| trust.identity)
    }
}

/// An Ed25519 public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    /// `None` for any other length, as for a node that has not returned its key.
    #[must_use]
    pub fn from_bytes(bytes: impl AsRef<[u8]>) -> Option<Self> {
        bytes.as_ref().try_into().ok().map(Self)
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Digest(self.0).fmt(f)
    }
}

/// A token for which nodes issue device credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrolment {
    /// The batch of those credentials.
    pub batch: BatchId,
    /// SHA-256 of the secret.
    pub hash: Digest,
    /// The most devices that the batch may have.
    pub count: u64,
    /// When it stops working.
    pub expires_at: Timestamp,
}

/// A TUF repository. The node that proposed each part has verified it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repository {
    /// Every `root.json`, from version 1.
    pub roots: Vec<String>,
    /// What the release managers sign.
    pub targets: SignedTargets,
    /// What the nodes sign.
    pub online: OnlineMetadata,
}

/// `targets.json`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedTargets {
    /// The file.
    pub json: String,
    /// The [`target_id`] of each target.
    pub ids: BTreeSet<Digest>,
    /// When it expires.
    pub expires_at: Timestamp,
    /// When the newest root expires. A new root always comes with targets.
    pub root_expires_at: Timestamp,
}

/// `snapshot.json` and `timestamp.json`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnlineMetadata {
    /// The version of both.
    pub version: u64,
    /// The first file.
    pub snapshot: String,
    /// The second file.
    pub timestamp: String,
    /// When both expire.
    pub expires_at: Timestamp,
}

/// Creates, changes or renews a [`Repository`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataUpdate {
    /// Compare-and-set on the online version; 0 creates the repository.
    pub expected_version: u64,
    /// The roots to append.
    pub roots: Vec<String>,
    /// `None` keeps the current ones.
    pub targets: Option<SignedTargets>,
    /// The new online metadata.
    pub online: OnlineMetadata,
}

/// Identifies a signed file: the version and security epoch of its bundle, and its name, size and SHA-256.
#[must_use]
pub fn target_id((version, security_epoch): (&str, u64), name: &str, size: u64, sha256: &str) -> Digest {
    canonical::hash("target", &((version, security_epoch), (name, (size, sha256))))
}

impl Repository {
    /// The first file of a bundle that is not signed. Deltas need no signature, because their result is verified.
    #[must_use]
    pub fn unsigned_file<'b>(&self, bundle: &'b Bundle) -> Option<&'b Artifact> {
        let of = (bundle.version.as_ref().map_or("", |version| version.as_str()), bundle.security_epoch);
        let mut files = bundle.artifacts.iter().filter(|file| file.base_sha256.is_none());
        files.find(|file| !self.targets.ids.contains(&target_id(of, &file.name, file.size, &file.sha256)))
    }

    /// A metadata file by its name in the repository.
    #[must_use]
    pub fn file(&self, name: &str) -> Option<&String> {
        match name {
            "timestamp.json" => Some(&self.online.timestamp),
            "snapshot.json" => Some(&self.online.snapshot),
            "targets.json" => Some(&self.targets.json),
            "root.json" => self.roots.last(),
            _ => self.roots.get(name.strip_suffix(".root.json")?.parse::<usize>().ok()?.checked_sub(1)?),
        }
    }

    /// When each role expires. The snapshot expires with the timestamp.
    #[must_use]
    pub fn expiries(&self) -> [(&'static str, Timestamp); 3] {
        [("root", self.targets.root_expires_at), ("targets", self.targets.expires_at), ("timestamp", self.online.expires_at)]
    }
}

impl Enrolment {
    /// The prefix of their registers.
    pub const REGISTERS: &str = "enrol/";

    /// The register of the event log that counts the devices of a batch.
    #[must_use]
    pub fn register(&self, product: &str) -> String {
        format!("{}{product}/{}", Self::REGISTERS, self.batch)
    }

    /// The count in that register.
    #[must_use]
    pub fn used(value: &[u8]) -> u64 {
        value.first_chunk().copied().map_or(0, u64::from_be_bytes)
    }
}

impl Canonical for PublicKey {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.0);
    }
}

encode_fields! {
    Enrolment { batch, hash, count, expires_at }
    SignedTargets { json, ids, expires_at, root_expires_at }
    OnlineMetadata { version, snapshot, timestamp, expires_at }
    MetadataUpdate { expected_version, roots, targets, online }
}

encode_variants! {
    IdentityMode { 1 Off, 2 Observe, 3 Reports, 4 All }
}
