//! A bundle with its version parsed and its trust checked.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{AttestationKind, Bundle, BundleState, Product, Stored, Version};

use crate::facts::Facts;
use crate::reason::Reason;

#[derive(Debug, PartialEq)]
pub(crate) struct BundleView {
    pub(crate) stored: Arc<Stored<Bundle>>,
    /// Its version, if it has a valid one.
    pub(crate) version: Option<Version>,
    /// The first failure of the device-independent checks 1 to 3.
    pub(crate) failure: Option<Reason>,
    /// Whether any of its files names a platform.
    has_platforms: bool,
}

impl BundleView {
    pub(crate) fn compile(stored: &Arc<Stored<Bundle>>, product: &Product, attested: &BTreeSet<AttestationKind>) -> Self {
        let bundle = &stored.body;
        let is_signed = bundle.is_signed(&product.trusted_keys);
        let failure = match bundle.state {
            BundleState::Uploading => Some(Reason::NotAvailable),
            BundleState::Recalled => Some(Reason::Recalled),
            BundleState::Ready if !is_signed => Some(Reason::Unsigned),
            BundleState::Ready if !product.required_attestations.is_subset(attested) => Some(Reason::NotAttested),
            BundleState::Ready => None,
        };
        let read = |text: &tidegate_model::VersionText| Version::parse(product.version_scheme, text.as_str()).ok();
        let has_platforms = bundle.artifacts.iter().any(|artifact| artifact.platform.is_some());
        Self { stored: stored.clone(), version: bundle.version.as_ref().and_then(read), failure, has_platforms }
    }

    /// Whether it has a file for the device's platform.
    #[inline]
    pub(crate) fn suits(&self, facts: &Facts<'_>) -> bool {
        !self.has_platforms || facts.platform().can_install(&self.bundle().artifacts)
    }

    pub(crate) fn bundle(&self) -> &Bundle {
        &self.stored.body
    }
}
