//! The files of a decision: those that fit the device, and their URLs.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tidegate_eligibility::{Decision, Request, Snapshot, platform_of};
use tidegate_model::{Artifact, PAYLOADS};

/// Characters to escape in a path segment.
const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The files of the decision's bundle that fit the device, the best first.
#[inline]
pub(crate) fn fitting<'s>(decision: &Decision<'s>, snapshot: &Snapshot, request: &Request<'_>) -> Cow<'s, [Artifact]> {
    let all = decision.target.as_ref().map_or(&[][..], |target| &target.bundle.artifacts);
    if all.iter().any(|artifact| artifact.platform.is_some()) { platform_of(snapshot, request).select(all) } else { all.into() }
}

/// Says that a release has no file for the device, if that is so.
pub(crate) fn mismatch(snapshot: &Snapshot, request: &Request<'_>, release: &str) -> Option<String> {
    let (catalog, platform) = (snapshot.catalog(), platform_of(snapshot, request));
    let artifacts = &catalog.bundles().get(&catalog.releases().get(release)?.body.bundle)?.body.artifacts;
    let mut built: Vec<_> = artifacts.iter().filter(|file| file.is_installable()).map(|file| file.target().to_string()).collect();
    built.sort();
    built.dedup();
    (!platform.can_install(artifacts)).then(|| format!("{release} has no file for {platform}, only for {}", built.join(", ")))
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
