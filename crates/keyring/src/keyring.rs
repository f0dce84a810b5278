//! `keyring.json`. It only grows, so any two copies can be merged in any order.
//!
//! It has two lines of CAs. Clients trust a root, which outlasts rotations. Nodes trust each other by a peer CA, which each rotation
//! replaces. In format 1, one line serves both.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidegate_model::{Digest, Span, Timestamp};
use tidegate_signing::SigningKey;

use crate::authority::{Authority, Usage};
use crate::error::Error;
use crate::sealed::RecoveryKey;

const FORMAT_ONE_LINE: u32 = 1;
const FORMAT: u32 = 2;
/// The replacements of a CA that a client can have missed. rustls verifies at most six intermediate certificates.
const CROSS_SIGNATURES_MAX: usize = 5;
/// A rotation replaces a root that has less time left. `doctor` warns a year before the end.
const ROOT_RENEWAL: Span = Span::from_days(2 * 365);

/// What a rotation does with the root that clients trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Root {
    /// It stays, unless it is about to expire.
    Trusted,
    /// It is replaced.
    Compromised,
}

/// All keys that a cluster has had. A rotation adds a generation.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyring {
    /// Generation and PEM file. Generation 0 has the keys that single nodes created.
    signing_keys: BTreeSet<(u32, String)>,
    /// The peer CAs.
    authorities: BTreeSet<Authority>,
    /// Empty as long as they are the same as the peer CAs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    roots: BTreeSet<Authority>,
    /// Every member has had this generation, so the peer port refuses the certificates of earlier ones.
    trusted_from: u32,
    recovery_key: Option<RecoveryKey>,
}

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    format: u32,
    #[serde(flatten)]
    content: T,
}

impl Keyring {
    /// Its file in a node's data directory.
    pub const FILE: &str = "keyring.json";
    /// Enough for a thousand rotations.
    pub const BYTES_MAX: u64 = 2 * 1024 * 1024;

    /// The keys of a new cluster with a CA of its own. `fill` supplies random bytes.
    ///
    /// # Errors
    /// The system has no random source.
    pub fn generate(now: Timestamp, fill: impl Fn(&mut [u8])) -> Result<Self, Error> {
        Ok(Self {
            signing_keys: [(1, SigningKey::generate(&fill).1)].into(),
            authorities: [Authority::generate(1, None, now)?].into(),
            roots: BTreeSet::new(),
            trusted_from: 1,
            recovery_key: Some(RecoveryKey::generate(fill)),
        })
    }

    /// Reads the file.
    ///
    /// # Errors
    /// It is damaged, or of a later format.
    pub fn from_json(json: &[u8]) -> Result<Self, Error> {
        match serde_json::from_slice::<Versioned<serde_json::Map<_, _>>>(json)?.format {
            FORMAT_ONE_LINE | FORMAT => Ok(serde_json::from_slice(json)?),
            other => Err(Error::Format(other)),
        }
    }

    /// The file.
    #[must_use]
    pub fn to_json(&self) -> String {
        // The nodes of a cluster that is being upgraded still exchange their keys.
        let format = if self.roots.is_empty() { FORMAT_ONE_LINE } else { FORMAT };
        serde_json::to_string_pretty(&Versioned { format, content: self }).expect("it has only text and numbers") + "\n"
    }

