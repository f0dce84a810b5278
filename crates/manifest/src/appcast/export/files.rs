//! Which files of a bundle an appcast lists, and their signatures.

use std::collections::BTreeSet;

use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Bundle};

use super::super::cohorts::{DSA_SIGNATURE_KEY, SIGNATURE_KEY};
use super::super::platform;

/// Length of a base64-encoded Ed25519 signature.
const ED25519_BASE64: usize = 88;

/// The files that get an item, in feed order: one for each platform that clients can tell apart, preferably a signed one.
pub fn listed<'a>(bundle: &Bundle, artifacts: &'a [Artifact]) -> Vec<&'a Artifact> {
    let mut files: Vec<_> = artifacts.iter().filter(|file| file.is_installable() && file.url.is_some()).collect();
    files.sort_by_key(|file| {
        (platform::order(file.target()), ed_signature(bundle, file).or(dsa_signature(bundle, file)).is_none())
    });
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert((platform::os_marker(file.target()), platform::is_apple_silicon(file.target()))));
    files
}

/// Removes the files for Apple silicon, if there is another one for Macs.
pub fn prefer_intel(files: &mut Vec<Artifact>) {
    if files.iter().any(|file| file.is_installable() && file.target().fit(Platform::parse("macos-x86_64")).is_some()) {
        files.retain(|file| !platform::is_apple_silicon(file.target()));
    }
}

/// The base of a Sparkle delta. The agent's deltas, which Sparkle cannot apply, are named `FILE.from-HASH`.
pub fn sparkle_delta_base(file: &Artifact) -> Option<&str> {
    file.base_sha256.as_deref().filter(|base| !file.name.ends_with(&format!(".from-{}", base.get(..12).unwrap_or(base))))
}

/// A delta belongs to the file of its platform, or to the only file.
pub fn is_delta_of(delta: &Artifact, full: &Artifact, all: &[Artifact]) -> bool {
    let (own, wanted) = (delta.target(), full.target());
    (own.os, own.arch) == (wanted.os, wanted.arch) || own.is_any() && all.iter().filter(|file| file.is_installable()).count() == 1
}

pub fn ed_signature<'a>(bundle: &'a Bundle, file: &'a Artifact) -> Option<&'a str> {
    // The artifact's signature may be for another updater.
    of_bundle(bundle, SIGNATURE_KEY, file).or(file.signature.as_deref().filter(|text| text.len() == ED25519_BASE64))
}

pub fn dsa_signature<'a>(bundle: &'a Bundle, file: &'a Artifact) -> Option<&'a str> {
    // How a DER sequence of two 160-bit to 256-bit integers begins in base64.
    let is_der = |text: &&str| text.len() != ED25519_BASE64 && matches!(text.as_bytes(), [b'M', b'C'..=b'E', _, b'C', ..]);
    of_bundle(bundle, DSA_SIGNATURE_KEY, file).or(file.signature.as_deref().filter(is_der))
}

fn of_bundle<'a>(bundle: &'a Bundle, prefix: &str, file: &Artifact) -> Option<&'a str> {
    bundle.signatures.iter().find(|by| by.key.strip_prefix(prefix) == Some(&file.name))?.signature.as_deref()
}
