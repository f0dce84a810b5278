//! Parses the release index (`releases.json`): the OSTree commit and container image of each version and architecture.

use std::collections::BTreeMap;

use tidegate_model::limits::ARTIFACTS_MAX;
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Digests, VersionText};

use crate::Source;
use crate::error::ManifestError;
use crate::input::{self, Input};

/// The payloads of each version. An invalid one is left out with a warning.
pub fn read(source: &Source, warnings: &mut Vec<String>) -> Result<BTreeMap<VersionText, Vec<Artifact>>, Vec<ManifestError>> {
    let (pages, errors) = input::pages(source);
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut payloads: BTreeMap<_, Vec<Artifact>> = BTreeMap::new();
    for release in pages.iter().flat_map(|page| page.root().list("releases")) {
        let Some(version) = release.parsed("version", |text| VersionText::new(text).ok()) else {
            warnings.push(release.locate("a release without a valid version is left out"));
            continue;
        };
        let files = payloads.entry(version.clone()).or_default();
        let commits = release.list("commits").into_iter().map(|input| (input, commit(input)));
        for (input, file) in commits.chain(release.list("oci-images").into_iter().map(|input| (input, image(input)))) {
            match file.filter(|file| files.len() < ARTIFACTS_MAX && files.iter().all(|known| known.name != file.name)) {
                Some(file) => files.push(file),
                None => warnings.push(input.locate(format_args!(
                    "a payload of {version} is left out: it is repeated, or lacks an architecture or a SHA-256"
                ))),
            }
        }
    }
    payloads.retain(|_, files| !files.is_empty());
    if payloads.is_empty() {
        return Err(vec![ManifestError::of_source(&source.name, "must be a release index with commits or oci-images")]);
    }
    warnings.extend(input::unread(&pages));
    Ok(payloads)
}

fn commit(input: Input<'_>) -> Option<Artifact> {
    payload(input, "commit", input.text("checksum")?, None)
}

fn image(input: Input<'_>) -> Option<Artifact> {
    let reference = input.text("digest-ref")?;
    payload(input, "image", reference.split_once("@sha256:")?.1, Some(reference))
}

fn payload(input: Input<'_>, kind: &str, sha256: &str, url: Option<&str>) -> Option<Artifact> {
    let arch = input.text("architecture")?;
    let artifact = Artifact {
        name: format!("{arch}/{kind}-{}", sha256.get(..12)?),
        size: 0,
        sha256: sha256.to_owned(),
        base_sha256: None,
        url: url.map(str::to_owned),
        digests: Digests::default(),
        signature: None,
        platform: Platform::parse(&format!("linux-{arch}")).with_parameters(&[]),
    };
    artifact.validate().is_empty().then_some(artifact)
}
