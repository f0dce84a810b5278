//! Permission to install a bundle. Only a decision of this crate creates one, and protocol writers accept nothing else.

use std::borrow::Cow;

use tidegate_eligibility::{Decision, InstallMode, Source, Urgency};
use tidegate_model::{Artifact, Catalog, Product, ReleaseId, Scheme, Timestamp, VersionScheme, VersionText};

use crate::files::named_urls;

/// What a device may install now.
///
/// The fields are private because they guard an invariant: an offer has passed the decision, the stop list and the staleness bound
/// ([`crate::decide_query`]). It borrows the snapshot, so it cannot be kept for a later request. Nor can it be altered:
///
/// ```compile_fail,E0451
/// fn forge<'s>(offer: tidegate_check::Offer<'s>) -> tidegate_check::Offer<'s> {
///     tidegate_check::Offer { version: "2.0.0", ..offer }
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Offer<'s> {
    release: Option<&'s str>,
    bundle: &'s str,
    version: &'s str,
    artifacts: Cow<'s, [Artifact]>,
    notes: &'s str,
    published_at: Option<Timestamp>,
    is_critical: bool,
    asks_user: bool,
    product: Option<&'s Product>,
}

impl<'s> Offer<'s> {
    /// The offer in a final decision. An informational release is not an offer.
    pub(crate) fn of(decision: &Decision<'s>, artifacts: Cow<'s, [Artifact]>, catalog: &'s Catalog) -> Option<Self> {
        let target = decision.target.filter(|_| decision.is_offer() && decision.install_mode != InstallMode::Info)?;
        let release = target.release.and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
        Some(Self {
            release: target.release.map(ReleaseId::as_str),
            bundle: target.bundle.id.as_str(),
            version: target.version.map_or("", VersionText::as_str),
            artifacts,
            notes: release.map_or("", |release| &release.notes),
            published_at: release.and_then(|release| release.published_at.or(release.rollout.activated_at)),
            is_critical: decision.urgency == Urgency::Critical,
            asks_user: decision.install_mode == InstallMode::Ask && decision.source == Some(Source::Release),
            product: catalog.products().get(&target.bundle.product).map(|stored| &stored.body),
        })
    }

    /// A fixed offer for unit tests of protocol writers. The product is built without this feature.
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn sample(artifacts: &'s [Artifact]) -> Self {
        Self {
            release: Some("r2"),
            bundle: "b2",
            version: "2.0.0",
            artifacts: Cow::Borrowed(artifacts),
            notes: "Better.\n\"Faster\"",
            published_at: Some(Timestamp::from_secs(1_767_225_600)),
            is_critical: false,
            asks_user: false,
            product: None,
        }
    }

    /// The same offer with absolute URLs for hosted files.
    #[must_use]
    pub fn with_base_url(mut self, base_url: impl FnOnce() -> String) -> Self {
        if let Cow::Owned(artifacts) = named_urls(&self.artifacts, base_url) {
            self.artifacts = Cow::Owned(artifacts);
        }
        self
    }

    /// The same offer with a query in the URLs of the files that are hosted below `base_url`.
    #[must_use]
    pub fn with_query(mut self, base_url: &str, query: &str) -> Self {
        let hosted = [base_url, tidegate_model::PAYLOADS].concat();
        let urls = self.artifacts.to_mut().iter_mut().filter_map(|file| file.url.as_mut());
        urls.filter(|url| url.starts_with(&hosted)).for_each(|url| *url = format!("{url}?{query}"));
        self
    }

    /// Id of the release; `None` for an override.
    #[must_use]
    pub fn release(&self) -> Option<&'s str> {
        self.release
    }

    /// Id of the bundle.
    #[must_use]
    pub fn bundle(&self) -> &'s str {
        self.bundle
    }

    /// Version of the release, else of the bundle, else empty.
    #[must_use]
    pub fn version(&self) -> &'s str {
        self.version
    }

    /// The same for clients that read only semantic versions. A natural one is stored as it was written, such as `v1.2`.
    #[must_use]
    pub fn semantic_version(&self) -> Cow<'s, str> {
        let natural = self.product.filter(|product| product.scheme() == Scheme::Natural);
        let normalized = natural.and_then(|_| VersionText::new(self.version).ok()?.normalized(VersionScheme::SemVer));
        normalized.map_or(Cow::Borrowed(self.version), |text| Cow::Owned(text.to_string()))
    }

    /// Whether the user must agree before it is installed.
    #[must_use]
    pub fn asks_user(&self) -> bool {
        self.asks_user
    }

    /// The files of the bundle that fit the device, the best first.
    #[must_use]
    pub fn artifacts(&self) -> &[Artifact] {
        &self.artifacts
    }

    /// Release notes.
    #[must_use]
    pub fn notes(&self) -> &'s str {
        self.notes
    }

    /// When the release was published.
    #[must_use]
    pub fn published_at(&self) -> Option<Timestamp> {
        self.published_at
    }

    /// Whether the release is critical for this device.
    #[must_use]
    pub fn is_critical(&self) -> bool {
        self.is_critical
    }
}
