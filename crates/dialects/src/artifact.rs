//! Selects the file of a bundle that a client downloads.

use tidegate_model::{Artifact, Protocol};

use crate::platform;

/// The first full file that has all fields that the protocol needs: one built for this system and processor, else one for all
/// platforms. An empty `system` or `processor` matches any.
#[must_use]
pub fn select_artifact<'a>(artifacts: &'a [Artifact], protocol: Protocol, system: &str, processor: &str) -> Option<&'a Artifact> {
    let is_usable = |artifact: &&Artifact| artifact.base_sha256.is_none() && protocol.missing(artifact).is_empty();
    let fits = |artifact: &&Artifact| artifact.platform.as_deref().is_none_or(|own| platform::fits(own, system, processor));
    let has_platform = !(system.is_empty() && processor.is_empty());
    artifacts.iter().filter(is_usable).filter(fits).min_by_key(|artifact| has_platform && artifact.platform.is_none())
}

/// Re-encodes hex as base64; empty for invalid hex.
pub(crate) fn base64_of_hex(digits: &str) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(hex::decode(digits).unwrap_or_default())
}

#[cfg(test)]
pub(crate) mod testing {
    use tidegate_model::Digests;

    use super::Artifact;
    use crate::Offer;

    /// A file with the fields of every protocol.
    pub(crate) fn artifact() -> Artifact {
        Artifact {
            name: "app.AppImage".to_owned(),
            size: 3,
            sha256: "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad".to_owned(),
            base_sha256: None,
            url: Some("https://dl.example/2.0.0/app.AppImage".to_owned()),
            digests: Digests {
                md5: None,
                sha1: Some("a9993e364706816aba3e25717850c26c9cd0d89d".to_owned()),
                sha512: Some("00ff".repeat(32)),
            },
            signature: Some("dW50cnVzdGVk".to_owned()),
            platform: None,
        }
    }

    pub(crate) fn offer(artifacts: &[Artifact]) -> Offer<'_> {
        Offer::sample(artifacts)
    }
}
