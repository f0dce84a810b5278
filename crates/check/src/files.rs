//! The files of a decision: those that fit the device, and their URLs.

use std::borrow::Cow;
use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tidegate_eligibility::{Request, Snapshot, Target, hardware_of};
use tidegate_model::updater::Abilities;
use tidegate_model::{Artifact, PAYLOADS, hardware};

use crate::guard::SnapshotGuard;

/// Characters to escape in a path segment.
const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The files of the target's bundle that fit the device, the best first.
#[inline]
pub(crate) fn fitting<'s>(
    target: Option<&Target<'s>>,
    guard: &(impl SnapshotGuard + ?Sized),
    request: &Request<'_>,
    abilities: Abilities,
) -> Cow<'s, [Artifact]> {
    let Some(target) = target else { return Cow::Borrowed(&[]) };
    if target.bundle.artifacts.iter().all(|artifact| artifact.platform.is_none()) {
        return Cow::Borrowed(&target.bundle.artifacts);
    }
    let files = hardware_of(guard.snapshot(), request).select(&target.bundle.artifacts);
    let has_failed = || request.device.is_some_and(|device| guard.has_failed(device, target));
    if abilities.chooses_package { files } else { hardware::one_package(files, has_failed) }
}

/// Says that a release has no file for the device, if that is so.
pub(crate) fn mismatch(snapshot: &Snapshot, request: &Request<'_>, release: &str) -> Option<String> {
    let (catalog, device) = (snapshot.catalog(), hardware_of(snapshot, request));
    let artifacts = &catalog.bundles().get(&catalog.releases().get(release)?.body.bundle)?.body.artifacts;
    let built = BTreeSet::from_iter(artifacts.iter().filter(|file| file.is_installable()).map(Artifact::audience));
    let is_image = artifacts.iter().any(|file| file.parameter(hardware::parameter::BOARD).is_some());
    let own = match device.boards().next().filter(|_| is_image || device.platform().is_any()) {
        Some(board) => format!("board {board}"),
        None if is_image => "a device without the attribute board".to_owned(),
        None => device.platform().to_string(),
    };
    (!device.can_install(artifacts))
        .then(|| format!("{release} has no file for {own}, only for {}", Vec::from_iter(built).join(", ")))
}

/// Prefixes the URLs of hosted files with the base URL that the device used. They end with the digest, by which deployed agents
/// recognize them. Allocates only if there is such a file.
pub fn absolute_urls(artifacts: &[Artifact], base_url: impl FnOnce() -> String) -> Cow<'_, [Artifact]> {
    if !artifacts.iter().any(|artifact| artifact.url.as_deref().is_some_and(|url| url.starts_with(PAYLOADS))) {
        return Cow::Borrowed(artifacts);
    }
    let (base_url, mut artifacts) = (base_url(), artifacts.to_vec());
    let urls = artifacts.iter_mut().filter_map(|artifact| artifact.url.as_mut());
    urls.filter(|url| url.starts_with(PAYLOADS)).for_each(|url| url.insert_str(0, &base_url));
    Cow::Owned(artifacts)
}

/// Like [`absolute_urls`], but the URLs end with the name of the file: other updaters choose and name files by it.
pub fn named_urls(artifacts: &[Artifact], base_url: impl FnOnce() -> String) -> Cow<'_, [Artifact]> {
    let mut absolute = absolute_urls(artifacts, base_url);
    // These names would address something else.
    let can_name = |artifact: &Artifact| artifact.is_hosted() && !matches!(artifact.file_name(), "" | "." | ".." | "pieces");
    for (index, artifact) in artifacts.iter().enumerate().filter(|(_, artifact)| can_name(artifact)) {
        let url = absolute.to_mut()[index].url.get_or_insert_default();
        url.push('/');
        url.push_str(&path_segment(artifact.file_name()));
    }
    absolute
}

/// Percent-encodes a name for a URL.
#[must_use]
pub fn path_segment(name: &str) -> Cow<'_, str> {
    utf8_percent_encode(name, SEGMENT).into()
}
