//! Bundles.

use tidegate_model::{Artifact, Digests, Signature};

use crate::convert::fields::enumeration;
use crate::convert::message::message;
use crate::types::v1 as wire;

enumeration! {
    BundleState { Uploading = Uploading, Ready = Ready, Recalled = Recalled } unspecified Ok(Model::Ready);
}

message! {
    Bundle { id, product, version, artifacts, requires = Ok(Default::default()), provides, security_epoch, state, signatures }
    Provides { name, version }
}

impl From<&Artifact> for wire::Artifact {
    fn from(value: &Artifact) -> Self {
        let Artifact { name, size, sha256, base_sha256, url, digests, signature, platform } = value.clone();
        let Digests { md5, sha1, sha512 } = digests;
        Self { name, size, sha256, base_sha256, url, md5, sha1, sha512, signature, platform }
    }
}

impl From<wire::Artifact> for Artifact {
    fn from(value: wire::Artifact) -> Self {
        let wire::Artifact { name, size, sha256, base_sha256, url, md5, sha1, sha512, signature, platform } = value;
        Self { name, size, sha256, base_sha256, url, digests: Digests { md5, sha1, sha512 }, signature, platform }
    }
}

impl From<&Signature> for wire::Signature {
    fn from(value: &Signature) -> Self {
        let Signature { key, signature } = value;
        Self { key: key.clone(), signature: signature.clone() }
    }
}

impl From<wire::Signature> for Signature {
    fn from(value: wire::Signature) -> Self {
        let wire::Signature { key, signature } = value;
        Self { key, signature }
    }
}