    /// Equal for equal keyrings.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest::of("keyring", self.to_json().as_bytes())
    }

    /// Adds the keys of another copy.
    pub fn merge(&mut self, other: Self) {
        self.signing_keys.extend(other.signing_keys);
        self.authorities.extend(other.authorities);
        self.roots.extend(other.roots);
        self.trusted_from = self.trusted_from.max(other.trusted_from);
        self.recovery_key = self.recovery_key.take().max(other.recovery_key);
    }

    /// The newest generation.
    #[must_use]
    pub fn generation(&self) -> u32 {
        self.signing_keys.last().map_or(0, |(generation, _)| *generation)
    }

    /// Adds a generation: a signing key, and a peer CA if the cluster has one.
    ///
    /// # Errors
    /// The current CA's key is unusable.
    pub fn rotate(&mut self, root: Root, now: Timestamp, fill: impl FnOnce(&mut [u8])) -> Result<(), Error> {
        let generation = self.generation() + 1;
        let succeed = |current: Option<&Authority>| current.map(|it| Authority::generate(generation, Some(it), now)).transpose();
        let replaced = self.authority().filter(|it| root == Root::Compromised || it.expires_at() < now.plus(ROOT_RENEWAL));
        let (root, peer_ca) = (succeed(replaced)?, succeed(self.authorities.last())?);
        self.roots = self.roots().iter().cloned().chain(root).collect();
        self.authorities.extend(peer_ca);
        self.signing_keys.insert((generation, SigningKey::generate(fill).1));
        Ok(())
    }

    /// Records that every member has a generation.
    pub fn trust_from(&mut self, generation: u32) {
        self.trusted_from = self.trusted_from.max(generation);
    }

    /// Whether some member may lack the newest generation.
    #[must_use]
    pub fn is_rotating(&self) -> bool {
        self.trusted_from < self.generation()
    }

    /// Adds the PEM file of a key that one node has created.
    pub fn add_node_key(&mut self, pem: String) {
        self.signing_keys.insert((0, pem));
    }

    /// The signing keys, the current one first. Older ones keep signing for the roots and products that list only them.
    pub fn signing_keys(&self) -> impl Iterator<Item = SigningKey> {
        self.signing_keys.iter().rev().filter_map(|(_, pem)| SigningKey::from_pem(pem).ok())
    }

    fn roots(&self) -> &BTreeSet<Authority> {
        if self.roots.is_empty() { &self.authorities } else { &self.roots }
    }

    /// The current root.
    #[must_use]
    pub fn authority(&self) -> Option<&Authority> {
        self.roots().last()
    }

    /// The certificates of all roots that it has had.
    pub fn ca_certificates(&self) -> impl Iterator<Item = &str> {
        self.roots().iter().map(|authority| &*authority.certificate)
    }

    /// The CAs that the peer port trusts, as one PEM file.
    #[must_use]
    pub fn peer_cas(&self) -> String {
        let from = self.trusted_from.min(self.authorities.last().map_or(0, |current| current.generation));
        self.authorities.iter().filter(|it| it.generation >= from).map(|it| &*it.certificate).collect()
    }

    /// A certificate for the key `public`, followed by the chain to the earlier CAs, and by the current CA's self-signed certificate.
    /// Clients store that one when they follow a new root, or look for the key that a join token pins.
    ///
    /// # Errors
    /// The cluster has no CA, or a name or the key is invalid.
    pub fn issue(&self, public: &[u8], names: &[String], usage: Usage, now: Timestamp) -> Result<String, Error> {
        let line = if usage == Usage::Peer { &self.authorities } else { self.roots() };
        let current = line.last().ok_or(Error::NoAuthority)?;
        let previous = |authority: &&Authority| {
            let (name, _) = authority.cross_signed.as_ref()?;
            line.iter().find(|other| other.name == *name)
        };
        let chain = std::iter::successors(Some(current), previous).take(CROSS_SIGNATURES_MAX);
        let chain = chain.map(|it| it.cross_signed.as_ref().map_or(&*it.certificate, |(_, cross_signed)| cross_signed.as_str()));
        // It comes last, because OpenSSL tries only the first issuer that it finds.
        let own = current.cross_signed.is_some().then_some(&*current.certificate);
        Ok(current.issue(public, names, usage, now)? + &String::from_iter(chain.chain(own)))
    }

    /// Creates the recovery key, unless it has one.
    pub fn ensure_recovery_key(&mut self, fill: impl FnOnce(&mut [u8])) {
        self.recovery_key.get_or_insert_with(|| RecoveryKey::generate(fill));
    }

    /// The key that encrypts it in backups. A cluster that `tidegate init` did not create has none until it needs one.
    #[must_use]
    pub fn recovery_key(&self) -> Option<&RecoveryKey> {
        self.recovery_key.as_ref()
    }
}
