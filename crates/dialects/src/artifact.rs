//! The files of an offer that a protocol can describe.

use tidegate_model::{Artifact, Protocol};

/// The installable files that have all fields that the protocol needs. An offer lists the best first.
pub fn usable(artifacts: &[Artifact], protocol: Protocol) -> impl Iterator<Item = &Artifact> {
    artifacts.iter().filter(move |artifact| artifact.is_installable() && protocol.missing(artifact).is_empty())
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

    /// A file of this name and platform.
    pub(crate) fn built_for(name: &str, platform: &str) -> Artifact {
        let (url, platform) = (Some(format!("https://dl.example/{name}")), Some(platform.to_owned()));
        Artifact { name: name.to_owned(), url, platform, ..artifact() }
    }

    pub(crate) fn offer(artifacts: &[Artifact]) -> Offer<'_> {
        Offer::sample(artifacts)
    }
}
