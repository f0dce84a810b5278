//! A bundle is the immutable thing that is installed.

use std::collections::BTreeSet;

use crate::canonical::{Canonical, bitmap, encode_fields, encode_leading, encode_variants};
use crate::ids::{BundleId, ObjectRef, Principal, ProductId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::named_enum;
use crate::requirement::Requirement;
use crate::validate::{FieldErrors, is_hex};
use crate::version::{DottedVersion, VersionScheme, VersionText};

/// Immutable content with its description. Only `recalled` (once, one way) and signatures ever change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle {
    /// Unique in the cluster.
    pub id: BundleId,
    /// The product it is a build of.
    pub product: ProductId,
    /// Its own version, if it has one.
    pub version: Option<VersionText>,
    /// Files to fetch.
    pub artifacts: Vec<Artifact>,
    /// Device requirements.
    pub requires: Requirement,
    /// What a device has once it runs this.
    pub provides: Vec<Provides>,
    /// Devices never go to a lower epoch.
    pub security_epoch: u64,
    /// Lifecycle state.
    pub state: BundleState,
    /// Signatures over the bundle's statement.
    pub signatures: Vec<Signature>,
}

impl Bundle {
    /// A ready bundle without a version or files.
    #[must_use]
    pub fn new(id: BundleId, product: ProductId) -> Self {
        Self {
            id,
            product,
            version: None,
            artifacts: Vec::new(),
            requires: Requirement::default(),
            provides: Vec::new(),
            security_epoch: 0,
            state: BundleState::Ready,
            signatures: Vec::new(),
        }
    }

    /// True if `trusted_keys` is empty or one of them has signed the bundle.
    ///
    /// Signature values cannot be verified yet and are ignored, so that `trusted_keys` never appears to protect more than it
    /// does. Only rollout tests use signatures without a value, which count as valid; a cluster rejects them.
    #[must_use]
    pub fn is_signed(&self, trusted_keys: &BTreeSet<String>) -> bool {
        trusted_keys.is_empty() || self.signatures.iter().any(|by| by.signature.is_none() && trusted_keys.contains(&by.key))
    }
}

named_enum! {
    /// Uploading -> Ready -> Recalled.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum BundleState {
        /// Chunks are still missing.
        Uploading = "UPLOADING",
        /// May be offered.
        Ready = "READY",
        /// Never offered again.
        Recalled = "RECALLED",
    }
}

/// URL prefix of hosted files; the SHA-256 follows. Such a URL is relative to the node or edge that the device uses.
pub const PAYLOADS: &str = "/v1/payloads/";

/// One file of a bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Artifact {
    /// File name, unique within the bundle.
    pub name: String,
    /// Size in bytes.
    pub size: u64,
    /// SHA-256 of the content, 64 lower-case hexadecimal digits.
    pub sha256: String,
    /// SHA-256 of the content that this is a delta against.
    pub base_sha256: Option<String>,
    /// Where to fetch it.
    pub url: Option<String>,
    /// Additional digests that other updaters require.
    pub digests: Digests,
    /// A signature of the file, in the updater's own format.
    pub signature: Option<String>,
    /// Target [platform](crate::platform), such as `linux-x86_64`; absent: all.
    pub platform: Option<String>,
}

/// Digests that other updaters require, in lower-case hex.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field is the digest of its name")]
pub struct Digests {
    pub md5: Option<String>,
    pub sha1: Option<String>,
    pub sha512: Option<String>,
}

/// A framework that a bundle provides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provides {
    /// Name of the framework.
    pub name: String,
    /// Its version.
    pub version: DottedVersion,
}

/// A signature by a named key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signature {
    /// Name of the key.
    pub key: String,
    /// The signature; an absent one counts as valid only in rollout tests.
    pub signature: Option<String>,
}

impl ObjectBody for Bundle {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Bundle(self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        vec![ObjectRef::Product(self.product.clone())]
    }

    fn wanted(&self) -> Self::Spec {
        self.clone()
    }
}

impl ObjectSpec for Bundle {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.count("artifacts", self.artifacts.len(), 0, limits::ARTIFACTS_MAX);
        for (i, artifact) in self.artifacts.iter().enumerate() {
            errors.part(&format!("artifacts[{i}]"), artifact.validate());
        }
        errors.distinct("artifacts", self.artifacts.iter().map(|artifact| artifact.name.as_str()));
        errors.part("requires", self.requires.validate());
        errors.count("provides", self.provides.len(), 0, limits::FRAMEWORKS_MAX);
        self.provides.iter().for_each(|provides| errors.name("provides", &provides.name));
        errors.distinct("provides", self.provides.iter().map(|provides| provides.name.as_str()));
        errors.count("signatures", self.signatures.len(), 0, limits::SIGNATURES_MAX);
        for (i, signature) in self.signatures.iter().enumerate() {
            errors.name(&format!("signatures[{i}].key"), &signature.key);
            errors.text(&format!("signatures[{i}].signature"), signature.signature.as_deref().unwrap_or_default());
        }
        errors.into_vec()
    }

    fn validate_versions(&self, scheme: VersionScheme) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.version(scheme, "version", self.version.as_ref());
        errors.into_vec()
    }
}

impl Artifact {
    /// Whether it sets a field that needs cluster version 5.
    #[must_use]
    pub fn has_protocol_fields(&self) -> bool {
        self.digests != Digests::default() || self.signature.is_some() || self.platform.is_some()
    }

    /// Whether the cluster hosts the file.
    #[must_use]
    pub fn is_hosted(&self) -> bool {
        self.url.as_deref().and_then(|url| url.strip_prefix(PAYLOADS)) == Some(self.sha256.as_str())
    }

    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.name("name", &self.name);
        errors.sha256("sha256", Some(&self.sha256));
        errors.sha256("base_sha256", self.base_sha256.as_deref());
        if let Some(url) = &self.url {
            errors.rule(!url.is_empty(), "url", url, "must not be empty");
            errors.text("url", url);
        }
        let Digests { md5, sha1, sha512 } = &self.digests;
        for (field, digest, length) in [("md5", md5, 32), ("sha1", sha1, 40), ("sha512", sha512, 128)] {
            let digest = digest.as_deref().unwrap_or_default();
            let rule = format!("must be {length} lower-case hexadecimal digits");
            errors.rule(digest.is_empty() || is_hex(digest, length), field, digest, rule);
        }
        if let Some(signature) = &self.signature {
            errors.rule(!signature.is_empty(), "signature", signature, "must not be empty");
            errors.text("signature", signature);
        }
        if let Some(platform) = &self.platform {
            let (name, parameters) = platform.split_once(';').unwrap_or((platform, ""));
            errors.name("platform", if name.is_empty() { platform } else { name });
            errors.text("platform", parameters);
            errors.rule(!parameters.contains(char::is_control), "platform", parameters, "must have no control characters");
        }
        errors.into_vec()
    }
}

impl Canonical for Artifact {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_leading! { self => out: name, size, sha256, base_sha256; url, digests, signature, platform }
        let Digests { md5, sha1, sha512 } = digests;
        // A presence bitmap, because trailing optional fields would be ambiguous inside a list.
        let rest = [url, md5, sha1, sha512, signature, platform];
        bitmap(&rest.map(Option::is_some)).encode(out);
        rest.into_iter().flatten().for_each(|text| text.encode(out));
    }
}

encode_fields! {
    Bundle { id, product, version, artifacts, requires, provides, security_epoch, state, signatures }
    Provides { name, version }
    Signature { key, signature }
}

encode_variants! { BundleState { 1 Uploading, 2 Ready, 3 Recalled } }
